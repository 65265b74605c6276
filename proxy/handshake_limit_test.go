// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"tiergate/rewrite"
)

// waiting awaits that a server waits for the clients of n connections that have no session.
func waiting(t *testing.T, s *Server, n int) {
	t.Helper()
	await(t, strconv.Itoa(n)+" connections that wait for their clients", func() bool {
		s.pending.mu.Lock()
		defer s.pending.mu.Unlock()
		found := 0
		for _, w := range s.pending.all {
			if !w.since.IsZero() && !w.queued {
				found++
			}
		}
		return found == n && len(s.pending.all) == n
	})
}

// At max_pending_connections a newcomer displaces, of the address with most of them, the
// connection that has waited longest for its client, with a reset.
func TestMaxPendingConnections(t *testing.T) {
	cert, pool := testCert(t)
	j := &journal{}
	s := newServer(t, newEcho(t).dial, rewrite.Rules{}, tlsFor(cert), loggingTo(j), func(o *Options) {
		o.HandshakeTimeout, o.MaxPendingConnections = time.Hour, 4
	})
	stall := func(from string, handshakes int) net.Conn {
		c := dialFrom(t, s, from)
		mustWrite(t, c, []byte{recordHandshake})
		awaitPending(t, s, "the handshake has begun", func(p *pending) bool { return p.handshakes.total == handshakes })
		waiting(t, s, handshakes)
		return &begunConn{TCPConn: c.(*net.TCPConn)}
	}
	slow := stall("127.0.0.2", 1) // the oldest, and the only one of its address
	var flood []net.Conn
	for i := range 3 {
		flood = append(flood, stall("127.0.0.3", 2+i))
	}
	age(s.pending, minWait)
	served(t, tlsClient(dialFrom(t, s, "127.0.0.1"), pool))
	if err := ending(t, flood[0]); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the displaced client saw %v, want a reset", err)
	}
	j.awaitLine(t, "WARN client connection refused", "client=127.0.0.3", "max_pending_connections is reached")
	waiting(t, s, 3)
	for _, c := range []net.Conn{slow, flood[1], flood[2]} {
		served(t, tlsClient(c, pool))
	}
}

// Clients that send much of a handshake and not its end take a bounded amount of memory
// together: the one that has sent most is reset.
func TestLongHandshakes(t *testing.T) {
	cert, pool := testCert(t)
	j := &journal{}
	s := newServer(t, newEcho(t).dial, rewrite.Rules{}, tlsFor(cert), loggingTo(j), func(o *Options) { o.HandshakeTimeout = time.Hour })
	s.pending.mu.Lock()
	s.pending.maxBytes = 100_000
	s.pending.mu.Unlock()
	begin := func(records int) net.Conn {
		c := connect(t, s)
		hello := append([]byte{1, 0, 0xff, 0xff}, make([]byte, 9996)...) // ClientHello, of 65,535 bytes
		for range records {
			mustWrite(t, c, append([]byte{22, 3, 1, 10_000 >> 8, 10_000 & 0xff}, hello...))
		}
		return c
	}
	sent := func(n int) {
		t.Helper()
		await(t, strconv.Itoa(n)+" bytes of handshakes", func() bool {
			s.pending.mu.Lock()
			defer s.pending.mu.Unlock()
			return s.pending.bytes == n
		})
	}
	begin(4)
	sent(4 * 10_005)
	most := begin(5)
	sent(9 * 10_005)
	begin(1)
	if err := ending(t, most); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the client that had sent most saw %v, want a reset", err)
	}
	sent(5 * 10_005)
	j.awaitLine(t, "WARN client connection refused", "client="+most.LocalAddr().String(), "incomplete handshakes take too much memory")
	served(t, tlsClient(connect(t, s), pool))
	sent(5 * 10_005)
}

// Where no handshake waits for its client, a newcomer waits until one is complete, or until its own context ends.
func TestNewcomerWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pendingOf(1)
		inside := arrive(t, p, 1)
		_ = p.beginHandshake(t.Context(), inside.arrival)
		ctx, cancel := context.WithCancel(t.Context())
		entered := make(chan error, 2)
		for range 2 {
			next := arrive(t, p, 1)
			go func() { entered <- p.beginHandshake(ctx, next.arrival) }()
		}
		<-time.After(time.Minute)
		if len(entered) > 0 {
			t.Fatal("a second handshake began where there is room for one")
		}
		p.endHandshake(inside.arrival)
		if err := <-entered; err != nil {
			t.Fatal(err)
		}
		cancel()
		if err := <-entered; !errors.Is(err, context.Canceled) || p.handshakes.total != 1 {
			t.Errorf("got %v and %d handshakes, want the context's error and one", err, p.handshakes.total)
		}
	})
}

