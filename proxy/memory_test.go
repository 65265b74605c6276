// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/proxy/reactor"
	"tiergate/rewrite"
	"tiergate/test/kit/stand"
)

// pendingRequest is a whole ListOffsets v11 request for -6 of the first n partitions of
// one topic.
func pendingRequest(id int32, n int) []byte {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 11, -1
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic = "topic"
	for i := range n {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = int32(i), -6
		topic.Partitions = append(topic.Partitions, p)
	}
	req.Topics = append(req.Topics, topic)
	return kmsg.NewRequestFormatter().AppendRequest(nil, req, id)
}

// versionsThenSilence is a broker of Kafka 4.1 that responds to ApiVersions and, as long as
// budget lasts, requests of other keys; then nothing.
func versionsThenSilence(responded int) func(*net.TCPConn) {
	return func(c *net.TCPConn) {
		for {
			frame, err := readFrame(c)
			if err != nil {
				return
			}
			id := codec.RequestCorrelationID(frame)
			switch {
			case codec.RequestKey(frame) == codec.KeyApiVersions:
				_, err = c.Write(responseFrame(id, versionsResponse(codec.RequestVersion(frame), 10)))
			case responded > 0:
				responded--
				_, err = c.Write(response(id, 'o', 'k'))
			}
			if err != nil {
				return
			}
		}
	}
}

// greet opens a connection that has had a response to ApiVersions and to one other request.
func greet(t *testing.T, s *Server) *net.TCPConn {
	t.Helper()
	c := connect(t, s)
	mustWrite(t, c, request(codec.KeyApiVersions, 3, 1, 0, 1, 1, 0))
	mustRead(t, c)
	mustWrite(t, c, request(30, 1, 2))
	mustRead(t, c)
	return c
}

// A request that must be collected is bounded by max_unauthenticated_bytes until the
// broker has responded to a request of the client that SASL guards, and by max_held_bytes then.
func TestLargeRequestBeforeAuthentication(t *testing.T) {
	j := &journal{}
	s := newServer(t, newBroker(t, versionsThenSilence(1)).dial, rewrite.Rules{}, loggingTo(j),
		func(o *Options) { o.MaxUnauthenticatedBytes = 1000 })
	big := append(sized(1001-codec.SizeLen), request(2, 11, 3)[codec.SizeLen:]...)
	early := connect(t, s)
	mustWrite(t, early, request(codec.KeyApiVersions, 3, 1, 0, 1, 1, 0))
	mustRead(t, early)
	mustWrite(t, early, big)
	_ = ending(t, early)
	oneLine(t, j, "session closed: a frame that must be changed is larger than max_held_bytes",
		"1001 bytes from a client that is not authenticated yet; max_unauthenticated_bytes is 1000")
	late := greet(t, s)
	mustWrite(t, late, big)
	awaitSession(t, s, "the frame is being collected", func(se *session) bool { return se.requests.frame.left > 0 && se.requests.frame.part == partHold })
}

// Clients that announce large frames and stop a few bytes before their end cannot keep
// others from being served: small frames need no room, and what the large ones take is
// bounded, first by waiting and then by closing the largest.
func TestHalfSentFramesStopNobody(t *testing.T) {
	stand.Tier(t, stand.CI)
	const frame, limit = 256 << 10, 4 << 20
	j := &journal{}
	s := newServer(t, newBroker(t, versionsThenSilence(1000)).dial, rewrite.Rules{}, loggingTo(j),
		func(o *Options) { o.MaxBufferedBytes = limit })
	piece := make([]byte, frame-100)
	copy(piece, append(sized(frame), request(2, 11, 3)[codec.SizeLen:]...))
	// The first read of a frame never waits. One that came after the others had filled the account would exceed the limit
	// until sessions are closed, so all frames begin first.
	var clients []*net.TCPConn
	for range 8 { // of which each takes frame*requestCost: twice the limit together
		clients = append(clients, greet(t, s))
	}
	for _, c := range clients {
		mustWrite(t, c, piece[:reactor.ReadSize])
	}
	await(t, "the first reads", func() bool { return s.account.total.Load() >= int64(len(clients))*reactor.ReadSize*requestCost })
	for _, c := range clients {
		go func() { _, _ = c.Write(piece[reactor.ReadSize:]) }()
	}
	await(t, "frames wait for room", func() bool { return s.account.waiting.Load() > 0 })
	for range 20 {
		if total := s.account.total.Load(); total > limit {
			t.Fatalf("%d bytes are kept, %d are the limit", total, limit)
		}
		small := greet(t, s)
		mustWrite(t, small, request(codec.KeyApiVersions, 3, 4, 0, 1, 1, 0))
		compare(t, "a small response", mustRead(t, small), responseFrame(4, versionsResponse(3, 11)))
		small.Close()
	}
	line := j.awaitLine(t, "session closed: max_buffered_bytes is reached", "reason=buffer_full")
	t.Log(line)
	await(t, "nothing waits for room any more", func() bool { return s.account.waiting.Load() == 0 })
	if total := s.account.total.Load(); total > limit {
		t.Fatalf("%d bytes are kept, %d are the limit", total, limit)
	}
}

