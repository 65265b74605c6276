// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/rewrite"
)

// Each test here is the harmless situation that looks most like the fault behind a timeout or a limit.
// loadtest/clientrecovery/doc.go lists all of them.

// twin is one session with simulated sockets and a simulated clock.
type twin struct {
	t              *testing.T
	system         *fakeSystem
	server         *Server
	client, broker *fakeSocket
}

const twinIdleTimeout = 15 * time.Minute

func newTwin(t *testing.T, change ...func(*Options)) *twin {
	w := &twin{t: t}
	change = append(change, func(o *Options) { o.IdleTimeout = twinIdleTimeout })
	w.system, w.server, w.client, w.broker = oneSession(t, 1<<20, change...)
	w.wait(0)
	return w
}

// wait lets the proxy work and time pass. The session must stay open.
func (w *twin) wait(d time.Duration) {
	w.t.Helper()
	for busy := true; busy; {
		busy = w.system.round()
	}
	tickOn(w.system, w.server, d)

	if s := only(w.server.loops[0]); s == nil || s.state != stateOpen {
		w.t.Fatalf("the session has ended after a wait of %v", d)
	}
}

// pass checks that a frame gets from one peer to the other.
func (w *twin) pass(from, to *fakeSocket, frame []byte) {
	w.t.Helper()
	from.arrive(frame)
	w.wait(0)
	compare(w.t, "the frame", to.read(1<<20), frame)
}

// requestPendingUpload sends a request for -6. It returns the broker for the lookups, and the right response.
func (w *twin) requestPendingUpload(id int32) (*oldBroker, []byte) {
	old := &oldBroker{max: 10, logs: map[string][]*tierlog.Log{"u": {tierlog.Vectors()[3].Log()}}}
	req := old.offsetsRequest(11, -6)
	w.client.arrive(frameOfRequest(req, id))
	w.wait(0)
	return old, old.native(req, id)
}

// serveLookups responds to each lookup after a delay, and returns their number.
func (w *twin) serveLookups(old *oldBroker, delay time.Duration) (count int) {
	w.t.Helper()
	for ; len(w.broker.out) > 0; count++ {
		resp, _ := old.respond(w.broker.read(codec.SizeLen + int(codec.Size(w.broker.out))))
		w.wait(delay)
		w.broker.arrive(resp)
		w.wait(0)
	}
	return count
}

// A pool opens a connection long before it needs it, and the broker is slow too.
func TestLateFirstRequestIsServed(t *testing.T) {
	w := newTwin(t)
	almost := w.server.opts.Load().FirstRequestTimeout - time.Second

	w.wait(almost)
	w.pass(w.client, w.broker, request(30, 1, 1))
	w.wait(almost)
	w.pass(w.broker, w.client, response(1))
}

// The broker never sends a byte to a producer with acks=0.
func TestRareProducerWithoutAcksIsNotIdle(t *testing.T) {
	w := newTwin(t)
	for id := range int32(3) {
		w.pass(w.client, w.broker, produce(9, id, 0, text(3), nil, make([]byte, 100)))
		w.wait(twinIdleTimeout - time.Second)
	}
}

// A JoinGroup can take longer than idle_timeout. The idle time begins with its response.
func TestLongRequestIsNotIdle(t *testing.T) {
	w := newTwin(t)
	w.pass(w.client, w.broker, request(30, 1, 1))
	w.wait(2 * twinIdleTimeout)
	w.pass(w.broker, w.client, response(1))

	w.wait(twinIdleTimeout - time.Second)
	w.pass(w.client, w.broker, request(30, 1, 2))
}

// A broker enforces a quota by not reading, which stops the producer in the middle of a frame.
func TestThrottledProducerKeepsItsSession(t *testing.T) {
	w := newTwin(t, impatient)
	frame := produce(9, 1, 0, text(3), nil, make([]byte, 4<<20))
	w.client.arrive(frame)

	var got []byte
	for range 8 {
		w.wait(2 * w.server.opts.Load().ProgressTimeout)
		got = append(got, w.broker.read(1<<20)...)
	}
	compare(t, "the request", got, frame)
}

// lookup_timeout limits the silence before each response, and not the time of all lookups together.
func TestSlowLookupsAreNotSilence(t *testing.T) {
	w := newTwin(t)
	old, want := w.requestPendingUpload(1)

	if count := w.serveLookups(old, w.server.opts.Load().LookupTimeout-time.Second); count < 2 {
		t.Fatalf("%d lookups do not outlast the timeout", count)
	}
	compare(t, "the response", w.client.read(1<<20), want)
}

// The broker responds in order, so a lookup waits as long as the client's earlier request takes.
func TestLookupBehindALongRequest(t *testing.T) {
	w := newTwin(t)
	w.pass(w.client, w.broker, request(30, 1, 1))
	old, want := w.requestPendingUpload(2)

	w.wait(10 * w.server.opts.Load().LookupTimeout)
	w.pass(w.broker, w.client, response(1))
	w.serveLookups(old, time.Second)
	compare(t, "the response", w.client.read(1<<20), want)
}

// While tiergate dials, it does not read the client. That is not the client's silence.
func TestSlowDialIsNotTheClientsFault(t *testing.T) {
	b := newEcho(t)
	connected := make(chan struct{})
	dial := func(ctx context.Context) (net.Conn, error) {
		select {
		case <-connected:
		case <-ctx.Done():
		}
		return b.dial(ctx)
	}
	s := newServerWithoutTicks(t, dial, rewrite.Rules{}, func(o *Options) { o.DialTimeout = time.Hour })
	c := connect(t, s)
	mustWrite(t, c, request(30, 1, 1))
	awaitSessions(t, s, 1)

	tickAfter(t, s, 2*s.opts.Load().FirstRequestTimeout)
	close(connected)
	compare(t, "the response", mustRead(t, c), response(1, 0, 1, 'c'))
}

// Behind NAT, one address has nearly all sessions. None of them ends while another address takes the last place.
func TestUnevenSharesWithinTheLimit(t *testing.T) {
	s := newServer(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) {
		o.MaxSessions = 4
		o.MaxSessionsPerClient = 3
	})
	var clients []net.Conn
	for _, ip := range []string{"127.0.0.1", "127.0.0.1", "127.0.0.1", "127.0.0.2"} {
		c := dialFrom(t, s, ip)
		served(t, c)
		clients = append(clients, c)
	}

	for _, c := range clients {
		served(t, c)
	}
}

// Waiting out a short throttle is cheaper for a follower than a new connection.
func TestBrieflyThrottledFollowerKeepsItsSession(t *testing.T) {
	l, b := newLeader(t, 10, 100)
	l.fetched = func(c *net.TCPConn, frame []byte) {
		throttled := &kmsg.FetchResponse{Version: codec.FetchGuard, ThrottleMillis: 500}
		_, _ = c.Write(responseFrame(codec.ResponseCorrelationID(frame), throttled))
	}
	c := connect(t, newServer(t, b.dial, rewrite.Rules{}))

	for range 2 {
		mustWrite(t, c, l.requestOf(2, 10, -6))
		if got := startIn(t, mustRead(t, c)); got != "100" {
			t.Errorf("the follower starts at %s, want the leader's local start 100", got)
		}
	}
}
