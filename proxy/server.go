// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"tiergate/proxy/reactor"
)

// defaultTickEvery is how often deadlines are looked at and metrics brought up to date.
const defaultTickEvery = time.Second

// Server is the running proxy. Start comes first; the other methods are safe for
// concurrent use afterwards.
type Server struct {
	// opts are those in force: Reconfigure replaces them.
	opts    atomic.Pointer[Options]
	log     *slog.Logger
	metrics *metrics
	made    time.Time
	// changing guards endpoints and unbinding.
	changing sync.Mutex
	// endpoints are in the order of Options.Endpoints. Each has its own socket.
	endpoints []*endpoint
	// unbinding is true once the sockets are closed for good.
	unbinding bool
	// arriving counts what may still bring a session: endpoints that accept, and connections
	// that were accepted and have no session yet.
	arriving atomic.Int64
	// unbound is how many sockets do not listen yet: see lateListener.
	unbound atomic.Int32
	loops   []*loop
	// active is how many of the first loops get sessions, and next counts those.
	active    atomic.Int32
	next      atomic.Uint32
	admission admission
	// displacing is locked while a newcomer enters, for which other sessions may be ended.
	displacing sync.Mutex
	// moving is locked while sessions are between loops, and by whoever must find all of them.
	moving sync.Mutex
	// pace spreads accepted connections.
	pace *rate.Limiter
	// excessBuffers is by how many bytes all receive buffers together exceed their limit: see buffers.go.
	excessBuffers atomic.Int64
	account       account
	// heavy holds a token for each large frame that is worked on off the loops.
	heavy   chan struct{}
	pending *pending
	// ctx ends when Close begins. All work off the loops derives its context from it.
	ctx    context.Context
	cancel context.CancelFunc
	// work counts goroutines that may still post to loops; running counts the loops.
	work    sync.WaitGroup
	running sync.WaitGroup
	// sys is the result of kernel, except in tests that make system calls fail.
	sys system
	// yields is true if a loop watches the runtime's poller. follows is true if the number of loops adapts to the
	// load.
	yields, follows atomic.Bool
	// refusedCalls has the names of the system calls that warnRefused has logged.
	refusedCalls sync.Map
	// tickEvery is defaultTickEvery, but for tests that move the clock themselves.
	tickEvery time.Duration
	// closing guards closed: no work begins after Close has begun to wait for it.
	closing sync.Mutex
	closed  bool
	started atomic.Bool
	stop    sync.Once
}

// New checks the options and fills in defaults. Nothing is opened yet.
func New(opts Options) (*Server, error) {
	opts.Loops = cmp.Or(opts.Loops, runtime.GOMAXPROCS(0))
	if opts.Logger == nil {
		opts.Logger = slog.New(slog.DiscardHandler)
	}
	if opts.MaxPipes >= 0 && reactor.UnderGVisor() {
		opts.MaxPipes = -1
		opts.Logger.Info("large frames are copied, because splice changes bytes in some releases of gVisor")
	}
	err := opts.complete()
	if err != nil {
		return nil, err
	}
	s := &Server{
		account: account{wake: make(chan struct{}, 1)}, log: opts.Logger, tickEvery: defaultTickEvery, pace: rate.NewLimiter(rate.Inf, 1),
		made: time.Now(), sys: kernel(), admission: newAdmission(), heavy: make(chan struct{}, opts.Loops),
	}
	s.pending = newPending(&s.admission)
	s.limit(&opts, opts.capacity())
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if s.metrics, err = newMetrics(s); err != nil {
		return nil, err
	}
	return s, nil
}

// limit puts options in force.
func (s *Server) limit(opts *Options, most capacity) {
	s.opts.Store(opts)
	s.account.limit.Store(opts.MaxBufferedBytes)
	s.account.look() // there may be room now
	s.admission.bound(most.sessions, opts.MaxSessionsPerClient)
	s.pending.bound(most.pending)
	pace := rate.Inf
	if opts.AcceptRate > 0 {
		pace = rate.Limit(opts.AcceptRate)
	}
	s.pace.SetLimit(pace)
	s.pace.SetBurst(max(1, opts.AcceptRate))
}