// A frame that waits for room goes on when another session gives its own back, and nothing
// of it is lost.
func TestFrameWaitsForRoom(t *testing.T) {
	resp := versionsResponse(3, 10).(*kmsg.ApiVersionsResponse)
	for range 20_000 {
		resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: 9999, MaxVersion: 1})
	}
	frame := responseFrame(1, resp)
	p := &pieces{resp: frame, cut: len(frame) - 1, second: make(chan struct{}, 2)}
	s := newServerWithoutTicks(t, newBroker(t, p.serve).dial, rewrite.Rules{},
		func(o *Options) { o.MaxBufferedBytes = int64(len(frame)) * 4 })
	first := connect(t, s)
	mustWrite(t, first, request(codec.KeyApiVersions, 3, 1, 0, 1, 1, 0))
	awaitSession(t, s, "a frame is being collected", func(se *session) bool { return len(se.responses.frame.partial) == p.cut })
	second := connect(t, s)
	mustWrite(t, second, request(codec.KeyApiVersions, 3, 1, 0, 1, 1, 0))
	await(t, "the second waits", func() bool { return s.account.waiting.Load() == 1 })
	p.second <- struct{}{}
	p.second <- struct{}{}
	resp.ApiKeys[2].MaxVersion = 11
	want := responseFrame(1, resp)
	compare(t, "the first's response", mustRead(t, first), want)
	compare(t, "the second's response", mustRead(t, second), want)
	await(t, "nothing is kept", func() bool { return s.account.total.Load() == 0 && s.account.waiting.Load() == 0 })
}

// A frame that fits one read is collected while others leave no room: it needs none.
func TestSmallFrameNeedsNoRoom(t *testing.T) {
	s := newServerWithoutTicks(t, newBroker(t, versionsThenSilence(0)).dial, rewrite.Rules{})
	c := connect(t, s)
	mustWrite(t, c, request(codec.KeyApiVersions, 3, 1, 0, 1, 1, 0))
	mustRead(t, c)
	others := s.account.limit.Load() * 15 / 16
	s.account.total.Add(others)
	defer s.account.total.Add(-others)
	small := pendingRequest(2, 1)
	mustWrite(t, c, small[:20])
	awaitSession(t, s, "half of it has come", func(se *session) bool { return len(se.requests.frame.partial)+len(se.requests.carry) == 20 })
	mustWrite(t, c, small[20:])
	awaitSession(t, s, "the lookups are under way", func(se *session) bool { return se.lookup != nil && se.exchanges.len() == 4 })
}

