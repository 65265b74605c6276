// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"tiergate/codec"
	"tiergate/rewrite"
)

// A drain waits for the bytes in the kernel's send queue. If the socket were closed, the client's next
// request would make the kernel drop them.
func TestDrainWaitsForTheSendQueue(t *testing.T) {
	s := newServerWithoutTicks(t, newBroker(t, bodyOf(200_000)).dial, rewrite.Rules{}, func(o *Options) { o.LingerTimeout = time.Hour })
	c := begin(t, connect(t, s))
	_ = c.SetReadBuffer(64 << 10)
	awaitSession(t, s, "the send buffer takes the response", func(se *session) bool {
		return unix.SetsockoptInt(se.client.State().Descriptor, unix.SOL_SOCKET, unix.SO_SNDBUF, 1<<20) == nil
	})
	mustWrite(t, c, request(30, 1, 1))
	awaitSession(t, s, "the kernel has the response", func(se *session) bool { return se.seen.served && se.idle() })
	drained := draining(s, context.Background())
	awaitSession(t, s, "the session is closing", func(se *session) bool { return se.state == stateClosing })
	tickAfter(t, s, closingTimeout)
	mustWrite(t, c, request(30, 1, 2))
	if n, err := io.Copy(io.Discard, c); n != 200_008 || err != nil {
		t.Errorf("the client got %d of 200008 bytes, and %v", n, err)
	}
	c.Close()
	if err := <-drained; err != nil {
		t.Fatal(err)
	}
}

// A closing session stays until its client has the last response, or reads nothing for LingerTimeout.
func TestClosingWaitsForASlowReader(t *testing.T) {
	for _, after := range []string{"read", "timeout"} {
		f, s, client, broker := oneSession(t, 1<<20)
		l := s.loops[0]
		f.trickle(client, request(1, 11, 1))
		f.trickle(broker, response(1))
		broker.cut()
		f.round()
		l.tick(f.now.Add(closingTimeout))
		if client.gone {
			t.Fatal("the socket was closed with bytes in its send queue")
		}
		if after == "read" {
			client.read(1 << 20)
			l.tick(f.now.Add(closingTimeout + time.Second))
		} else {
			l.tick(f.now.Add(closingTimeout + s.opts.Load().LingerTimeout))
		}
		if !client.gone {
			t.Errorf("the socket is still open after the %s", after)
		}
	}
}

// A client that reads steadily from the kernel's send queue may take longer than LingerTimeout.
func TestSendQueueCountsAsProgress(t *testing.T) {
	for name, leave := range map[string]func(*fakeSocket){"closed": (*fakeSocket).end, "reset": (*fakeSocket).cut} {
		f, s, client, broker := oneSession(t, 1<<20)
		f.trickle(client, request(1, 11, 1))
		f.trickle(broker, response(1, make([]byte, 10_000)...))
		leave(broker)
		f.round()
		for range 9 {
			client.read(1000)
			tickOn(f, s, s.opts.Load().LingerTimeout/2)
		}
		if client.gone {
			t.Errorf("the client's socket was closed after the broker had %s", name)
		}
	}
}

// A drain does not wait for an idle client whose host is down, and which never acknowledges close_notify.
func TestDrainWithAVanishedTLSClient(t *testing.T) {
	cert, pool := testCert(t)
	s := newServerWithoutTicks(t, newEcho(t).dial, rewrite.Rules{}, tlsFor(cert))
	raw := connect(t, s)
	served(t, tls.Client(raw, &tls.Config{RootCAs: pool, ServerName: "127.0.0.1"}))
	awaitSession(t, s, "all is acknowledged", func(se *session) bool { return !se.client.Delivering() && !se.broker.Delivering() })
	// The client's kernel now drops every packet silently, because none has so high a TTL (RFC 5082).
	onSocket(t, raw, func(fd int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MINTTL, 255) })
	drained := draining(s, t.Context())
	awaitSession(t, s, "the session is closing", func(se *session) bool { return se.state == stateClosing })
	awaitSession(t, s, "close_notify is sent again", func(se *session) bool {
		info, err := unix.GetsockoptTCPInfo(se.client.State().Descriptor, unix.IPPROTO_TCP, unix.TCP_INFO)
		return err == nil && info.Retransmits > 0
	})
	tickAfter(t, s, closingTimeout)
	awaitSessions(t, s, 0)
	if err := <-drained; err != nil {
		t.Fatal(err)
	}
}