// Start binds all endpoints, or none if somebody else listens on one, and serves until Close.
// It is called once.
func (s *Server) Start() error {
	if !s.started.CompareAndSwap(false, true) {
		return errors.New("the proxy was started before")
	}
	if s.ctx.Err() != nil {
		return errors.New("the proxy was closed")
	}
	s.changing.Lock()
	defer s.changing.Unlock()
	next, err := s.bind(s.opts.Load())
	if err != nil {
		return err
	}
	for range s.opts.Load().Loops {
		l, err := newLoop(s)
		if err != nil {
			next.abandon()
			for _, l := range s.loops {
				l.stop()
			}
			s.running.Wait()
			return err
		}
		l.parked.Store(len(s.loops) > 0)
		s.loops = append(s.loops, l)
		s.running.Go(l.run)
	}
	s.startBalance()
	s.use(next)
	if n := s.admission.limit(); n > 0 {
		s.log.Info("the number of sessions is limited", "sessions", n, "descriptors", s.opts.Load().MaxDescriptors)
	}
	s.background(s.tick)
	s.background(s.reclaim)
	return nil
}

// startBalance starts to adapt the number of loops to the load, if the options ask for that and the system allows
// it.
func (s *Server) startBalance() {
	opts := s.opts.Load()
	setProcessors := opts.SetProcessors
	if setProcessors == nil || !s.loops[0].reactor.CanMove() || s.sys.cpuTime() < 0 {
		s.active.Store(int32(len(s.loops)))
		if setProcessors != nil {
			setProcessors(len(s.loops))
		}
		return
	}
	s.follows.Store(true)
	s.active.Store(1)
	if len(s.loops) > 1 {
		s.background(func() { s.balance(opts) })
	}
}

// Loops returns the number of event loops, active or not.
func (s *Server) Loops() int { return s.opts.Load().Loops }

// FollowsNeed reports whether Options.SetProcessors is in effect.
func (s *Server) FollowsNeed() bool { return s.follows.Load() }

// Yields reports whether the loops yield to goroutines whose sockets are ready.
func (s *Server) Yields() bool { return s.yields.Load() }

// errLoopFailed says that the poller of an event loop has failed.
var errLoopFailed = errors.New("an event loop has failed")

// Alive returns nil once every event loop has responded. It returns ctx's error if ctx ends first, and another
// error if a loop has failed. Any goroutine may call it after Start.
func (s *Server) Alive(ctx context.Context) error {
	if s.loopFailed() {
		return errLoopFailed
	}
	return s.onLoops(ctx, func(*loop) {})
}

func (s *Server) loopFailed() bool {
	return slices.ContainsFunc(s.loops, func(l *loop) bool { return l.failed.Load() })
}

// background runs f in a goroutine that Close waits for. f must return soon after s.ctx ends. Once Close has begun,
// background does not run f and returns false. That can happen because the loops still run the tasks that were
// posted earlier, shortly before they end all sessions.
func (s *Server) background(f func()) bool {
	s.closing.Lock()
	defer s.closing.Unlock()
	if !s.closed {
		s.sys.spawn(&s.work, f)
	}
	return !s.closed
}

// receiving is like background, for work that may produce a session.
func (s *Server) receiving(f func()) bool {
	s.arriving.Add(1)
	began := s.background(func() {
		defer s.arriving.Add(-1)
		f()
	})
	if !began {
		s.arriving.Add(-1)
	}
	return began
}

// errPanic is the error for a panic in work that a session runs off the loops.
var errPanic = errors.New("panic")

// recovered runs f and turns a panic in it into an error: loop.guard for work off the loops.
func (s *Server) recovered(f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			s.log.Error("panic in a session, which is closed: a defect of tiergate, please report it", "panic", p, "stack", string(debug.Stack()))
			err = fmt.Errorf("%w: %v", errPanic, p)
		}
	}()
	return f()
}

// tick drives the loops' clocks.
func (s *Server) tick() {
	ticker := time.NewTicker(s.tickEvery)
	defer ticker.Stop()
	for {
		select {
		case <-s.ctx.Done():
			return
		case now := <-ticker.C:
			for _, l := range awake(s.loops) {
				l.post(func() {
					// The first loop watches the runtime's poller.
					l.tick(now)
					if l != s.loops[0] && len(l.sessions) == 0 && !l.parked.Load() {
						l.park()
					}
				})
			}
			s.warnUnmapped(now)
			s.pending.tick(now, s.opts.Load())
		}
	}
}

