// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"tiergate/codec"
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
		if sent == 0 {
			waiting(t, s, 1)
		} else {
			awaitSession(t, s, "it has come", func(se *session) bool { return se.state == stateOpen && len(se.requests.carry) == sent })
		}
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

// stick returns a connection that is served, and has then stopped within the head of a request.
func stick(t *testing.T, s *Server, from string) net.Conn {
	t.Helper()
	c := dialFrom(t, s, from)
	served(t, c)
	mustWrite(t, c, request(30, 1, 1)[:3])
	awaitOnLoop(t, s, "the bytes have come", func(l *loop) bool {
		for se := range l.sessions {
			if se.peer.String() == c.LocalAddr().String() {
				return len(se.requests.carry) == 3
			}
		}
		return false
	})
	return c
}

func TestSessionThatHasWokenIsNotDisplaced(t *testing.T) {
	s := newServerWithoutTicks(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) { o.MaxSessions = 1 })
	c := stick(t, s, "127.0.0.1")
	tickAfter(t, s, 0)
	tickAfter(t, s, time.Minute)
	mustWrite(t, c, request(30, 1, 1)[3:])
	wantEcho(t, c, 1)
	tickAfter(t, s, time.Minute)
	refused(t, s, "127.0.0.1", refusalSessions)
	served(t, c)
}

// A stuck session makes no room for an address that has more sessions than its own.
func TestStuckSessionOfASmallerAddressStays(t *testing.T) {
	s := newServerWithoutTicks(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) { o.MaxSessions = 3 })
	stuck := stick(t, s, "127.0.0.2")
	served(t, connect(t, s))
	served(t, connect(t, s))
	tickAfter(t, s, 0)
	tickAfter(t, s, time.Minute)
	refused(t, s, "127.0.0.1", refusalSessions)

	served(t, dialFrom(t, s, "127.0.0.3"))
	_ = ending(t, stuck)
}

// A drain does not wait for a client that has stopped in a request, but it does wait for one that has only paused.
func TestDrainEndsStuckSessions(t *testing.T) {
	for name, frame := range map[string][]byte{
		"collected": request(codec.KeyListOffsets, 11, 1, make([]byte, 100)...),
		"streamed":  request(30, 1, 1, make([]byte, 100)...),
	} {
		t.Run(name, func(t *testing.T) {
			s := newServerWithoutTicks(t, newEcho(t).dial, rewrite.Rules{})
			pauseAt := func(now time.Duration, sessions int) net.Conn {
				c := connect(t, s)
				served(t, c)
				tickAfter(t, s, now)
				mustWrite(t, c, frame[:50])
				awaitOnLoop(t, s, "the bytes have come", func(l *loop) bool {
					begun := 0
					for se := range l.sessions {
						begun += int(min(1, se.requests.frame.left))
					}
					return begun == sessions
				})
				tickAfter(t, s, now)
				return c
			}
			stuck, paused := pauseAt(0, 1), pauseAt(70*time.Second, 2)

			drained := make(chan error, 1)
			go func() { drained <- s.Drain(t.Context()) }()
			_ = ending(t, stuck)
			awaitSessions(t, s, 1)
			tickAfter(t, s, 71*time.Second+stuckFor)
			_ = ending(t, paused)
			if err := <-drained; err != nil {
				t.Error(err)
			}
		})
	}
}

func TestStuckSessionIsDisplaced(t *testing.T) {
	s := newServerWithoutTicks(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) { o.MaxSessions = 1 })
	stuck := stick(t, s, "127.0.0.1")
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

// A broker that closes a connection after connections.max.idle.ms is healthy, and so is HAProxy with its usual 50 s.
// A forwarder that closes it at once is not.
func TestBrokerClosesASilentSession(t *testing.T) {
	for after, want := range map[time.Duration]int32{0: 1, 50 * time.Second: 0, brokerIdleTimeout: 0} {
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
		c := begin(t, connect(t, s))
		awaitOpen(t, s, 1)
		tickAfter(t, s, after)
		close(closing)

		err := ending(t, c)
		if got := refusals.Load(); got != want || errors.Is(err, syscall.ECONNRESET) != (want == 1) {
			t.Errorf("a close after %v: %d refusals, want %d; the client saw %v", after, got, want, err)
		}
	}
}
