// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"tiergate/rewrite"
)

// pendingOf returns a pending with one slot, and with room for some handshakes.
func pendingOf(handshakes int) *pending {
	sessions := newAdmission()
	p := newPending(&sessions)
	p.bound(pendingLimits{connections: 1 << 20, handshakes: handshakes, slots: 1})
	return p
}

// visitor is an arrival without a socket.
type visitor struct {
	*arrival
	dismissed error
}

func newVisitor(host byte) *visitor {
	conn, _ := net.Pipe()
	v := &visitor{}
	v.arrival = &arrival{
		endpoint: &endpoint{}, conn: conn, peer: &net.TCPAddr{IP: net.IPv4(10, 0, 0, host)}, cancel: func(why error) { v.dismissed = why },
	}
	return v
}

// arrive enters a visitor for which there must be room.
func arrive(t *testing.T, p *pending, host byte) *visitor {
	t.Helper()
	v := newVisitor(host)
	if err := p.enter(t.Context(), v.arrival); err != nil {
		t.Fatal(err)
	}
	return v
}

// age makes every wait longer.
func age(p *pending, by time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, w := range p.all {
		if !w.since.IsZero() {
			w.since = w.since.Add(-by)
		}
	}
}

func awaitPending(t *testing.T, s *Server, what string, holds func(*pending) bool) {
	t.Helper()
	await(t, what, func() bool {
		s.pending.mu.Lock()
		defer s.pending.mu.Unlock()
		return holds(s.pending)
	})
}

// awaitEnded waits until one connection without a session is counted as ended.
func awaitEnded(t *testing.T, s *Server, why reason) {
	t.Helper()
	await(t, "the end is counted", func() bool { return testutil.ToFloat64(s.metrics.ended.WithLabelValues(why.String())) == 1 })
}

// silentPoint is one of the points at which a client can fall silent before its first request.
type silentPoint struct {
	options []func(*Options)
	// greet sends what comes before that point, and returns the connection for requests.
	greet func(*testing.T, net.Conn) net.Conn
	// ready is set if first_request_timeout runs at that point, and not client_handshake_timeout.
	ready bool
}

// forSilentPoints runs a test for each of these points.
func forSilentPoints(t *testing.T, test func(*testing.T, silentPoint)) {
	t.Helper()
	cert, pool := testCert(t)
	header := func(t *testing.T, c net.Conn) net.Conn {
		t.Helper()
		mustWrite(t, c, fmt.Appendf(nil, "PROXY TCP4 %s 10.9.9.9 1000 9092\r\n", addrOf(c.LocalAddr())))
		return c
	}
	secure := func(t *testing.T, c net.Conn) net.Conn {
		t.Helper()
		client := tlsClient(c, pool)
		if err := client.Handshake(); err != nil {
			t.Fatal(err)
		}
		return client
	}
	withTLS, withHeader := tlsFor(cert), proxyProtocol(ProxyProtocolRequired)
	for name, point := range map[string]silentPoint{
		"plaintext":      {nil, func(_ *testing.T, c net.Conn) net.Conn { return c }, true},
		"after a header": {[]func(*Options){withHeader}, header, true},
		"before TLS":     {[]func(*Options){withTLS}, func(_ *testing.T, c net.Conn) net.Conn { return tlsClient(c, pool) }, false},
		"after TLS":      {[]func(*Options){withTLS}, secure, true},
		"after both":     {[]func(*Options){withHeader, withTLS}, func(t *testing.T, c net.Conn) net.Conn { return secure(t, header(t, c)) }, true},
	} {
		t.Run(name, func(t *testing.T) { test(t, point) })
	}
}

func (p silentPoint) server(t *testing.T, dial Dial, change ...func(*Options)) *Server {
	t.Helper()
	return newServerWithoutTicks(t, dial, rewrite.Rules{}, append(change, p.options...)...)
}

// open returns a connection that the server has seen falling silent.
func (p silentPoint) open(t *testing.T, s *Server, from string) net.Conn {
	t.Helper()
	s.pending.mu.Lock()
	before := maps.Clone(s.pending.all)
	s.pending.mu.Unlock()
	c := p.greet(t, dialFrom(t, s, from))
	awaitPending(t, s, "the client is silent", func(all *pending) bool {
		for a, w := range all.all {
			if before[a] == nil {
				return !w.since.IsZero() && w.ready.IsZero() != p.ready
			}
		}
		return false
	})
	return c
}