// warnUnmapped logs the unmapped nodes whose warning the rate limit has held back.
func (s *Server) warnUnmapped(now time.Time) {
	if !s.changing.TryLock() {
		return // a reload looks up names; the next tick does this
	}
	defer s.changing.Unlock()
	for _, e := range s.endpoints {
		e.warnUnmapped(now)
	}
}

// warnRefused logs the first refusal of a system call that is needed only for speed.
func (s *Server) warnRefused(call string, err error) {
	if _, logged := s.refusedCalls.LoadOrStore(call, nil); !logged {
		s.log.Warn("a system call is refused, so large frames cost more CPU time: "+
			"check the seccomp filter, and for F_SETPIPE_SZ the sysctls fs.pipe-*",
			"call", call, "error", err)
	}
}

// Drain closes the listeners, and resets the connections that have sent no request. It lets every exchange under way
// finish, and ends each session as soon as it has none, or is stuck. It returns nil once no session is left, or ctx's
// error when that ends first. Close must be called afterwards in both cases.
func (s *Server) Drain(ctx context.Context) error {
	s.unbind()
	s.pending.close()
	for _, l := range s.loops {
		l.post(l.drain)
	}
	return s.awaitNone(ctx, s.sessions)
}

// awaitNone returns nil once count returns 0.
func (s *Server) awaitNone(ctx context.Context, count func(context.Context) (int, error)) error {
	// Sessions do not report their end; counting them costs little, for as long as it lasts.
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for left := 0; ; {
		switch now, err := count(ctx); {
		case err == nil && now == 0:
			return nil
		case err == nil:
			left = now
		case ctx.Err() == nil || left == 0:
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%d sessions left: %w", left, ctx.Err())
		case <-ticker.C:
		}
	}
}

// sessions returns how many sessions there are, once the loops have run what was posted.
func (s *Server) sessions(ctx context.Context) (int, error) {
	err := s.onLoops(ctx, func(*loop) {})
	return s.admission.sessions(), err
}

// drain begins to end the loop's sessions.
func (l *loop) drain() {
	l.draining = true
	for s := range l.sessions {
		l.guard(s, func() {
			if s.state == stateDialing {
				if !s.requests.mayHoldOneWay() { // The client would never repeat such a record.
					s.end(reasonDrained, nil)
				}
				return
			}
			s.settle()
			s.endIfStuck()
		})
	}
}

// Close ends every session at once and returns when no goroutine of the server is
// left. Calling it again, or before Start, does nothing.
func (s *Server) Close() error {
	s.stop.Do(func() {
		s.unbind()
		s.cancel()
		s.pending.close()
		s.closing.Lock()
		s.closed = true
		s.closing.Unlock()
		// Whatever runs off the loops posts its end before the loops' stop is posted, so
		// that no descriptor is left in a task that never runs.
		s.work.Wait()
		for _, l := range s.loops {
			l.stop()
		}
		s.running.Wait()
		s.metrics.unregister()
	})
	return nil
}

// pick returns the loop for the next session: the active ones in turn. It is a failed one, which resets its
// clients, only if all have failed.
func (s *Server) pick() *loop {
	first := int(s.next.Add(1) % uint32(max(1, s.active.Load())))
	for i := range s.loops {
		if l := s.loops[(first+i)%len(s.loops)]; !l.failed.Load() {
			return l
		}
	}
	return s.loops[first]
}

// onLoops calls on with all loops.
func (s *Server) onLoops(ctx context.Context, f func(*loop)) error { return s.on(ctx, f, s.loops...) }

// on runs f on some loops and waits for all. The error is that of ctx, or says that the
// server was closed, where either ends first.
func (s *Server) on(ctx context.Context, f func(*loop), loops ...*loop) error {
	ran := make(chan struct{}, len(loops))
	for _, l := range loops {
		l.post(func() {
			defer func() { ran <- struct{}{} }()
			f(l)
		})
	}
	for range loops {
		select {
		case <-ran:
		case <-ctx.Done():
			return ctx.Err()
		case <-s.ctx.Done():
			return errors.New("the proxy was closed")
		}
	}
	return nil
}
