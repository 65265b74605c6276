// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"tiergate/rewrite"
)

// brokerIdleTimeout is the default of connections.max.idle.ms.
const brokerIdleTimeout = 10 * time.Minute

func awaitOpen(t *testing.T, s *Server, n int) {
	t.Helper()
	awaitOnLoop(t, s, "the sessions are open", func(l *loop) bool {
		open := 0
		for se := range l.sessions {
			if se.state == stateOpen {
				open++
			}
		}
		return open == n
	})
}

// With the defaults, a client may pause for as long as at a broker, before its first request or within it.
func TestPausesThatABrokerAllows(t *testing.T) {
	frame := request(30, 1, 1)
	for _, sent := range []int{0, 3} {
		s := newServerWithoutTicks(t, newEcho(t).dial, rewrite.Rules{})
		c := connect(t, s)
		mustWrite(t, c, frame[:sent])
		awaitSession(t, s, "it has come", func(se *session) bool { return se.state == stateOpen && len(se.requests.carry) == sent })
		tickAfter(t, s, 0)
		tickAfter(t, s, brokerIdleTimeout)
		mustWrite(t, c, frame[sent:])
		wantEcho(t, c, 1)
	}
}

func TestClientHandshakeTimeout(t *testing.T) {
	for _, c := range []struct{ both, clients, want time.Duration }{
		{want: 15 * time.Minute},
		{both: time.Second, want: time.Second},
		{both: time.Second, clients: time.Hour, want: time.Hour},
	} {
		s := unstarted(t, refuse, rewrite.Rules{}, func(o *Options) {
			o.HandshakeTimeout = c.both
			o.ClientHandshakeTimeout = c.clients
		})
		if got := s.opts.Load().ClientHandshakeTimeout; got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

// At the limit, silent sessions make room even for their own address, as behind a NAT. Sessions in use do not.
func TestSilentSessionsAreDisplacedFirst(t *testing.T) {
	cert, pool := testCert(t)
	for name, secure := range map[string]bool{"plaintext": false, "TLS": true} {
		t.Run(name, func(t *testing.T) {
			j := &journal{}
			s := newServerWithoutTicks(t, newEcho(t).dial, rewrite.Rules{}, loggingTo(j), func(o *Options) {
				o.MaxSessions = 4
				if secure {
					tlsFor(cert)(o)
				}
			})
			open := func(from string) net.Conn {
				c := dialFrom(t, s, from)
				if !secure {
					return c
				}
				client := tlsClient(c, pool)
				if err := client.Handshake(); err != nil {
					t.Fatal(err)
				}
				return client
			}
			used, alone := open("127.0.0.1"), open("127.0.0.2")
			open("127.0.0.1")
			open("127.0.0.1")
			served(t, used)
			awaitOpen(t, s, 4)
			refused(t, s, "127.0.0.1", refusalSessions) // No tick has found a silent session yet.

			tickAfter(t, s, time.Minute)
			served(t, open("127.0.0.1"))
			j.awaitLine(t, "this unused session makes room for a new client", "reason=displaced", "client=127.0.0.1:")
			served(t, alone) // Its address had fewer silent sessions.
			tickAfter(t, s, time.Minute)
			served(t, open("127.0.0.1"))

			refused(t, s, "127.0.0.1", refusalSessions)
			served(t, used)
			served(t, alone)
		})
	}
}

func TestSessionThatHasWokenIsNotDisplaced(t *testing.T) {
	s := newServerWithoutTicks(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) { o.MaxSessions = 1 })
	c := connect(t, s)
	awaitOpen(t, s, 1)
	tickAfter(t, s, time.Minute)
	served(t, c)
	refused(t, s, "127.0.0.1", refusalSessions)
	served(t, c)
}

func TestStuckSessionIsDisplaced(t *testing.T) {
	s := newServerWithoutTicks(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) { o.MaxSessions = 1 })
	stuck := connect(t, s)
	served(t, stuck)
	mustWrite(t, stuck, []byte{0, 0, 0})
	awaitSession(t, s, "it has come", func(se *session) bool { return len(se.requests.carry) == 3 })
	tickAfter(t, s, 0)
	refused(t, s, "127.0.0.1", refusalSessions)

	tickAfter(t, s, stuckFor)
	served(t, connect(t, s))
	_ = ending(t, stuck)
}