// Silent connections reach no broker, and use up neither sessions nor places for handshakes. They are served later.
func TestSilentConnectionsCostNoSession(t *testing.T) {
	forSilentPoints(t, func(t *testing.T, point silentPoint) {
		b := newEcho(t)
		var dials atomic.Int32
		s := point.server(t, func(ctx context.Context) (net.Conn, error) {
			dials.Add(1)
			return b.dial(ctx)
		}, func(o *Options) { o.MaxSessionsPerClient, o.MaxPendingConnections = 2, 1 })
		var silent []net.Conn
		for range 5 {
			silent = append(silent, point.open(t, s, "127.0.0.1"))
		}
		tickAfter(t, s, brokerIdleTimeout)
		if n, pending := s.admission.sessions(), testutil.ToFloat64(s.metrics.pending); n != 0 || pending != 5 {
			t.Errorf("%d sessions and %v pending connections, want 0 and 5", n, pending)
		}
		_ = silent[1].Close() // With TLS, this sends close_notify, as a health check does.
		waiting(t, s, 4)

		served(t, point.open(t, s, "127.0.0.1"))
		served(t, silent[0])
		tickAfter(t, s, brokerIdleTimeout)
		received := testutil.ToFloat64(s.metrics.bytes.WithLabelValues(directionRequests))
		if want := 2 * len(request(30, 1, 1)); dials.Load() != 2 || int(received) != want {
			t.Errorf("%d dials and %v bytes, want 2 and %d", dials.Load(), received, want)
		}
	})
}

// An address that has all sessions and keeps connecting does not displace a client that takes time for its first request.
func TestSilentClientOutlastsAGreedyAddress(t *testing.T) {
	forSilentPoints(t, func(t *testing.T, point silentPoint) {
		s := point.server(t, newEcho(t).dial, func(o *Options) { o.MaxSessions = 3 })
		for range 3 {
			served(t, point.open(t, s, "127.0.0.1"))
		}
		slow := point.open(t, s, "127.0.0.2")
		tickAfter(t, s, 3*time.Second)
		if s.endpoints[0].ProxyProtocol == ProxyProtocolOff {
			refused(t, s, "127.0.0.1", refusalSessions)
		} else {
			greedy := point.open(t, s, "127.0.0.1")
			mustWrite(t, greedy, request(30, 1, 1))
			_ = ending(t, greedy)
		}
		served(t, slow)
	})
}

// The timeouts of a silent client have the reasons of sessions, and a reload changes them.
func TestSilentClientsTimeOut(t *testing.T) {
	forSilentPoints(t, func(t *testing.T, point silentPoint) {
		for why, lower := range map[reason]func(*Options){
			reasonNoRequest: func(o *Options) { o.FirstRequestTimeout = time.Minute },
			reasonIdle:      func(o *Options) { o.IdleTimeout = time.Minute },
		} {
			j := &journal{}
			s := point.server(t, refuse, loggingTo(j))
			c := point.open(t, s, "127.0.0.1")
			opts := *s.opts.Load()
			opts.Endpoints[0].Address = s.Addr(0).String()
			lower(&opts)
			if err := s.Reconfigure(opts); err != nil {
				t.Fatal(err)
			}
			tickAfter(t, s, time.Minute)
			if !point.ready {
				waiting(t, s, 1)
				continue
			}
			if err := ending(t, c); errors.Is(err, syscall.ECONNRESET) != (why == reasonNoRequest) {
				t.Errorf("%v: the client saw %v", why, err)
			}
			awaitEnded(t, s, why)
			if why == reasonNoRequest {
				j.awaitLine(t, "WARN session closed: the client sent no request within first_request_timeout", "broker=broker", "no request within 1m0s")
			}
		}
	})
}

// Bytes that cannot be decrypted are no request.
func TestBrokenTLSBeforeTheFirstRequest(t *testing.T) {
	cert, pool := testCert(t)
	j := &journal{}
	s := newServer(t, refuse, rewrite.Rules{}, tlsFor(cert), loggingTo(j))
	c := connect(t, s)
	if err := tlsClient(c, pool).Handshake(); err != nil {
		t.Fatal(err)
	}
	mustWrite(t, c, append([]byte{23, 3, 3, 0, 32}, make([]byte, 32)...))
	j.awaitLine(t, "WARN session closed", "reason=malformed", "TLS is broken")
}