// A response that waits for room while a request of its session is read off the loop counts once.
func TestWaitingIsCountedOnce(t *testing.T) {
	resp := versionsResponse(3, 10).(*kmsg.ApiVersionsResponse)
	for range 60_000 {
		resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: 9999, MaxVersion: 1})
	}
	large := responseFrame(3, resp)
	sent := make(chan []byte)
	s := newServerWithoutTicks(t, newBroker(t, func(c *net.TCPConn) {
		_, _ = readFrame(c)
		_, _ = c.Write(responseFrame(1, versionsResponse(3, 10)))
		_, _ = readFrame(c)
		_, _ = c.Write(response(2, 'o', 'k'))
		for p := range sent {
			_, _ = c.Write(p)
		}
		silence(c)
	}).dial, rewrite.Rules{})
	c := greet(t, s)
	mustWrite(t, c, request(codec.KeyApiVersions, 3, 3, 0, 1, 1, 0))
	sent <- large[:200_000]
	list := pendingRequest(5, 12_000)
	mustWrite(t, c, list[:len(list)-1])
	awaitSession(t, s, "both frames are being collected", func(se *session) bool {
		return len(se.responses.frame.partial) == 200_000 && len(se.requests.frame.partial) == len(list)-1
	})
	others := s.account.forFrames() - s.account.total.Load()
	s.account.total.Add(others)
	sent <- large[200_000:]
	close(sent)
	await(t, "the response waits for room", func() bool { return s.account.waiting.Load() == 1 })
	mustWrite(t, c, list[len(list)-1:])
	awaitSession(t, s, "the request was read", func(se *session) bool { return se.lookup != nil })
	if n := s.account.waiting.Load(); n > 1 {
		t.Errorf("one flow waits and counts as %d", n)
	}
	s.account.add(-others)
	await(t, "nothing waits", func() bool { return s.account.waiting.Load() == 0 && s.account.begun.Load() == 0 })
}

// What a -6 request takes until the broker responds counts, also once nothing of it waits to be
// sent.
func TestWaitingLookupIsCounted(t *testing.T) {
	const n, bytesPerPartition = 2000, 12 // see package pendingupload
	s := newServer(t, newBroker(t, versionsThenSilence(0)).dial, rewrite.Rules{})
	c := connect(t, s)
	mustWrite(t, c, request(codec.KeyApiVersions, 3, 1, 0, 1, 1, 0))
	mustRead(t, c)
	mustWrite(t, c, pendingRequest(2, n))
	awaitSession(t, s, "the lookups are sent", func(se *session) bool { return se.exchanges.len() == 4 && !se.broker.HasUnsent() })
	if got := s.account.total.Load(); got < n*bytesPerPartition || got > 2*n*bytesPerPartition {
		t.Errorf("%d bytes count for %d partitions, want about %d", got, n, n*bytesPerPartition)
	}
}

// Lookups at a silent broker are bounded together. Clients that lose their session for it are
// reset, so that they try again, and a small client is served.
func TestLookupsAreBounded(t *testing.T) {
	const limit, n = 4 << 20, 20_000
	s := newServer(t, newBroker(t, versionsThenSilence(0)).dial, rewrite.Rules{}, func(o *Options) { o.MaxBufferedBytes = limit })
	ends := make(chan error, 40)
	for range cap(ends) {
		c := connect(t, s)
		go func() {
			_, err := c.Write(pendingRequest(1, n))
			if err == nil {
				_, err = io.Copy(io.Discard, c)
			}
			ends <- err
		}()
	}
	for range 3 {
		if err := <-ends; !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
			t.Errorf("a client whose session was closed saw %v, want a reset", err)
		}
	}
	await(t, "tiergate_buffered_bytes to be below the limit, and above what a lookup takes", func() bool {
		got := testutil.ToFloat64(s.metrics.buffered)
		return got > n*12 && got <= limit
	})
	small := connect(t, s)
	mustWrite(t, small, request(codec.KeyApiVersions, 3, 1, 0, 1, 1, 0))
	mustRead(t, small)
}

// A client that leaves while its -6 waits for a silent broker leaves nothing after lookup_timeout.
func TestClientLeavesDuringLookup(t *testing.T) {
	s := newServerWithoutTicks(t, newBroker(t, versionsThenSilence(0)).dial, rewrite.Rules{})
	c := connect(t, s)
	mustWrite(t, c, pendingRequest(1, 1000))
	awaitSession(t, s, "the lookups are under way", func(se *session) bool { return se.lookup != nil && se.exchanges.len() >= 3 })
	reset(c)
	tickAfter(t, s, 0)
	tickAfter(t, s, time.Minute)
	awaitSessions(t, s, 0)
	await(t, "nothing is kept", func() bool { return s.account.total.Load() == 0 })
}