// Turns are given to client addresses in rotation, in the order of each one's handshakes,
// and one that is given up goes to the next. Three of four go to handshakes that have begun.
func TestTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := &pendingOf(1).slots
		client := func(name byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, name}) }
		if err := slots.take(t.Context(), &slots.beginning, client('a')); err != nil {
			t.Fatal(err)
		}
		var order []string
		given := make(chan string)
		impatient, leave := context.WithCancel(t.Context())
		for _, name := range []string{"a1", "a2", "x1", "a3", "b1", "b2", "a signed 1", "a signed 2", "a signed 3", "a signed 4", "b signed"} {
			ctx, in := t.Context(), &slots.beginning
			if name == "x1" {
				ctx = impatient
			}
			if strings.Contains(name, "signed") {
				in = &slots.continuing
			}
			go func() {
				if err := slots.take(ctx, in, client(name[0])); err != nil {
					name = err.Error()
				}
				given <- name
			}()
			synctest.Wait()
		}
		leave()
		if got, want := <-given, "waiting for other handshakes: context canceled"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
		for range 10 {
			slots.give()
			order = append(order, <-given)
		}
		if got, want := strings.Join(order, ", "), "a signed 1, b signed, a1, a signed 2, a signed 3, a signed 4, b1, a2, b2, a3"; got != want {
			t.Errorf("slots went to %s, want %s", got, want)
		}
		slots.give()
		if slots.taken() != 0 || len(slots.beginning.waiting)+len(slots.continuing.waiting)+len(slots.beginning.due)+len(slots.continuing.due) != 0 {
			t.Errorf("%d slots are taken; want none, and nobody who waits: %+v", slots.taken(), slots)
		}

		// A slot that was given to one who has just left goes on.
		_ = slots.take(t.Context(), &slots.beginning, client('a'))
		mine := slots.join(&slots.beginning, client('b'))
		slots.give()
		slots.abandon(&slots.beginning, client('b'), mine)
		if slots.taken() != 0 {
			t.Error("a slot was lost")
		}
	})
}

// A client that goes on with its handshake keeps its place although a newcomer waits for one.
func TestHandshakeInProgressStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pendingOf(1)
		client, newcomer := arrive(t, p, 1), arrive(t, p, 2)
		_ = p.beginHandshake(t.Context(), client.arrival)
		go func() { _ = p.beginHandshake(t.Context(), newcomer.arrival) }()
		_, _ = p.awaiting(client.arrival, func([]byte) (int, error) { <-time.After(minWait / 2); return 500, nil }, nil)
		if client.dismissed != nil {
			t.Errorf("the handshake was given up for a newcomer: %v", client.dismissed)
		}
		p.endHandshake(client.arrival)
		synctest.Wait()
	})
}

// Clients that send a byte now and then do not keep their places for ever.
func TestDrippingClientsKeepNobodyOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		p := pendingOf(2)
		drip := func([]byte) (int, error) { <-time.After(900 * time.Millisecond); return 1, nil }
		for range 2 {
			a := arrive(t, p, 2).arrival
			_ = p.beginHandshake(ctx, a)
			go func() {
				for ctx.Err() == nil {
					_, _ = p.awaiting(a, drip, nil)
				}
			}()
		}
		<-time.After(2 * time.Second)
		if p.beginHandshake(ctx, arrive(t, p, 1).arrival) != nil {
			t.Error("one address kept another one out for 8 s")
		}
		cancel()
		<-time.After(time.Second) // for the reads
	})
}

// After a client has given up, the newest handshakes go first, and addresses still take turns. An address whose
// handshakes are always the newest gets no more than the others.
func TestNewestGoFirstUnderOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := &pendingOf(1).slots
		_ = slots.take(t.Context(), &slots.beginning, netip.Addr{})
		given := make(chan string)
		f := func(joining string, turns int, want string) {
			t.Helper()
			for name := range strings.FieldsSeq(joining) {
				go func() {
					_ = slots.take(t.Context(), &slots.beginning, netip.AddrFrom4([4]byte{10, 0, 0, name[0]}))
					given <- name
				}()
				synctest.Wait()
			}
			var order []string
			for range turns {
				slots.give()
				order = append(order, <-given)
			}
			if got := strings.Join(order, " "); got != want {
				t.Errorf("slots went to %s, want %s", got, want)
			}
		}
		slots.gaveUp()
		f("a1 a2 a3 b1 c1", 1, "c1")
		f("c2", 2, "b1 a3")
		f("", 3, "a2 c2 a1")
		<-time.After(overloadFor)
		f("d1 d2 e1", 3, "d1 e1 d2")
	})
}

// A simulated storm: a signature takes 80 ms, and each of 1,000 clients gives up after 10 s and tries again. It needs
// 2 s more after its signature. In the order of arrival, nearly every signature would come too late.
func TestStormOfHandshakesEnds(t *testing.T) {
	const clients, signature, afterwards, timeout = 1000, 80 * time.Millisecond, 2 * time.Second, 10 * time.Second
	for _, addresses := range []int{1, 100, clients} {
		synctest.Test(t, func(t *testing.T) {
			slots := &pendingOf(1).slots
			storm, cancel := context.WithTimeout(t.Context(), 3*clients*signature/2)
			defer cancel()
			var served atomic.Int32
			var all sync.WaitGroup
			for i := range clients {
				all.Go(func() {
					<-time.After(time.Duration(i) * timeout / clients)
					address := netip.AddrFrom4([4]byte{10, 0, byte(i % addresses >> 8), byte(i % addresses)})
					for storm.Err() == nil {
						try, cancel := context.WithTimeout(storm, timeout)
						if slots.take(try, &slots.beginning, address) != nil {
							slots.gaveUp()
							cancel()
							continue
						}
						<-time.After(signature)
						slots.give()
						<-time.After(afterwards)
						inTime := try.Err() == nil
						cancel()
						if inTime {
							served.Add(1)
							return
						}
					}
				})
			}
			all.Wait()
			if served.Load() != clients {
				t.Errorf("%d addresses: %d of %d clients were served", addresses, served.Load(), clients)
			}
		})
	}
}

// MaxHandshakes is an upper limit, and the processors set another.
func TestSlotsFollowTheProcessors(t *testing.T) {
	loops := runtime.GOMAXPROCS(0) + 1
	for most, want := range map[int]int{1: 1, 3: 3, 1 << 20: 2 * loops} {
		s := unstarted(t, refuse, rewrite.Rules{}, func(o *Options) { o.Loops, o.MaxHandshakes = loops, most })
		if got := s.pending.slots.max; got != want {
			t.Errorf("max_handshakes %d gives %d slots, want %d", most, got, want)
		}
	}
}
