// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

// Poller reports which sockets of a loop changed, and runs what other goroutines post.
// OpenGnet opens one; tests have their own. All methods but Post and Stop are for
// the loop's goroutine.
type Poller interface {
	// Add registers a socket for InterestRead, edge-triggered.
	Add(fd int) error
	// Modify changes a socket's interest. What is so already is reported anew.
	Modify(fd int, from, to Interest) error
	// Post has f run between events, after what was posted before. Safe for any goroutine.
	// After Stop was posted, f never runs.
	Post(f func()) error
	// Stop ends Run after the tasks posted before it. Safe for any goroutine.
	Stop()
	// Again has the function again called after the events of the present round.
	Again()
	// Run calls event for each socket that changed, and again when Again was called.
	Run(event func(fd int, e Edges), again func()) error
	// Count adds the system calls since the last Count.
	Count(c *Counts)
	// Close closes the poller, after Run.
	Close()
}

// PollerOptions are the settings of a poller.
type PollerOptions struct {
	// WatchRuntime has the loop yield to goroutines as soon as their sockets are ready. One loop of a
	// process should have it. It has an effect only on Linux.
	WatchRuntime bool
	// NoYield leaves Go's scheduler alone: the loop never yields, whatever WatchRuntime says.
	NoYield bool
}

// Interest is what the poller reports of a socket, beside the end of the peer's direction
// and failures.
type Interest uint8

// The directions of a socket.
const (
	InterestRead Interest = 1 << iota
	InterestWrite
)

// Edges are what one event of the poller says about a socket.
type Edges struct {
	// Readable: there are new bytes, or the end. Writable: there is room again.
	Readable, Writable bool
	// HungUp: the peer has ended its direction. Failed: the connection is gone.
	HungUp, Failed bool
	// Urgent: the peer has sent TCP urgent data (MSG_OOB). Reads and splices stop there as if the
	// socket were drained. Only Linux reports it.
	Urgent bool
}