// A drain resets silent clients at once. So does the end of a listener that a reload has removed.
func TestSilentClientsHoldNothingUp(t *testing.T) {
	forSilentPoints(t, func(t *testing.T, point silentPoint) {
		for name, end := range map[string]func(*Server) error{
			"drain": func(s *Server) error { return s.Drain(t.Context()) },
			"reload": func(s *Server) error {
				defer tickAfter(t, s, s.opts.Load().DrainTimeout)
				return s.Reconfigure(Options{})
			},
		} {
			j := &journal{}
			s := point.server(t, refuse, loggingTo(j))
			c := point.open(t, s, "127.0.0.1")
			if err := end(s); err != nil {
				t.Fatal(err)
			}
			if secured, ok := c.(*tls.Conn); ok {
				c = secured.NetConn()
			}
			if _, err := io.Copy(io.Discard, c); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("%s: the client saw %v, want a reset", name, err)
			}
			waiting(t, s, 0)
			if point.ready {
				awaitEnded(t, s, reasonDrained)
			}
			if warnings := j.with("WARN"); len(warnings) > 0 {
				t.Errorf("%s: %q", name, warnings)
			}
		}
	})
}

// A client that speaks during a handover is still served by the old process.
func TestSilentClientIsServedDuringAHandover(t *testing.T) {
	forSilentPoints(t, func(t *testing.T, point silentPoint) {
		s := point.server(t, newEcho(t).dial)
		c := point.open(t, s, "127.0.0.1")
		route := s.endpoints[0].route
		done := make(chan error, 1)
		go func() { done <- s.HandOver(t.Context()) }()
		await(t, "the handover has begun", route.over)
		tickAfter(t, s, time.Second)
		served(t, c)
		_ = c.Close()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// A client that has been silent during a reload gets the new broker, unless it was verified for the old one.
func TestSilentClientFollowsAReload(t *testing.T) {
	forSilentPoints(t, func(t *testing.T, point silentPoint) {
		s := point.server(t, refuse)
		c := point.open(t, s, "127.0.0.1")
		e := s.opts.Load().Endpoints[0]
		e.Address = s.Addr(0).String()
		e.Dial = newEcho(t).dial
		if verified := e.TLS != nil && point.ready; !verified {
			e.Broker = "another"
		}
		if err := s.Reconfigure(Options{Endpoints: []Endpoint{e}}); err != nil {
			t.Fatal(err)
		}
		tickAfter(t, s, brokerIdleTimeout)
		served(t, c)
		_ = c.Close()
		_ = s.Close()
	})
}

// A client that begins its handshake after a reload gets the new certificate. One that has finished its handshake does
// not get the new broker.
func TestReloadAndHandshakes(t *testing.T) {
	before, oldPool := testCert(t)
	after, pool := testCert(t)
	b := newEcho(t)
	s := newServer(t, refuse, rewrite.Rules{}, tlsFor(before))
	silent, verified := connect(t, s), tlsClient(connect(t, s), oldPool)
	if err := verified.Handshake(); err != nil {
		t.Fatal(err)
	}
	waiting(t, s, 2)

	e := endpointAt(s.Addr(0).String(), "another", b.dial)
	e.TLS = func() *tls.Config { return &tls.Config{Certificates: []tls.Certificate{after}} }
	if err := s.Reconfigure(Options{Endpoints: []Endpoint{e}}); err != nil {
		t.Fatal(err)
	}
	served(t, tlsClient(silent, pool))
	mustWrite(t, verified, request(30, 1, 1))
	_ = ending(t, verified)
}

// Silent connections may use the descriptors of sessions, and give them up when sessions need them.
func TestSilentConnectionsShareTheDescriptors(t *testing.T) {
	j := &journal{}
	s := newServerWithoutTicks(t, newEcho(t).dial, rewrite.Rules{}, loggingTo(j), func(o *Options) { o.MaxDescriptors, o.MaxPipes = 170, -1 })
	sessions := s.admission.limit()
	descriptors := 2*sessions + newcomerDescriptors
	point := silentPoint{greet: func(_ *testing.T, c net.Conn) net.Conn { return c }, ready: true}
	alone := point.open(t, s, "127.0.0.2")
	oldest := point.open(t, s, "127.0.0.3")
	for range descriptors - 2 {
		point.open(t, s, "127.0.0.3")
	}
	age(s.pending, time.Minute)

	for range sessions - 1 {
		served(t, connect(t, s))
	}
	served(t, alone)
	if got := s.pending.count(); got != newcomerDescriptors {
		t.Errorf("%d silent connections are left, want %d", got, newcomerDescriptors)
	}
	if err := ending(t, oldest); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the displaced client saw %v, want a reset", err)
	}
	j.awaitLine(t, "WARN client connection refused", "client=127.0.0.3", "too many connections have sent no request yet")
}

// If old silent connections of many addresses take all places, a client that opens several at once keeps them.
func TestNewPendingConnectionsGoLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const places = 64
		p := pendingOf(1)
		p.bound(pendingLimits{connections: places})
		silent := func(host byte) *visitor {
			v := arrive(t, p, host)
			p.update(v.arrival, func(w *wait) { w.since = time.Now() })
			<-time.After(time.Millisecond)
			return v
		}
		oldest := silent(0)
		for host := range byte(places - places/floodPart) {
			silent(1 + host)
		}
		<-time.After(time.Minute)
		first := silent(200)
		for range places/floodPart - 2 {
			silent(200)
		}
		<-time.After(minSilence)

		p.limits.connections = p.count()
		silent(201)
		if oldest.dismissed == nil || first.dismissed != nil {
			t.Errorf("the oldest connection got %v, and the new one %v", oldest.dismissed, first.dismissed)
		}
		p.limits.connections++
		silent(200)
		silent(202)
		if first.dismissed == nil {
			t.Error("a flood was not displaced first")
		}
	})
}