// A thousand requests that wait for their responses count, one does not.
func TestLongQueuesAreCounted(t *testing.T) {
	if got := reflect.TypeFor[exchange]().Size(); got != exchangeSize {
		t.Errorf("an exchange takes %d bytes, want %d", got, exchangeSize)
	}
	s := newServer(t, newBroker(t, silence).dial, rewrite.Rules{})
	c := connect(t, s)
	for _, n := range []int{1, 1000} {
		var out []byte
		for id := range n {
			out = append(out, request(30, 1, int32(id))...)
		}
		mustWrite(t, c, out)
		awaitSession(t, s, "the requests are under way", func(se *session) bool { return se.exchanges.len() >= n })
		if got, want := s.account.total.Load(), int64(n/1000*1024*exchangeSize); got != want {
			t.Errorf("%d bytes count for %d requests, want %d", got, n, want)
		}
	}
}

// bodyOf is a broker that responds to every request with a body of n bytes.
func bodyOf(n int) func(*net.TCPConn) {
	// All responses share their body, because a slow machine needs minutes to allocate one for each.
	body := make([]byte, n)
	return func(c *net.TCPConn) {
		for {
			frame, err := readFrame(c)
			if err != nil {
				return
			}
			head := response(codec.RequestCorrelationID(frame))
			binary.BigEndian.PutUint32(head, uint32(len(head)-codec.SizeLen+n))
			if _, err = (&net.Buffers{head, body}).WriteTo(c); err != nil {
				return
			}
		}
	}
}

// What many sessions keep that none of them collects, one read's worth each of a stream
// that is not taken, is bounded too: those in which nothing moves are closed.
func TestManySmallBacklogs(t *testing.T) {
	const limit, sleepers = 1 << 20, 60
	j := &journal{}
	var dialed atomic.Int32
	respond := bodyOf(8 << 20)
	b := newBroker(t, func(c *net.TCPConn) {
		dialed.Add(1)
		respond(c)
	})
	s := newServer(t, b.dial, rewrite.Rules{}, loggingTo(j), func(o *Options) { o.MaxBufferedBytes, o.MaxPipes = limit, -1 })
	for range sleepers {
		c := connect(t, s)
		_ = c.SetReadBuffer(4 << 10)
		mustWrite(t, c, request(30, 1, 1))
	}
	j.awaitLine(t, "session closed: max_buffered_bytes is reached", "reason=buffer_full")
	// A sleeper is active until its socket buffers are full, and until then it can displace a reader that pauses.
	awaitOnLoop(t, s, "each sleeper is closed or stands still, and what is kept is below the limit", func(l *loop) bool {
		for se := range l.sessions {
			if !se.client.HasUnsent() {
				return false
			}
		}
		return dialed.Load() == sleepers && s.account.total.Load() <= limit
	})
	c := connect(t, s)
	mustWrite(t, c, request(30, 1, 1))
	if got := mustRead(t, c); len(got) != 8<<20+8 {
		t.Fatalf("got %d bytes", len(got))
	}
}

// The order in which sessions are closed for their memory: magnitude, then who was active
// longest ago; and no more than needed.
func TestLargest(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2026, 1, 1, 0, minute, 0, 0, time.UTC) }
	all := []candidate{
		{bytes: 5000, active: at(1), event: 1},
		{bytes: 70_000, active: at(9), event: 9},
		{bytes: 9_000_000, active: at(9), event: 9},
		{bytes: 100_000, active: at(3), event: 4},
		{bytes: 8_500_000, active: at(2), event: 2},
		{bytes: 90_000, active: at(3), event: 3},
	}
	for _, c := range []struct {
		enough int64
		want   []int64
	}{
		{1, []int64{8_500_000}},
		{8_500_001, []int64{8_500_000, 9_000_000}},
		{17_500_001, []int64{8_500_000, 9_000_000, 5000}},
		{1 << 40, []int64{8_500_000, 9_000_000, 5000, 90_000, 100_000, 70_000}},
	} {
		var got []int64
		for _, h := range largest(append([]candidate(nil), all...), c.enough) {
			got = append(got, h.bytes)
		}
		if fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("largest(%d): %d, want %d", c.enough, got, c.want)
		}
	}
}

