// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"tiergate/rewrite"
)

// record is a Produce request with acks=0.
func record(id int32, size int) []byte {
	return produce(9, id, 0, nil, nil, bytes.Repeat([]byte{byte(id)}, size))
}

// flush runs the loop until it has nothing to do, and returns what the peer of s has read meanwhile.
func (f *fakeSystem) flush(s *fakeSocket) (got []byte) {
	for f.round() || len(s.out) > 0 {
		got = append(got, s.read(len(s.out))...)
	}
	return got
}

// A client cannot know that a request with acks=0 was dropped. So those that it sends until it
// notices the end reach the broker. It repeats other requests, and nothing overtakes these.
func TestAcksZeroOutlastsTheEnd(t *testing.T) {
	other, large := request(30, 1, 9), record(3, 300_000)
	for _, c := range []struct {
		name string
		// before is sent before the session has to end, during before the broker's last response, and
		// after behind the end that the client gets.
		before, response, during, after, want []byte
	}{
		{name: "never a response", before: record(1, 10), after: slices.Concat(record(2, 10), large, record(4, 10))},
		{name: "the first record", before: request(30, 1, 1), response: response(1), after: record(2, 10)},
		{name: "a response is due", before: request(30, 1, 1), response: response(1), during: record(2, 10), after: record(3, 10)},
		{name: "in the middle of a record", before: large[:100_000], after: slices.Concat(large[100_000:], large)},
		{name: "in the middle of a head", before: slices.Concat(record(1, 10), large[:14]), after: large[14:]},
		{name: "in front of another request", before: record(1, 10), after: slices.Concat(large, other, large), want: slices.Concat(record(1, 10), large)},
		{name: "in front of acks=1", before: record(1, 10), after: slices.Concat(large, produce(9, 8, 1, nil, nil, nil)), want: slices.Concat(record(1, 10), large)},
		{name: "in front of half a head", before: record(1, 10), after: slices.Concat(large, other[:9]), want: slices.Concat(record(1, 10), large)},
		{name: "in front of bad bytes", before: record(1, 10), after: slices.Concat(large, sized(1)), want: slices.Concat(record(1, 10), large)},
	} {
		for how, leave := range map[string]func(*fakeSystem, *Server){
			"drain": func(_ *fakeSystem, s *Server) { s.loops[0].drain() },
			"handover": func(f *fakeSystem, s *Server) {
				s.endpoints[0].route.end(f.now.Add(time.Minute))
				s.settle()
			},
		} {
			t.Run(c.name+"/"+how, func(t *testing.T) {
				f, s, client, broker := oneSession(t, 50_000)
				if how == "handover" && c.during != nil { // it ends only sessions that the broker has accepted
					f.trickle(client, request(30, 1, 0))
					f.trickle(broker, response(0))
					f.flush(broker)
					f.flush(client)
				}
				client.arrive(c.before)
				got := f.flush(broker)
				leave(f, s)
				client.arrive(c.during)
				got = append(got, f.flush(broker)...)
				broker.arrive(c.response)
				if responses := f.flush(client); !bytes.Equal(responses, c.response) || !client.shut {
					t.Errorf("the client got %x, want %x; the end: %v", responses, c.response, client.shut)
				}
				client.arrive(c.after)
				client.end()
				f.round()
				s.loops[0].tick(f.now.Add(closingTimeout)) // the broker may be slow
				got = append(got, f.flush(broker)...)
				want := c.want
				if want == nil {
					want = slices.Concat(c.before, c.during, c.after)
				}
				if !bytes.Equal(got, want) || !broker.shut {
					t.Errorf("the broker got %d bytes, want %d; the end: %v", len(got), len(want), broker.shut)
				}
				broker.end()
				f.flush(broker)
				if n := len(s.loops[0].sessions); n != 0 || s.account.total.Load() != 0 || f.misuse != "" {
					t.Errorf("%d sessions and %d bytes are left; %s", n, s.account.total.Load(), f.misuse)
				}
			})
		}
	}
}

