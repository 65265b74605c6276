// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"tiergate/rewrite"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/stand"
)

// sessionsOfLoops returns how many sessions each loop has.
func sessionsOfLoops(t *testing.T, s *Server) []int {
	t.Helper()
	counts := make([]int, len(s.loops))
	for i, l := range s.loops {
		onLoop(t, l, func() { counts[i] = len(l.sessions) })
	}
	return counts
}

// Sessions begin on one loop, and stay there while other goroutines get processors. They spread when the
// loops are busy, and come back. The other loops are then parked.
func TestLoopsFollowTheNeed(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	var processors, cores, byLoops atomic.Int64
	s := unstarted(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) {
		o.Loops, o.SetProcessors = 4, func(n int) { processors.Store(int64(n)) }
	})
	s.tickEvery = 20 * time.Millisecond
	at, used := time.Now(), time.Duration(0)
	s.sys.cpuTime = func() time.Duration {
		period := max(time.Since(at), balanceEvery)
		at, used = time.Now(), used+period*time.Duration(cores.Load())
		s.takeWorkTime() // the real work would count too
		s.loops[0].workTime.Add(int64(period) * byLoops.Load())
		return used
	}
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	var clients []net.Conn
	for range 12 {
		clients = append(clients, connect(t, s))
	}
	reaches := func(loops int, wantProcessors int64) {
		t.Helper()
		await(t, "sessions and processors follow", func() bool {
			for _, c := range clients {
				_ = c.SetDeadline(time.Now().Add(patience))
				served(t, c)
			}
			used := slices.DeleteFunc(sessionsOfLoops(t, s), func(n int) bool { return n == 0 })
			return len(used) == loops && len(awake(s.loops)) == loops && processors.Load() == wantProcessors
		})
	}
	reaches(1, 1)
	cores.Store(4)
	reaches(1, 4)
	byLoops.Store(4)
	reaches(4, 4)
	cores.Store(0)
	reaches(1, 1)
	if got := testutil.ToFloat64(s.metrics.opened.WithLabelValues("test")); got != 12 || !s.FollowsNeed() {
		t.Errorf("%v sessions were opened, want 12; follows the need: %t", got, s.FollowsNeed())
	}
}

// With CycleLoops sessions move although nothing is busy, and are counted.
func TestCycleLoops(t *testing.T) {
	t.Parallel()
	s := unstarted(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) {
		o.Loops, o.SetProcessors, o.CycleLoops = 2, func(int) {}, true
	})
	s.sys.cpuTime = func() time.Duration { return 0 }
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	clients := []net.Conn{connect(t, s), connect(t, s), connect(t, s), connect(t, s)}
	await(t, "sessions leave and come back", func() bool {
		for _, c := range clients {
			_ = c.SetDeadline(time.Now().Add(patience))
			served(t, c)
		}
		return testutil.ToFloat64(s.metrics.moves) >= 4
	})
}

// The work is evened out also while the number of loops stays the same.
func TestBusySessionsOfOneLoopPart(t *testing.T) {
	t.Parallel()
	s := unstarted(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) { o.Loops, o.SetProcessors = 2, func(int) {} })
	var spread atomic.Bool // the sample that added the second loop is over
	began := time.Now()
	s.sys.cpuTime = func() time.Duration {
		spread.Store(s.active.Load() == 2)
		s.loops[0].workTime.Add(int64(time.Hour))
		return 100 * time.Since(began)
	}
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	await(t, "two loops are active", spread.Load)
	var clients []net.Conn
	for range 2 {
		s.next.Store(1) // the first loop is next
		clients = append(clients, connect(t, s))
		served(t, clients[len(clients)-1])
	}
	await(t, "each loop has a session", func() bool {
		for _, c := range clients {
			_ = c.SetDeadline(time.Now().Add(patience))
			served(t, c)
		}
		return slices.Equal(sessionsOfLoops(t, s), []int{1, 1})
	})
}

// The work of a loop is timed.
func TestWorkIsTimed(t *testing.T) {
	s := newServer(t, newEcho(t).dial, rewrite.Rules{})
	c := connect(t, s)
	for range timedWork {
		served(t, c)
	}
	if took := s.takeWorkTime(); took <= 0 {
		t.Errorf("the loop has worked for %v", took)
	}
}