// progressCase is a session in which a peer keeps memory of the proxy occupied.
type progressCase struct {
	name   string
	begin  func(t *testing.T) (*Server, *net.TCPConn, *journal)
	reason string
	text   string
	// ending is what the client sees; nothing where it reads nothing.
	ending string
}

// impatient sets a progress_timeout of 30 s.
func impatient(o *Options) { o.ProgressTimeout = 30 * time.Second }

func progressCases() []progressCase {
	half := func(t *testing.T, dial Dial, first ...[]byte) (*Server, *net.TCPConn, *journal) {
		j := &journal{}
		s := newServerWithoutTicks(t, dial, rewrite.Rules{Addresses: proxied}, loggingTo(j), impatient)
		c := connect(t, s)
		mustWrite(t, c, first...)
		return s, c, j
	}
	return []progressCase{
		{"half of a request that is collected", func(t *testing.T) (*Server, *net.TCPConn, *journal) {
			s, c, j := half(t, newBroker(t, silence).dial, pendingRequest(1, 1000)[:5000])
			awaitSession(t, s, "it is being collected", func(se *session) bool { return len(se.requests.frame.partial) == 5000 })
			return s, c, j
		}, "no_progress", "the client sent less than 65536 bytes of an incomplete frame within 30s", "reset"},
		{"half of a head", func(t *testing.T) (*Server, *net.TCPConn, *journal) {
			s, c, j := half(t, newBroker(t, silence).dial, []byte{0, 0, 0})
			awaitSession(t, s, "it has come", func(se *session) bool { return len(se.requests.carry) == 3 })
			return s, c, j
		}, "no_progress", "the client sent less than 65536 bytes of an incomplete frame within 30s", "reset"},
		{"half of a response that is collected", func(t *testing.T) (*Server, *net.TCPConn, *journal) {
			s, c, j := half(t, newBroker(t, func(c *net.TCPConn) {
				_, _ = readFrame(c)
				_, _ = c.Write(metadataResponse(1, 3, "broker-3.internal", 29092)[:20])
				silence(c)
			}).dial, request(3, 1, 1))
			awaitSession(t, s, "it is being collected", func(se *session) bool { return len(se.responses.frame.partial)+len(se.responses.carry) == 20 })
			return s, c, j
		}, "no_progress", "the broker sent less than 65536 bytes of an incomplete frame within 30s", "end"},
		{"a collected response that is not read", func(t *testing.T) (*Server, *net.TCPConn, *journal) {
			resp := kmsg.NewPtrDescribeClusterResponse()
			for range 20_000 {
				resp.Brokers = append(resp.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: 1, Host: *text(500), Port: 1})
			}
			j := &journal{}
			s := newServerWithoutTicks(t, newBroker(t, scripted(map[int16][]byte{60: responseFrame(1, resp)})).dial,
				rewrite.Rules{Addresses: rewrite.PortRange{Host: *text(500), FirstPort: 9200, Count: 10}}, loggingTo(j), impatient)
			c := connect(t, s)
			_ = c.SetReadBuffer(4 << 10)
			mustWrite(t, c, request(60, 0, 1, 0, 0))
			awaitSession(t, s, "the response waits", func(se *session) bool { return se.client.Unsent() > bufferSize && !se.client.State().Writable })
			return s, c, j
		}, "no_progress", "bytes within 30s", ""},
		{"a lookup at a broker that is silent", func(t *testing.T) (*Server, *net.TCPConn, *journal) {
			j := &journal{}
			s := newServerWithoutTicks(t, newBroker(t, versionsThenSilence(0)).dial, rewrite.Rules{}, loggingTo(j))
			c := connect(t, s)
			mustWrite(t, c, request(codec.KeyApiVersions, 3, 1, 0, 1, 1, 0))
			mustRead(t, c)
			mustWrite(t, c, pendingRequest(2, 1))
			awaitSession(t, s, "the lookups are under way", func(se *session) bool { return se.lookup != nil && se.exchanges.len() == 4 })
			return s, c, j
		}, "lookup_timeout", "no response to a lookup request within 20s", "reset"},
	}
}