// A producer that never reads does not notice the end, and must not keep a drain from finishing.
func TestAcksZeroDoesNotDelayADrain(t *testing.T) {
	f, s, client, broker := oneSession(t, 1<<20)
	f.trickle(client, record(1, 10))
	s.loops[0].drain()
	f.trickle(client, record(2, 10))
	f.flush(broker)
	s.loops[0].tick(f.now.Add(closingTimeout))
	if !client.gone || !broker.gone {
		t.Error("the session is still open")
	}
}

// On real sockets: a producer writes without a pause until it reads the end.
func TestHandOverLosesNoRecord(t *testing.T) {
	received := make(chan int64, 1)
	b := newBroker(t, func(c *net.TCPConn) {
		n, _ := io.Copy(io.Discard, c)
		received <- n
	})
	s := newServerWithoutTicks(t, b.dial, rewrite.Rules{})
	c := connect(t, s)
	ended, handed := make(chan error, 1), make(chan error, 1)
	go func() {
		_, err := io.Copy(io.Discard, c)
		ended <- err
	}()
	var sent int64
	for i := int32(0); len(ended) == 0; i++ {
		if i == 100 {
			go func() { handed <- s.HandOver(t.Context()) }()
		}
		frame := record(i, 1+int(i%7)*20_000)
		mustWrite(t, c, frame)
		sent += int64(len(frame))
	}
	c.Close()
	if got, err := <-received, <-ended; got != sent || err != nil {
		t.Errorf("the broker got %d of %d bytes, and the client saw %v", got, sent, err)
	}
	if err := <-handed; err != nil {
		t.Error(err)
	}
}

// Other clients repeat what a broken connection has lost, and TLS 1.2 has no key updates.
func TestAcksZeroLeavesBeforeTheKeyLimit(t *testing.T) {
	cert, pool := testCert(t)
	for name, c := range map[string]struct {
		version uint16
		first   []byte
		sent    uint64
		leaves  bool
	}{
		"acks=0":          {tls.VersionTLS13, record(1, 10), maxKeyBytes, true},
		"below the limit": {tls.VersionTLS13, record(1, 10), maxKeyBytes - 1, false},
		"TLS 1.2":         {tls.VersionTLS12, record(1, 10), maxKeyBytes, false},
		"acks=1":          {tls.VersionTLS13, produce(9, 1, 1, nil, nil, nil), maxKeyBytes, false},
	} {
		t.Run(name, func(t *testing.T) {
			received := make(chan int64, 1)
			b := newBroker(t, func(c *net.TCPConn) {
				n, _ := io.Copy(io.Discard, tls.Server(c, &tls.Config{Certificates: []tls.Certificate{cert}}))
				received <- n
			})
			s := newServerWithoutTicks(t, b.dial, rewrite.Rules{}, func(o *Options) {
				o.Endpoints[0].BrokerTLS = func(string) *tls.Config {
					return &tls.Config{RootCAs: pool, ServerName: "127.0.0.1", MaxVersion: c.version}
				}
			})
			client := connect(t, s)
			mustWrite(t, client, c.first)
			awaitSession(t, s, "the first request has passed", func(se *session) bool { return se.requests.begun })
			onLoop(t, s.loops[0], func() { only(s.loops[0]).requests.input.bytes = c.sent })
			tickAfter(t, s, time.Second)
			var leaves bool
			onLoop(t, s.loops[0], func() { leaves = only(s.loops[0]).leaving() })
			if leaves != c.leaves {
				t.Fatalf("the session is leaving: %v", leaves)
			}
			if !leaves {
				return
			}

			if n, err := io.Copy(io.Discard, client); n != 0 || err != nil {
				t.Fatalf("the client got %d bytes and %v, want an ordinary close", n, err)
			}
			late := record(2, 300_000)
			mustWrite(t, client, late)
			client.Close()
			awaitSession(t, s, "the client has closed", func(se *session) bool { return se.requests.done })
			tickAfter(t, s, closingTimeout+handshakeGrace)
			if got, want := <-received, int64(len(c.first)+len(late)); got != want {
				t.Errorf("the broker got %d bytes, want %d", got, want)
			}
		})
	}
}
