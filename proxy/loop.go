// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tiergate/codec"
	"tiergate/proxy/reactor"
	"tiergate/rewrite"
)

const (
	// bufferSize leaves room before a read for what a flow carried over: at most the
	// head of one request, or one buffer that waited for its session to go on.
	bufferSize = codec.MaxRequestHead + reactor.ReadSize
	// pumpBudget is the number of bytes that a session may move, in both flows together, before other sessions are
	// served.
	pumpBudget = 4 << 20
	// tlsBudget replaces pumpBudget for TLS, where each byte takes longer. Key updates are the worst case, because
	// each small record causes much work.
	tlsBudget = pumpBudget / 4
	// pumpStride is the number of bytes that a flow may move before the opposite flow is served. Serving it costs
	// one read, which usually finds nothing, and gives a single connection 4 to 9 % more throughput. A read or a splice
	// is never shortened to fit a stride, and a stride of the opposite flow is never shortened to fit a budget.
	pumpStride = 256 << 10
)

// loop is an event loop with the state of all its sessions.
type loop struct {
	server   *Server
	reactor  *reactor.Loop
	sessions map[*session]struct{}
	// buf is what every read goes to. It holds bytes only while a flow is pumped.
	buf []byte
	// joined are bytes that are written with those after them.
	joined []byte
	// scratch is what its sessions rewrite responses with.
	scratch rewrite.Scratch
	// budget and stride are pumpBudget and pumpStride, except in tests.
	budget, stride int
	// events counts the events of sockets.
	events uint64
	// pieces counts the calls of guard; workTime is an estimate of their nanoseconds, for balance.
	pieces   uint64
	workTime atomic.Int64
	// now is the time of the last tick: coarse, and free to read.
	now      time.Time
	draining bool
	count    counts
	watch    stopwatch
	// waiting are the flows that wait for room in the account of memory.
	waiting []*flow
	// posted are the tasks that have not run yet. The poller only says when to run the next, so
	// none is lost if it fails. mu guards them.
	mu     sync.Mutex
	posted []func()
	// failed is set from the poller's failure until the loop's stop.
	failed atomic.Bool
	// parked is set while the loop does not use its poller. During that time, wake signals a posted task, and
	// stopped signals that the loop must stop.
	parked        atomic.Bool
	wake, stopped chan struct{}
}

// newLoop opens a poller. The caller runs the loop in a goroutine.
func newLoop(s *Server) (*loop, error) {
	poller, err := s.sys.openPoller(reactor.PollerOptions{WatchRuntime: len(s.loops) == 0, NoYield: s.opts.Load().NoYield})
	if err != nil {
		return nil, fmt.Errorf("open poller: %w", err)
	}
	if reactor.WatchesRuntime(poller) {
		s.yields.Store(true)
	}
	l := &loop{
		server: s, reactor: reactor.NewLoop(poller, &s.sys.System, s.opts.Load().MaxPipes),
		sessions: map[*session]struct{}{}, buf: make([]byte, max(bufferSize, reactor.LongReadSize)),
		budget: pumpBudget, stride: pumpStride, now: s.sys.now(), watch: newStopwatch(s.made),
		wake: make(chan struct{}, 1), stopped: make(chan struct{}, 1),
	}
	if len(s.loops) > 0 {
		l.reactor.SharePipes(s.loops[0].reactor)
	}
	l.reactor.OnRefusal(s.warnRefused)
	return l, nil
}

// run serves events until a posted stop.
func (l *loop) run() {
	if l.parked.Load() {
		l.park()
	}
	if err := l.reactor.Run(); err != nil {
		l.server.log.Error("an event loop failed: its clients are disconnected, and new ones may get no response: "+
			"restart tiergate, and please report it", "error", err)
		l.runWithoutPoller()
	}
	// A task that was posted before the stop may still be queued, if it was behind a task whose post had not
	// finished.
	l.runAllPosted()
	l.endSessions()
	l.reactor.Close()
	l.report()
}

// runWithoutPoller ends the sessions, and runs posted tasks until the stop: tasks own sockets, and
// drains and limits wait for every loop.
func (l *loop) runWithoutPoller() {
	l.failed.Store(true)
	defer l.failed.Store(false)
	l.endSessions()
	l.park()
}