// A peer that keeps memory occupied and moves nothing for its deadline loses its session,
// not before. A client without a response is reset, so that it tries again.
func TestProgressDeadlines(t *testing.T) {
	for _, c := range progressCases() {
		t.Run(c.name, func(t *testing.T) {
			s, conn, j := c.begin(t)
			tickAfter(t, s, time.Second)
			tickAfter(t, s, 19*time.Second)
			awaitSessions(t, s, 1)
			tickAfter(t, s, time.Minute)
			awaitSessions(t, s, 0)
			oneLine(t, j, "session closed", "reason="+c.reason, c.text)
			if c.ending == "" {
				return
			}
			if err := ending(t, conn); errors.Is(err, syscall.ECONNRESET) != (c.ending == "reset") {
				t.Errorf("the client saw %v, want its %s", err, c.ending)
			}
		})
	}
}

// Bytes that go on to come keep a session for as long as 64 KiB come within each
// progress_timeout, and so does a stream whose reader sleeps.
func TestProgressIsMade(t *testing.T) {
	j := &journal{}
	s := newServerWithoutTicks(t, newBroker(t, versionsThenSilence(1)).dial, rewrite.Rules{}, loggingTo(j), impatient)
	c := greet(t, s)
	req := pendingRequest(3, 20_000)
	for at, i := 0, 1; at < len(req)-(64<<10); i++ {
		mustWrite(t, c, req[at:at+64<<10])
		at += 64 << 10
		awaitSession(t, s, "it has come", func(se *session) bool { return len(se.requests.frame.partial)+len(se.requests.carry) == at })
		tickAfter(t, s, time.Duration(i)*29*time.Second)
	}
	awaitSessions(t, s, 1)
	asleep := newServerWithoutTicks(t, newBroker(t, bodyOf(64<<20)).dial, rewrite.Rules{}, loggingTo(j), impatient)
	reader := connect(t, asleep)
	mustWrite(t, reader, request(30, 1, 1))
	awaitSession(t, asleep, "the reader sleeps", func(se *session) bool { return se.client.HasUnsent() && se.broker.State().Readable })
	for i := range time.Duration(10) {
		tickAfter(t, asleep, i*time.Minute)
	}
	if got := mustRead(t, reader); len(got) != 64<<20+8 {
		t.Fatalf("got %d bytes", len(got))
	}
}

// A client that sends no request is reset after first_request_timeout; one that has sent
// its first may be silent.
func TestFirstRequestTimeout(t *testing.T) {
	j := &journal{}
	s := newServerWithoutTicks(t, newEcho(t).dial, rewrite.Rules{}, loggingTo(j), func(o *Options) { o.FirstRequestTimeout = time.Minute })
	silent, spoken := begin(t, connect(t, s)), connect(t, s)
	mustWrite(t, spoken, request(30, 1, 1))
	mustRead(t, spoken)
	awaitOnLoop(t, s, "both are open", func(l *loop) bool {
		open := 0
		for se := range l.sessions {
			if se.state == stateOpen {
				open++
			}
		}
		return open == 2
	})
	tickAfter(t, s, 59*time.Second)
	awaitSessions(t, s, 2)
	tickAfter(t, s, 62*time.Second)
	awaitSessions(t, s, 1)
	if err := ending(t, silent); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the silent client saw %v, want a reset", err)
	}
	oneLine(t, j, "session closed: the client sent no request within first_request_timeout", "reason=no_request")
	mustWrite(t, spoken, request(30, 1, 2))
	compare(t, "the other's response", mustRead(t, spoken), response(2, 0, 1, 'c'))
}

// Half of an opaque frame keeps no session from being idle.
func TestHalfOfAFrameIsIdle(t *testing.T) {
	j := &journal{}
	s := newServerWithoutTicks(t, newBroker(t, silence).dial, rewrite.Rules{}, loggingTo(j), func(o *Options) { o.IdleTimeout = time.Hour })
	c := connect(t, s)
	mustWrite(t, c, produce(3, 1, 0, nil, nil, make([]byte, 10_000))[:5000])
	awaitSession(t, s, "half of the frame has passed", func(se *session) bool { return se.requests.frame.left > 0 })
	tickAfter(t, s, 59*time.Minute)
	awaitSessions(t, s, 1)
	tickAfter(t, s, 2*time.Hour)
	_ = ending(t, c)
	c.Close()
	awaitSessions(t, s, 0)
	j.awaitLine(t, "DEBUG session ended", "reason=idle")
}

