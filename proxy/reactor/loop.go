// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"slices"
	"sync/atomic"
)

// ReadSize is the most that one read takes from a socket, in bytes. 64 KiB costs a bulk
// transfer nothing against larger sizes and bounds what a stalled connection keeps.
const ReadSize = 64 << 10

// Loop is one goroutine, its poller and its connections. All methods but Post and Stop are for
// the goroutine that calls Run.
type Loop struct {
	sys    *System
	poller Poller
	// conns finds a connection by its descriptor. An event of a descriptor that is not here
	// is stale: its connection was closed earlier in the same round.
	conns map[int]*Conn
	// cipherIn and cipherOut hold ciphertext, and only during one call of a connection.
	cipherIn, cipherOut []byte
	// scheduled are tasks for after the events of the round that runs. spare is the slice that
	// scheduled was before.
	scheduled, spare []Task
	pipes            pipes
	counts           Counts
	refusals         refusals
	// noLowWater: the system has refused SO_RCVLOWAT.
	noLowWater bool
}

// Task is work that a loop does after the events of a round.
type Task interface {
	// Run does the work, on the loop.
	Run()
}

// Counts are what a loop has done.
type Counts struct {
	// Controls are system calls that change what is waited for.
	Controls uint64
	// Reads and Writes are those of sockets, Splices those between a socket and a pipe.
	Reads, Writes, Splices uint64
	// Bytes is what the latter have moved; a splice from a socket and one to a socket count both.
	Bytes uint64
	// Pipes is how many more pipes are open than before, PipesMissed how often there was none
	// for a splice.
	Pipes       int
	PipesMissed uint64
}

// NewLoop makes a loop, which owns the poller from then on. It may have maxPipes pipes.
func NewLoop(p Poller, sys *System, maxPipes int) *Loop {
	return &Loop{
		sys: sys, poller: p, conns: map[int]*Conn{}, cipherIn: make([]byte, ReadSize),
		pipes: pipes{sys: sys, limit: maxPipes, all: new(atomic.Int64)},
	}
}

// SharePipes has the pipes of l and other count together, against the limit of each. It comes before Run.
func (l *Loop) SharePipes(other *Loop) { l.pipes.all = other.pipes.all }

// Run serves events until a posted stop, or until the poller fails. Connections that are open
// then stay open: their owners close them, and then the loop.
func (l *Loop) Run() error { return l.poller.Run(l.event, l.runScheduled) }

// Close closes the poller and the pipes. All connections must be closed.
func (l *Loop) Close() {
	l.poller.Close()
	l.pipes.close()
}

// Post has f run on the loop, after what was posted before. Safe for any goroutine. After the
// loop's stop was posted, f never runs. It fails where the loop cannot be woken.
func (l *Loop) Post(f func()) error { return l.poller.Post(f) }

// Stop ends Run after the tasks posted before it. Safe for any goroutine.
func (l *Loop) Stop() { l.poller.Stop() }

// Schedule has t run once after the other events of this round, so that one connection with
// much to do does not hold up the others.
func (l *Loop) Schedule(t Task) {
	l.scheduled = append(l.scheduled, t)
	if len(l.scheduled) == 1 {
		l.poller.Again()
	}
}

// Unschedule undoes Schedule. It is for posted functions.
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

// Moved returns how many bytes have moved since the last TakeCounts: an event after which it is
// the same was useless.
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
	return LoopState{Conns: len(l.conns), Pipes: open, IdlePipes: idle}
}

// event is called by the poller for each socket that changed.
func (l *Loop) event(fd int, e Edges) {
	if c := l.conns[fd]; c != nil {
		c.readable = c.readable || e.Readable
		c.writable = c.writable || e.Writable
		c.hungUp = c.hungUp || e.HungUp
		c.owner.Event(c, e)
	}
}
