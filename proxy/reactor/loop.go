// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"slices"
	"sync/atomic"
)

// ReadSize is the usual number of bytes that one read takes from a socket. It bounds the memory of a stalled connection.
const ReadSize = 64 << 10

// LongReadSize is for bytes that their receiver will take at once: see Conn.Takes. With TLS, such reads and their writes
// save a tenth of the CPU time.
const LongReadSize = 4 * ReadSize

// Loop is one goroutine, its poller and its connections. All methods but Post and Stop are for
// the goroutine that calls Run.
type Loop struct {
	sys    *System
	poller Poller
	// conns are the connections that were started. An event for another descriptor is stale: its connection was closed
	// earlier in the same round.
	conns connTable
	// cipherIn and cipherOut hold ciphertext, and only during one call of a connection.
	cipherIn, cipherOut []byte
	// scheduled holds the tasks that run after the events of the current round. spare is the previous round's slice,
	// which is kept to save an allocation.
	scheduled, spare []Task
	pipes            pipes
	counts           Counts
	refusals         refusals
	// noLowWater is set once the system has refused SO_RCVLOWAT.
	noLowWater bool
}

// Task is work that a loop does after the events of a round.
type Task interface {
	// Run does the work, on the loop.
	Run()
}

// Counts are the statistics of a loop.
type Counts struct {
	// Controls counts the system calls that change which events are reported.
	Controls uint64
	// Reads and Writes count the system calls on sockets, and Splices those between a socket and a pipe.
	Reads, Writes, Splices uint64
	// Bytes counts the bytes that reads, writes and splices have moved. A spliced byte counts twice: into the pipe, and
	// out of it.
	Bytes uint64
	// Pipes is the change in the number of open pipes. PipesMissed counts how often no pipe was available for a splice.
	Pipes       int
	PipesMissed uint64
}

// NewLoop returns a loop that owns the poller, and may open up to maxPipes pipes.
func NewLoop(p Poller, sys *System, maxPipes int) *Loop {
	return &Loop{
		sys: sys, poller: p, cipherIn: make([]byte, ReadSize),
		pipes: pipes{sys: sys, limit: maxPipes, all: new(atomic.Int64)},
	}
}

// SharePipes makes the open pipes of l and other count together against each loop's limit. It must be called before
// Run.
func (l *Loop) SharePipes(other *Loop) { l.pipes.all = other.pipes.all }

// Run serves events until Stop is called or the poller fails. It leaves the connections open: their owners must close
// them, and then close the loop.
func (l *Loop) Run() error { return l.poller.Run(l.event, l.runScheduled) }

// Close closes the poller and the pipes. All connections must be closed.
func (l *Loop) Close() {
	l.poller.Close()
	l.pipes.close()
}

// Post runs f on the loop, after all functions that were posted earlier. Any goroutine may call it. After Stop, f never
// runs. Post fails if the loop cannot be woken.
func (l *Loop) Post(f func()) error { return l.poller.Post(f) }

// Stop ends Run after the tasks posted before it. Safe for any goroutine.
func (l *Loop) Stop() { l.poller.Stop() }

// Schedule runs t once, after the other events of this round, so that a busy connection does not hold up the others.
func (l *Loop) Schedule(t Task) {
	l.scheduled = append(l.scheduled, t)
	if len(l.scheduled) == 1 {
		l.poller.Again()
	}
}

// Unschedule undoes Schedule. Only posted functions may call it.
func (l *Loop) Unschedule(t Task) {
	l.scheduled = slices.DeleteFunc(l.scheduled, func(other Task) bool { return other == t })
}

// runScheduled runs the tasks that were scheduled until now.
func (l *Loop) runScheduled() {
	tasks := l.scheduled
	l.scheduled, l.spare = l.spare[:0], tasks
	for i, t := range tasks {
		tasks[i] = nil
		t.Run()
	}
}

// Tick gives an unused pipe back to the system. The owner calls it about once a second.
func (l *Loop) Tick() { l.pipes.trim() }

// ClosePipes gives all unused pipes back to the system.
func (l *Loop) ClosePipes() { l.pipes.close() }

// Moved returns how many bytes have moved since the last TakeCounts. If an event leaves this number unchanged, the
// event was useless.
func (l *Loop) Moved() uint64 { return l.counts.Bytes }

// TakeCounts returns what the loop has done since the last call.
func (l *Loop) TakeCounts() Counts {
	l.pipes.count(&l.counts)
	l.poller.Count(&l.counts)
	taken := l.counts
	l.counts = Counts{}
	return taken
}

// LoopState is what a loop has open, for tests and other diagnostics.
type LoopState struct {
	// Conns are the connections that were started.
	Conns int
	// Pipes are all pipes, IdlePipes those without bytes.
	Pipes, IdlePipes int
}

// State returns what the loop has open.
func (l *Loop) State() LoopState {
	open, idle := l.pipes.size()
	return LoopState{Conns: l.conns.count, Pipes: open, IdlePipes: idle}
}

// event is called by the poller for each socket that changed.
func (l *Loop) event(fd int, e Edges) {
	if c := l.conns.get(fd); c != nil {
		if e.Readable {
			c.readable = true
			c.queued = 0 // The bytes of this event may be beyond the count, and cause no further event.
		}
		c.writable = c.writable || e.Writable
		c.hungUp = c.hungUp || e.HungUp
		c.owner.Event(c, e)
	}
}