// Requests before a bad frame reach the broker, and its responses to them the client,
// before the session is closed, as a broker would do it.
func TestResponsesToWhatCameBeforeABadFrame(t *testing.T) {
	for _, bad := range [][]byte{sized(-1), sized(3), sized(math31), append(sized(1<<20), request(2, 11, 9)[codec.SizeLen:]...)} {
		j := &journal{}
		s := newServer(t, newEcho(t).dial, rewrite.Rules{}, loggingTo(j), func(o *Options) { o.MaxHeldBytes = 1 << 16 })
		c := connect(t, s)
		var all []byte
		for id := range int32(50) {
			all = append(all, request(0, 3, id, 0xff, 0xff, 0, 1, 'x')...) // acks 1
		}
		mustWrite(t, c, append(append(all, bad...), "more that is not read"...))
		for id := range int32(50) {
			compare(t, fmt.Sprintf("response %d before %x", id, bad[:4]), mustRead(t, c), response(id, 0, 1, 'c', 0xff, 0xff, 0, 1, 'x'))
		}
		if err := ending(t, c); err != nil {
			t.Errorf("after the last response the client saw %v, want the end", err)
		}
		c.Close()
		if lines := j.with("WARN session closed"); len(lines) > 1 {
			t.Errorf("got lines %q, want one", lines)
		}
		j.awaitLine(t, "WARN session closed", "from the client")
	}
}

const math31 = 1<<31 - 1

// A broker that never responds to what came before a bad frame does not keep the session for
// longer than linger_timeout.
func TestBadFrameAndSilentBroker(t *testing.T) {
	j := &journal{}
	s := newServerWithoutTicks(t, newBroker(t, silence).dial, rewrite.Rules{}, loggingTo(j))
	c := connect(t, s)
	mustWrite(t, c, append(request(30, 1, 1), sized(-1)...))
	awaitSession(t, s, "the bad frame was seen", func(se *session) bool { return se.ending.protocolErr != nil })
	tickAfter(t, s, 29*time.Second)
	awaitSessions(t, s, 1)
	tickAfter(t, s, time.Minute)
	awaitSessions(t, s, 0)
	oneLine(t, j, "session closed: a frame cannot be understood", "reason=malformed", "from the client")
}

// The end of a client that sent a bad frame is passed on to a broker that has yet to send a
// response, so that the session ends without the help of a deadline.
func TestBadFrameAndClientThatLeaves(t *testing.T) {
	for name, leave := range map[string]func(*net.TCPConn){"end": func(c *net.TCPConn) { c.Close() }, "reset": reset} {
		t.Run(name, func(t *testing.T) {
			s := newServerWithoutTicks(t, newBroker(t, silence).dial, rewrite.Rules{})
			c := connect(t, s)
			mustWrite(t, c, append(append(request(30, 1, 1), sized(-1)...), make([]byte, 1000)...))
			awaitSession(t, s, "the bad frame was seen", func(se *session) bool { return se.ending.protocolErr != nil })
			leave(c)
			awaitSessions(t, s, 0)
		})
	}
}