func TestStuckSessionsGiveUpTheirMemoryFirst(t *testing.T) {
	got := largest([]candidate{{bytes: 9_000_000}, {bytes: 200_000, stuck: true}}, 100_000)
	if len(got) != 1 || !got[0].stuck {
		t.Errorf("closed %+v, want only the stuck session", got)
	}
}

// watchedBroker counts how often a session takes its broker's close for a forwarder's refusal.
type watchedBroker struct {
	*net.TCPConn
	refusals *atomic.Int32
}

func (watchedBroker) Responded() {}

func (w watchedBroker) ClosedAtOnce(err error) error {
	w.refusals.Add(1)
	return err
}

// A broker that closes a connection after connections.max.idle.ms is healthy. A forwarder that closes it at once is not.
func TestBrokerClosesASilentSession(t *testing.T) {
	for after, want := range map[time.Duration]int32{0: 1, brokerIdleTimeout: 0} {
		closing := make(chan struct{})
		b := newBroker(t, func(*net.TCPConn) { <-closing })
		var refusals atomic.Int32
		s := newServerWithoutTicks(t, func(ctx context.Context) (net.Conn, error) {
			c, err := b.dial(ctx)
			if err != nil {
				return nil, err
			}
			return watchedBroker{c.(*net.TCPConn), &refusals}, nil
		}, rewrite.Rules{})
		c := connect(t, s)
		awaitOpen(t, s, 1)
		tickAfter(t, s, after)
		close(closing)

		err := ending(t, c)
		if got := refusals.Load(); got != want || errors.Is(err, syscall.ECONNRESET) != (want == 1) {
			t.Errorf("a close after %v: %d refusals, want %d; the client saw %v", after, got, want, err)
		}
	}
}

// A client that begins its handshake after a reload gets the new certificate and the new broker.
func TestSilentClientFollowsAReload(t *testing.T) {
	before, _ := testCert(t)
	after, pool := testCert(t)
	b := newEcho(t)
	s := newServer(t, refuse, rewrite.Rules{}, tlsFor(before))
	c := connect(t, s)
	waiting(t, s, 1)

	e := endpointAt(s.Addr(0).String(), "another", b.dial)
	e.TLS = func() *tls.Config { return &tls.Config{Certificates: []tls.Certificate{after}} }
	if err := s.Reconfigure(Options{Endpoints: []Endpoint{e}}); err != nil {
		t.Fatal(err)
	}
	served(t, tlsClient(c, pool))
}

// If old silent connections of many addresses take all places, a client that opens several at once keeps them.
func TestNewPendingConnectionsGoLast(t *testing.T) {
	const places = 64
	p := pendingOf(places, 1)
	enter := func(host byte, since time.Time) *arrival {
		a := &arrival{peer: net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, host}), 1))}
		p.tryEnter(a, func(error) {})
		p.waits(a, since, 0)
		return a
	}
	oldest := enter(1, time.Now().Add(-time.Hour))
	for host := range byte(places / 2) {
		enter(2+host, time.Now().Add(-time.Minute))
	}

	justNow := time.Now().Add(time.Hour) // It stays new, however slow the test is.
	for range places/floodPart - 1 {
		enter(200, justNow)
	}
	if got := p.victims()[0]; got != oldest {
		t.Errorf("%v is displaced first, want the oldest connection", got.peer)
	}
	flood := enter(200, justNow)
	if got := p.victims()[0]; got.peer.String() != flood.peer.String() {
		t.Errorf("%v is displaced first, want a connection of the flood", got.peer)
	}
}