// Where the CPU time is not known, all loops are active.
func TestLoopsWithoutCPUTime(t *testing.T) {
	processors := 0
	s := unstarted(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) {
		o.Loops, o.SetProcessors = 2, func(n int) { processors = n }
	})
	s.sys.cpuTime = func() time.Duration { return -1 }
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	served(t, connect(t, s))
	served(t, connect(t, s))
	if got := sessionsOfLoops(t, s); !slices.Equal(got, []int{1, 1}) || processors != 2 || s.FollowsNeed() {
		t.Errorf("sessions by loop: %v; %d processors; follows the need: %t", got, processors, s.FollowsNeed())
	}
}

// keepMoving moves all sessions from loop to loop until the server closes, and counts the attempts.
func keepMoving(s *Server) *atomic.Int64 {
	moved, pace := new(atomic.Int64), time.Tick(time.Millisecond)
	s.background(func() {
		for from := 0; s.ctx.Err() == nil; from = (from + 1) % len(s.loops) {
			var moves []move
			s.loops[from].await(func() {
				for se := range maps.Keys(s.loops[from].sessions) {
					moves = append(moves, move{se, (from + 1) % len(s.loops)})
				}
			})
			s.moveSessions(s.loops[from], moves)
			moved.Add(int64(len(moves)))
			<-pace
		}
	})
	return moved
}

// Frames of every size pass whole while their sessions move all the time, and a drain ends all sessions.
func TestSessionsMoveDuringTraffic(t *testing.T) {
	stand.Tier(t, stand.CI)
	cert, pool := testCert(t)
	for name, secure := range map[string]bool{"plaintext": false, "TLS": true} {
		t.Run(name, func(t *testing.T) {
			s := unstarted(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) {
				if o.Loops, o.MaxPipes = 3, 4; secure {
					o.Endpoints[0].TLS = func() *tls.Config { return &tls.Config{Certificates: []tls.Certificate{cert}} }
				}
			})
			s.tickEvery = 5 * time.Millisecond // loops park in between
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
			moved := keepMoving(s)
			var clients sync.WaitGroup
			for _, size := range []int{10, 20_000, 66_000, 66_000, 1 << 20, 4 << 20} {
				var c net.Conn = connect(t, s)
				if secure {
					c = tls.Client(c, &tls.Config{RootCAs: pool, ServerName: "broker.test"})
				}
				clients.Go(func() {
					defer c.Close()
					for id := int32(0); moved.Load() < 500 && !t.Failed(); id += 2 {
						echoTwice(t, c, id, size)
					}
				})
			}
			clients.Wait()
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			if err := s.Drain(ctx); err != nil {
				t.Errorf("Drain: %v", err)
			}
			_ = s.Close()
			if pipes, buffered := testutil.ToFloat64(s.metrics.pipes), s.account.total.Load(); pipes != 0 || buffered != 0 {
				t.Errorf("%v pipes and %d bytes are left", pipes, buffered)
			}
		})
	}
}

// echoTwice sends two requests of a size at once, and compares their responses.
func echoTwice(t *testing.T, c net.Conn, id int32, size int) {
	t.Helper()
	body := bytes.Repeat([]byte{byte(id), 1, 2, 3, 4, 5, 6}, size/7)
	_ = c.SetDeadline(time.Now().Add(patience))
	var sender sync.WaitGroup
	defer bounded.Run(t, sender.Wait)
	sender.Go(func() { _, _ = c.Write(append(request(30, 1, id, body...), request(30, 1, id+1, body...)...)) })
	for i := range int32(2) {
		if got, err := readFrame(c); err != nil || !bytes.Equal(got, response(id+i, append([]byte{0, 1, 'c'}, body...)...)) {
			t.Errorf("response %d of %d bytes is wrong: %d bytes, %v", id+i, size, len(got), err)
			return
		}
	}
}

