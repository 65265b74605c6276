// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"time"

	"tiergate/codec"
	"tiergate/proxy/reactor"
	"tiergate/rewrite"
)

const (
	// bufferSize leaves room before a read for what a flow carried over: at most the
	// head of one request, or one buffer that waited for its session to go on.
	bufferSize = codec.MaxRequestHead + reactor.ReadSize
	// pumpBudget is after how many bytes, of both flows of a session, other sessions are served.
	pumpBudget = 4 << 20
	// tlsBudget is the same where bytes are encrypted or decrypted, which takes longer: key
	// updates, of which a record is nearly all that it costs, most of all.
	tlsBudget = pumpBudget / 4
	// pumpStride is after how many bytes of a flow the opposite flow is served. That costs one read,
	// mostly in vain (docs/performance-detail.md, "Both directions"). A read or a splice is never
	// shortened for a stride, nor a stride of the opposite flow for a budget.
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
	// now is the time of the last tick: coarse, and free to read.
	now      time.Time
	draining bool
	count    counts
	watch    stopwatch
	// waiting are the flows that wait for room in the account of memory.
	waiting []*flow
}

// newLoop opens a poller. The caller runs the loop in a goroutine.
func newLoop(s *Server) (*loop, error) {
	poller, err := s.sys.openPoller(reactor.PollerOptions{WatchRuntime: len(s.loops) == 0})
	if err != nil {
		return nil, fmt.Errorf("open poller: %w", err)
	}
	return &loop{
		server: s, reactor: reactor.NewLoop(poller, &s.sys.System, s.opts.Load().pipesOfLoop()),
		sessions: map[*session]struct{}{}, buf: make([]byte, bufferSize),
		budget: pumpBudget, stride: pumpStride, now: s.sys.now(), watch: newStopwatch(),
	}, nil
}

// run serves events until a posted stop.
func (l *loop) run() {
	if err := l.reactor.Run(); err != nil {
		l.server.log.Error("an event loop failed: its clients are disconnected, and new ones may get no response: restart tiergate, and please report it", "error", err)
	}
	for s := range l.sessions {
		s.end(reasonShutdown, nil)
	}
	l.reactor.Close()
	l.report()
}

// report adds what the loop has counted to the metrics.
func (l *loop) report() {
	l.count.loop = l.reactor.TakeCounts()
	l.server.metrics.add(&l.count)
	l.server.metrics.latencies.add(&l.watch.seen)
	l.watch.ends = 0
}

// post has f run on the loop, after what was posted before. Safe for any goroutine.
// After the loop's stop was posted, f never runs.
func (l *loop) post(f func()) {
	if err := l.reactor.Post(f); err != nil {
		l.server.log.Error("an event loop cannot be woken: restart tiergate, and please report it", "error", err)
	}
}

// stop ends run after the tasks posted before it.
func (l *loop) stop() { l.reactor.Stop() }

// guard runs f, which works for s: a panic costs that session and no other.
func (l *loop) guard(s *session, f func()) {
	defer func() {
		if p := recover(); p != nil {
			l.server.log.Error("panic in a session, which is closed: a defect of tiergate, please report it", "panic", p, "stack", string(debug.Stack()))
			s.end(reasonPanic, fmt.Errorf("panic: %v", p))
		}
		l.watch.end()
	}()
	f()
	s.rest()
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

// ticks are the ticks of sessions, sessionsAtOnce in a round of the loop: others are served in
// between.
type ticks struct {
	loop *loop
	left []*session
}

// Run is for Schedule.
func (t *ticks) Run() {
	n := min(sessionsAtOnce, len(t.left))
	for _, s := range t.left[:n] {
		if s.state != stateEnded {
			t.loop.guard(s, s.tick)
		}
	}
	if t.left = t.left[n:]; len(t.left) > 0 {
		t.loop.reactor.Schedule(t)
	}
}
