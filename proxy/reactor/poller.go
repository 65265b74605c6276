// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

// Poller reports which sockets of a loop changed, and runs what other goroutines post.
// OpenGnet opens one; tests have their own. All methods but Post and Stop are for
// the loop's goroutine.
type Poller interface {
	// Add registers a socket for InterestRead, edge-triggered.
	Add(fd int) error
	// Modify changes a socket's interest. If the socket is already ready for the new interest, that is reported again.
	Modify(fd int, from, to Interest) error
	// Post runs f between events, after all functions that were posted earlier. Any goroutine may call it. After Stop,
	// f never runs.
	Post(f func()) error
	// Stop ends Run after the tasks posted before it. Safe for any goroutine.
	Stop()
	// Again makes Run call its argument "again" after the events of the current round.
	Again()
	// Run calls event for each socket whose state has changed. It calls "again" after each call of Again.
	Run(event func(fd int, e Edges), again func()) error
	// Count adds to c the system calls that were made since the last Count.
	Count(c *Counts)
	// Close closes the poller, after Run.
	Close()
}

// PollerOptions are the settings of a poller.
type PollerOptions struct {
	// WatchRuntime makes the loop yield to goroutines as soon as their sockets are ready. Set it for one loop of a
	// process. It has an effect only on Linux.
	WatchRuntime bool
	// NoYield leaves Go's scheduler alone: the loop never yields, whatever WatchRuntime says.
	NoYield bool
}

// Interest selects the events that the poller reports for a socket. The peer's close and failures are always reported.
type Interest uint8

// The directions of a socket.
const (
	InterestRead Interest = 1 << iota
	InterestWrite
)

// Edges are what one event of the poller says about a socket.
type Edges struct {
	// Readable means that new bytes or the peer's close have arrived. Writable means that the socket has room again.
	Readable, Writable bool
	// HungUp means that the peer has closed its direction. Failed means that the connection is gone.
	HungUp, Failed bool
	// Urgent means that the peer has sent TCP urgent data (MSG_OOB). Reads and splices stop at that data as if the
	// socket were drained. Only Linux reports it, and never together with Failed.
	Urgent bool
}