// A session stays on its loop while work off the loop is to post its result there.
func TestDialingSessionStays(t *testing.T) {
	b, proceed := newEcho(t), make(chan struct{})
	s := newServer(t, func(ctx context.Context) (net.Conn, error) {
		<-proceed
		return b.dial(ctx)
	}, rewrite.Rules{}, func(o *Options) { o.Loops = 2 })
	c := begin(t, connect(t, s)) // on the second loop
	awaitSessions(t, s, 1)
	s.rebalance(1)
	before := sessionsOfLoops(t, s)
	close(proceed)
	served(t, c)
	s.rebalance(1)
	if after := sessionsOfLoops(t, s); !slices.Equal(before, []int{0, 1}) || !slices.Equal(after, []int{1, 0}) {
		t.Errorf("sessions by loop: %v while dialing, %v afterwards", before, after)
	}
	served(t, c)
}

// A drain that begins while a session is on no loop counts it, and ends it.
func TestDrainDuringAMove(t *testing.T) {
	s := newServer(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) { o.Loops = 2 })
	c := connect(t, s) // on the second loop
	served(t, c)
	var se *session
	onLoop(t, s.loops[1], func() { se = only(s.loops[1]); se.leaveLoop() })
	for _, l := range s.loops {
		onLoop(t, l, l.drain)
	}
	if n, err := s.sessions(t.Context()); n != 1 || err != nil {
		t.Errorf("%d sessions, %v; want 1", n, err)
	}
	onLoop(t, s.loops[0], func() { se.joinLoop(s.loops[0]) })
	_ = ending(t, c)
}

// A reload reaches only the sessions that are on a loop, so one that moves just then checks its identity itself.
func TestRevocationDuringAMove(t *testing.T) {
	for allowed, want := range map[string]string{"CN=alice": "alice", "CN=bob": ""} {
		m := newMutualTLS(t, tls.RequireAndVerifyClientCert)
		m.allow("CN=alice", "CN=bob")
		alice, l := m.connect(m.client("alice")), m.loops[0]
		m.wantName(alice, "alice")
		var se *session
		awaitSession(t, m.Server, "the session leaves its loop", func(found *session) bool { se = found; return se.leaveLoop() })
		m.allow(allowed)
		onLoop(t, l, func() { se.joinLoop(l) })
		m.wantName(alice, want)
	}
}

// A frame that waits for room is as long overdue after a move as before, or moves would keep it
// from ever having room made.
func TestMoveKeepsTheWaitForRoom(t *testing.T) {
	s := newServerWithoutTicks(t, newBroker(t, versionsThenSilence(1)).dial, rewrite.Rules{}, func(o *Options) { o.Loops = 2 })
	c := greet(t, s) // on the second loop
	others := s.account.limit.Load() * 15 / 16
	s.account.total.Add(others)
	defer s.account.total.Add(-others)
	large := pendingRequest(3, 5000)
	mustWrite(t, c, large[:len(large)-1])
	await(t, "the frame waits", func() bool { return s.account.waiting.Load() == 1 })
	var before, after time.Time
	onLoop(t, s.loops[1], func() { before = only(s.loops[1]).requests.wait.since })
	s.rebalance(1)
	onLoop(t, s.loops[0], func() { after = only(s.loops[0]).requests.wait.since })
	if waiting := s.account.waiting.Load(); !after.Equal(before) || waiting != 1 {
		t.Errorf("it waits since %v, and after the move since %v; %d wait", before, after, waiting)
	}
}

// A session that is to be closed is found, also if it moves just then.
func TestMovingSessionsAreClosed(t *testing.T) {
	s := newServer(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) { o.Loops = 3 })
	for range 50 {
		served(t, connect(t, s))
		var moves []move
		var from *loop
		for i, l := range s.loops {
			onLoop(t, l, func() {
				for se := range l.sessions {
					from, moves = l, append(moves, move{se, (i + 1) % len(s.loops)})
				}
			})
		}
		var mover sync.WaitGroup
		mover.Go(func() { s.moveSessions(from, moves) })
		s.closeSessions(func(*session) bool { return true }, func(all []candidate) []candidate { return all },
			reasonBufferFull, func(*session) error { return io.ErrShortBuffer })
		mover.Wait()
		if left := sessionsOfLoops(t, s); slices.Max(left) > 0 {
			t.Fatalf("sessions left, by loop: %v", left)
		}
	}
}