// A broker that closes in the moment in which the next request of a client that has reset is
// taken up, a -6 that it will not see, leaves no session behind.
func TestLookupBehindTheEndOfTheBroker(t *testing.T) {
	last, left := make(chan struct{}), make(chan struct{})
	s := newServerWithoutTicks(t, newBroker(t, func(c *net.TCPConn) {
		frame, _ := readFrame(c)
		_, _ = c.Write(responseFrame(codec.RequestCorrelationID(frame), versionsResponse(3, 10)))
		for range 2 {
			frame, _ = readFrame(c)
		}
		<-last
		_, _ = c.Write(response(codec.RequestCorrelationID(frame) - 1))
		_ = c.CloseWrite()
		left <- struct{}{}
		_, _ = io.Copy(io.Discard, c)
	}).dial, rewrite.Rules{}, func(o *Options) { o.MaxInflight = 2 })
	c := connect(t, s)
	mustWrite(t, c, request(codec.KeyApiVersions, 3, 1, 0, 1, 1, 0))
	mustRead(t, c)
	mustWrite(t, c, request(30, 1, 2), request(30, 1, 3), pendingRequest(4, 1))
	awaitSession(t, s, "its limit is reached", func(se *session) bool { return se.requests.stall == stallInflight })
	// Nothing more is heard of the client, and the response and the broker's end come to the
	// loop at once.
	reset(c)
	awaitSession(t, s, "the client's reset is heard", func(se *session) bool { return se.client.HungUp() })
	onLoop(t, s.loops[0], func() {
		last <- struct{}{}
		<-left
	})
	awaitSessions(t, s, 0)
}

// A -6 request so large that it is worked on off the loop gets the response that a small
// one gets, and what is pipelined around it keeps its order.
func TestLargeLookup(t *testing.T) {
	const n = 20_000
	b := newBroker(t, func(c *net.TCPConn) {
		for {
			frame, err := readFrame(c)
			if err != nil {
				return
			}
			if _, err = c.Write(respondToLookup(frame)); err != nil {
				return
			}
		}
	})
	s := newServer(t, b.dial, rewrite.Rules{})
	c := connect(t, s)
	mustWrite(t, c, request(codec.KeyApiVersions, 3, 1, 0, 1, 1, 0), request(30, 1, 2), pendingRequest(3, n), request(30, 1, 4), pendingRequest(5, n))
	compare(t, "versions", mustRead(t, c), responseFrame(1, versionsResponse(3, 11)))
	compare(t, "before", mustRead(t, c), response(2))
	for _, id := range []int32{3, 5} {
		got := mustRead(t, c)
		resp := kmsg.NewPtrListOffsetsResponse()
		resp.Version = 11
		if err := resp.ReadFrom(got[9:]); err != nil || binary.BigEndian.Uint32(got[4:]) != uint32(id) {
			t.Fatalf("response %x: %v", got[:16], err)
		}
		for i, p := range resp.Topics[0].Partitions {
			if p.Partition != int32(i) || p.ErrorCode != 0 || p.Offset != 51 || p.LeaderEpoch != 3 {
				t.Fatalf("partition %d: %+v", i, p)
			}
		}
		if len(resp.Topics[0].Partitions) != n {
			t.Fatalf("%d partitions, want %d", len(resp.Topics[0].Partitions), n)
		}
		if id == 3 {
			compare(t, "between", mustRead(t, c), response(4))
		}
	}
	await(t, "nothing is kept", func() bool { return s.account.total.Load() == 0 })
}

// respondToLookup is a broker's response: of a log with offsets from 0 to 100 of which 50
// is the last that was uploaded, all of epoch 3.
func respondToLookup(frame []byte) []byte {
	id, version := codec.RequestCorrelationID(frame), codec.RequestVersion(frame)
	switch codec.RequestKey(frame) {
	case codec.KeyApiVersions:
		return responseFrame(id, versionsResponse(version, 10))
	case 2:
		req := kmsg.NewPtrListOffsetsRequest()
		req.Version = version
		_, off, err := codec.RequestBody(frame, codec.Flexible)
		if err == nil {
			err = req.ReadFrom(frame[off:])
		}
		if err != nil {
			panic(err)
		}
		resp := kmsg.NewPtrListOffsetsResponse()
		resp.Version = version
		for _, t := range req.Topics {
			topic := kmsg.NewListOffsetsResponseTopic()
			topic.Topic = t.Topic
			for _, p := range t.Partitions {
				partition := kmsg.NewListOffsetsResponseTopicPartition()
				partition.Partition, partition.LeaderEpoch = p.Partition, 3
				partition.Offset = map[int64]int64{-1: 100, -2: 0, -4: 0, -5: 50}[p.Timestamp]
				topic.Partitions = append(topic.Partitions, partition)
			}
			resp.Topics = append(resp.Topics, topic)
		}
		return responseFrame(id, resp)
	default:
		return response(id)
	}
}