// Whatever comes and goes, the limits hold, and no newcomer displaces an address that has both fewer pending connections
// and fewer connections in all than its own.
func TestNewcomersDisplaceNoSmallerAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const descriptors = 300
		rnd := rand.New(rand.NewPCG(1, 2))
		p := pendingOf(1)
		p.bound(pendingLimits{connections: 280, descriptors: descriptors})
		var silent []*visitor
		var sessions []net.Addr
		displaced, refusals := 0, 0
		for step := range 3000 {
			held := map[string]int{}
			for _, v := range silent {
				held[v.peer.String()]++
			}
			heldPending := maps.Clone(held)
			for _, peer := range sessions {
				held[peer.String()]++
			}

			newcomer := newVisitor(byte(rnd.IntN(1 + rnd.IntN(100))))
			own, ownPending := held[newcomer.peer.String()], heldPending[newcomer.peer.String()]
			err := p.enter(t.Context(), newcomer.arrival)
			switch {
			case err != nil:
				refusals++
			case rnd.IntN(4) == 0:
				_ = p.sessions.enter(newcomer.peer)
				p.leave(newcomer.arrival)
				if p.yieldDescriptor(t.Context(), shareOf(newcomer.peer)) {
					sessions = append(sessions, newcomer.peer)
				} else {
					p.sessions.leave(newcomer.peer)
				}
			default:
				p.update(newcomer.arrival, func(w *wait) { w.since = time.Now() })
				silent = append(silent, newcomer)
			}
			silent = slices.DeleteFunc(silent, func(v *visitor) bool {
				if v.dismissed == nil {
					return false
				}
				displaced++
				if theirs := held[v.peer.String()]; theirs < own && heldPending[v.peer.String()] < ownPending {
					t.Fatalf("step %d: an address with %d connections displaced one with %d", step, own, theirs)
				}
				return true
			})
			if len(sessions) > 100 {
				p.sessions.leave(sessions[0])
				sessions = sessions[1:]
			}
			if p.count() != len(silent) || len(silent) > 280 || len(silent)+2*len(sessions) > descriptors {
				t.Fatalf("step %d: %d are pending, %d silent, and %d have sessions", step, p.count(), len(silent), len(sessions))
			}
		}
		if displaced == 0 || refusals > 0 {
			t.Errorf("%d were displaced and %d refused, want some and none", displaced, refusals)
		}
	})
}

// If a flood has the last descriptors while the proxy is still busy with it, a client with a request waits for them. It
// is not refused, and does not displace a silent connection of its own address instead.
func TestBusyFloodKeepsNobodyOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const descriptors = 20
		p := pendingOf(1)
		p.bound(pendingLimits{connections: 100, descriptors: descriptors})
		silent, speaking := arrive(t, p, 1), arrive(t, p, 1)
		p.update(silent.arrival, func(w *wait) { w.since = time.Now() })
		var flood *visitor
		for range descriptors - 2 {
			flood = arrive(t, p, 2)
		}

		_ = p.sessions.enter(speaking.peer)
		p.leave(speaking.arrival)
		yielded := make(chan bool, 1)
		go func() { yielded <- p.yieldDescriptor(t.Context(), shareOf(speaking.peer)) }()
		<-time.After(time.Minute)
		p.update(flood.arrival, func(w *wait) { w.since = time.Now() })
		if got := <-yielded; !got || silent.dismissed != nil || flood.dismissed == nil {
			t.Errorf("the session has a descriptor: %v; its neighbour got %v, and the flood %v", got, silent.dismissed, flood.dismissed)
		}
	})
}