// onSocket calls f with the descriptor of c.
func onSocket(t *testing.T, c *net.TCPConn, f func(fd int) error) {
	t.Helper()
	raw, err := c.SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) { err = f(int(fd)) })
	}
	if err != nil {
		t.Fatal(err)
	}
}

// A broker that refuses a login may respond before it closes. The client keeps no memory by that.
func TestNothingIsCollectedForAClosedBroker(t *testing.T) {
	f, s, client, broker := oneSession(t, 1<<20)
	f.trickle(client, request(1, 11, 1))
	f.trickle(broker, response(1))
	large := request(2, 11, 2, make([]byte, 1<<20)...)
	f.trickle(client, large[:200_000])
	if s.account.total.Load() < 200_000 {
		t.Fatal("the request is not collected")
	}
	broker.end()
	f.trickle(client, large[200_000:400_000])
	if got := s.account.total.Load(); got != 0 {
		t.Errorf("%d bytes are buffered", got)
	}
}

// A client knows how a SASL challenge begins, and can use that as a correlation id.
func TestChallengeIsNotMistakenForAResponse(t *testing.T) {
	for mechanism, text := range map[string]string{"SCRAM-SHA-512": "r=abcd,s=1,i=4096", "OAUTHBEARER": `{"status":"invalid_token"}`} {
		f, s, client, broker := oneSession(t, 1<<20)
		f.trickle(client, handshakeV0(1, mechanism))
		f.trickle(broker, response(1, 0, 0, 0, 0, 0, 0))
		challenge := frameOf([]byte(text)...)
		f.trickle(client, slices.Concat(frameOf([]byte("n,,n=u,r=abc")...), request(1, 11, codec.ResponseCorrelationID(challenge))))
		f.trickle(broker, challenge)
		if only(s.loops[0]).seen.authenticated {
			t.Errorf("%s: the client counts as authenticated", mechanism)
		}
	}
}

func TestMalformedListOffsetsAsFirstRequest(t *testing.T) {
	f, _, client, _ := oneSession(t, 1<<20)
	f.trickle(client, frameOf(0, 2, 0, 11, 0, 0, 0, 1, 0, 5)) // the client id is missing
	if !client.over() {
		t.Error("the session is still open")
	}
}

// Only a complete request keeps a silent session open: the broker cannot respond to half of one.
func TestHalfARequestIsIdle(t *testing.T) {
	body := make([]byte, 1000)
	half, halfAcksZero := request(1, 11, 2, body...)[:500], produce(8, 2, 0, nil, nil, body)[:500]
	for _, tt := range []struct {
		name   string
		sent   []byte
		closed bool
	}{
		{"half", half, true},
		{"half with acks 0", halfAcksZero, true},
		{"whole and half", slices.Concat(request(1, 11, 1), half), false},
		{"whole and half with acks 0", slices.Concat(request(1, 11, 1), halfAcksZero), false},
	} {
		f, s, client, _ := oneSession(t, 1<<20, func(o *Options) { o.IdleTimeout = time.Hour })
		f.trickle(client, tt.sent)
		s.loops[0].tick(f.now.Add(time.Hour))
		if client.over() != tt.closed {
			t.Errorf("%s: closed is %v, want %v", tt.name, client.over(), tt.closed)
		}
	}
}

// splice never gets past an urgent byte, so the session would hang.
func TestUrgentDataClosesTheSession(t *testing.T) {
	j := &journal{}
	s := newServerWithoutTicks(t, newBroker(t, silence).dial, rewrite.Rules{}, loggingTo(j))
	c := connect(t, s)
	mustWrite(t, c, request(1, 11, 1, make([]byte, 2*spliceMin)...)[:100])
	awaitSession(t, s, "the frame has begun", func(se *session) bool { return se.requests.frame.left > 0 })
	onSocket(t, c, func(fd int) error { return unix.Send(fd, []byte("!"), unix.MSG_OOB) })
	j.awaitLine(t, "reason=malformed", "from the client: TCP urgent data")
	awaitSessions(t, s, 0)
}
