// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"strings"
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
			if !w.since.IsZero() {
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
	slow := dialFrom(t, s, "127.0.0.2") // the oldest, and the only one of its address
	waiting(t, s, 1)
	var flood []net.Conn
	for i := range 3 {
		flood = append(flood, dialFrom(t, s, "127.0.0.3"))
		waiting(t, s, 2+i)
	}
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

// Where no connection waits for its client, a newcomer waits until one has a session.
func TestNewcomerWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pendingOf(1, 1)
		a, b, c := &arrival{}, &arrival{}, &arrival{}
		nobody := func(error) {}
		p.enter(t.Context(), a, nobody)
		entered := make(chan *arrival, 2)
		for _, next := range []*arrival{b, c} {
			go func() {
				p.enter(t.Context(), next, nobody)
				entered <- next
			}()
		}
		for inside := a; inside != nil; {
			synctest.Wait()
			if p.all[inside] == nil || p.count() != 1 {
				t.Fatalf("%d are pending, want the one", p.count())
			}
			p.leave(inside)
			synctest.Wait()
			select {
			case inside = <-entered:
			default:
				inside = nil
			}
		}
		if n := p.count(); n != 0 {
			t.Fatalf("%d are pending, want none", n)
		}
	})
}

// The wait for room ends with the server.
func TestNewcomerLeavesWithTheServer(t *testing.T) {
	p := pendingOf(1, 1)
	ctx, cancel := context.WithCancel(t.Context())
	p.enter(ctx, &arrival{}, func(error) {})
	cancel()
	if p.enter(ctx, &arrival{}, func(error) {}) {
		t.Error("a second one entered where there is room for one")
	}
}

// Turns are given to client addresses in rotation, in the order of each one's handshakes,
// and one that is given up goes to the next. Three of four go to handshakes that have a signature.
func TestTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := &pendingOf(1, 1).slots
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
				in = &slots.signed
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
		if slots.taken() != 0 || len(slots.beginning.waiting)+len(slots.signed.waiting)+len(slots.beginning.next)+len(slots.signed.next) != 0 {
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

func pendingOf(most, handshakes int) *pending {
	p := newPending()
	p.bound(most, handshakes)
	return p
}

// A client that goes on with its handshake keeps its place although a newcomer waits for one.
func TestHandshakeInProgressStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pendingOf(2, 1)
		queued, client, newcomer := &arrival{}, &arrival{}, &arrival{}
		var displaced error
		p.enter(t.Context(), queued, func(error) {})
		p.enter(t.Context(), client, func(why error) { displaced = why })
		after := func(d time.Duration) func([]byte) (int, error) {
			return func([]byte) (int, error) { <-time.After(d); return 500, nil }
		}
		_, _ = p.awaiting(client, after(0), nil) // its ClientHello
		go p.enter(t.Context(), newcomer, func(error) {})
		synctest.Wait()                                         // there is no room
		_, _ = p.awaiting(client, after(time.Millisecond), nil) // its Finished, a round trip later
		if displaced != nil {
			t.Errorf("the handshake was given up for a newcomer: %v", displaced)
		}
		p.leave(client)
		synctest.Wait()
	})
}

// Clients that send a byte now and then do not keep their places for ever.
func TestDrippingClientsKeepNobodyOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		p := pendingOf(2, 1)
		from := func(last byte) *arrival { return &arrival{peer: &net.TCPAddr{IP: net.IPv4(10, 0, 0, last)}} }
		drip := func([]byte) (int, error) { <-time.After(900 * time.Millisecond); return 1, nil }
		for range 2 {
			a := from(2)
			p.enter(ctx, a, func(error) {})
			go func() {
				for ctx.Err() == nil {
					_, _ = p.awaiting(a, drip, nil)
				}
			}()
		}
		<-time.After(2 * time.Second)
		if !p.enter(ctx, from(1), func(error) {}) {
			t.Error("one address kept another one out for 8 s")
		}
		cancel()
		<-time.After(time.Second) // for the reads
	})
}