// park runs posted tasks without the poller, until the loop has a session or is stopped. A parked loop needs no
// thread, processor, pipe or tick. If it waited in the poller instead, it would hold on to a processor that another
// loop may need.
func (l *loop) park() {
	l.parked.Store(true)
	defer l.runAllPosted() // what was posted for a parked loop is not announced to the poller
	defer l.parked.Store(false)
	for {
		l.now = l.server.sys.now()
		l.runAllPosted()
		if len(l.sessions) > 0 {
			return
		}
		l.reactor.ClosePipes()
		l.report()
		select {
		case <-l.wake:
		case <-l.stopped:
			notify(l.stopped) // it may park again before the poller sees the stop
			return
		}
	}
}

// has reports whether a session is open and on this loop. If it is not, the caller must not touch the session.
func (l *loop) has(s *session) bool {
	_, ok := l.sessions[s]
	return ok
}

func (l *loop) runAllPosted() {
	for more := true; more; {
		more = l.runPosted()
	}
}

func (l *loop) endSessions() {
	for s := range l.sessions {
		s.end(reasonShutdown, nil)
	}
}

// runPosted runs the oldest task, and reports whether there was one.
func (l *loop) runPosted() bool {
	l.mu.Lock()
	var task func()
	if len(l.posted) > 0 {
		task, l.posted[0] = l.posted[0], nil
		l.posted = l.posted[1:]
	}
	l.mu.Unlock()
	if task != nil {
		task()
	}
	return task != nil
}

// notify wakes the receiver of c, which has room for one, without waiting for it.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// report adds what the loop has counted to the metrics.
func (l *loop) report() {
	l.count.loop = l.reactor.TakeCounts()
	l.server.metrics.add(&l.count)
	l.server.metrics.latencies.add(&l.watch.seen)
	l.watch.ends = 0
}

// post makes f run on the loop, after all tasks that were posted earlier. It is safe for any goroutine. If the
// loop's stop was already posted, f may never run.
func (l *loop) post(f func()) {
	l.mu.Lock()
	l.posted = append(l.posted, f)
	l.mu.Unlock()
	if l.parked.Load() {
		notify(l.wake)
		return
	}
	if err := l.reactor.Post(func() { l.runPosted() }); err != nil {
		l.server.log.Error("an event loop cannot be woken: restart tiergate, and please report it", "error", err)
	}
}

// await is like post, but returns only when f has run. It must be called before the loop is stopped.
func (l *loop) await(f func()) {
	ran := make(chan struct{})
	l.post(func() {
		defer close(ran)
		f()
	})
	<-ran
}

// stop ends run after the tasks posted before it.
func (l *loop) stop() {
	l.reactor.Stop()
	notify(l.stopped) // last: a failed loop closes its poller then
}

// guard runs f, a piece of work for session s. A panic in f ends only that session.
func (l *loop) guard(s *session, f func()) {
	l.pieces++
	if l.pieces%timedWork == 0 {
		defer l.timeWork(l.age())
	}
	defer func() {
		if p := recover(); p != nil {
			l.server.log.Error("panic in a session, which is closed: a defect of tiergate, please report it",
				"panic", p, "stack", string(debug.Stack()))
			s.end(reasonPanic, fmt.Errorf("panic: %v", p))
		}
		l.watch.end()
	}()
	f()
	s.afterWork()
}

// tick runs about once a second: deadlines, and the counters that metrics show.
func (l *loop) tick(now time.Time) {
	l.now = now
	l.server.metrics.lag.Observe(max(0, l.server.sys.now().Sub(now)).Seconds())
	(&ticks{l, slices.Collect(maps.Keys(l.sessions))}).Run()
	l.demand(now)
	l.reactor.Tick()
	l.report()
}

// ticks runs the ticks of sessions, sessionsAtOnce in each round of the loop, so that the loop serves events in
// between.
type ticks struct {
	loop *loop
	left []*session
}

// Run is for Schedule.
func (t *ticks) Run() {
	n := min(sessionsAtOnce, len(t.left))
	for _, s := range t.left[:n] {
		if t.loop.has(s) {
			t.loop.guard(s, s.tick)
		}
	}
	if t.left = t.left[n:]; len(t.left) > 0 {
		t.loop.reactor.Schedule(t)
	}
}
