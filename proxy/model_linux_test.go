// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/bits"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"tiergate/codec"
	"tiergate/loadtest/rig/tierlog"
	"tiergate/rewrite"
	"tiergate/rewrite/pendingupload"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/stand"
)

// The model of sessions: a loop with all of its sessions, driven without sockets. Peers, some
// with TLS, send, read, end and reset at any time, in any pieces; jobs off the loop end late;
// calls are interrupted and fail; memory, pipes and places for sessions run out; the clock
// jumps. See TestSessionModel for what must hold.

// modelChecks is how many schedules run where -rapid.checks says nothing.
const modelChecks = 400

// world is one check of the model.
type world struct {
	*rapid.T
	os     *fakeSystem
	server *Server
	loop   *loop
	// broker is what all brokers know, large what they know of topic "topic"; status is what
	// is known of topic "v", uploads what is of the uploads of each where brokers have no -5.
	broker, large *oldBroker
	status        map[string]codec.RemoteStorage
	uploads       map[string]knowledge
	cached        bool
	// advertised are the addresses that responses get, or nil: they keep their own.
	advertised rewrite.Addresses
	tls        modelTLS
	pairs      []*pair
	reasons    map[string]string
	// refuse: dials fail.
	refuse bool
	trace  []string
}

// pair is a client and its broker: the two peers of a session.
type pair struct {
	name           string
	client, broker *peer
	// unsent are the client's bytes that it has not sent yet; forward are the frames that
	// the broker is to get of it, with its replies; want is all that the client is to get,
	// of which it has got so much, and seen are bytes that it has read behind that.
	unsent  []byte
	forward []forwarded
	want    []byte
	got     int
	seen    []byte
	walked  []walked
	ids     int32
	// received are the broker's bytes of an incomplete frame; replies are those of its own
	// that it has not sent yet.
	received, replies []byte
	// due is how much of want the broker has replied to; served: something else than
	// ApiVersions, which a client without any other response would not see either.
	due    int
	served bool
	// broken: the client has sent what is no frame; ended: it has ended its direction.
	// disturbed: something happened after which not all that was sent need arrive.
	broken, ended, disturbed bool
	// crazy: the broker has sent what is no frame.
	crazy bool
	// left: the client has closed or reset during the dial. waited: time has passed during the dial.
	left, waited bool
}

// gaveUp reports whether the proxy may drop the requests that the client repeats elsewhere.
func (p *pair) gaveUp() bool { return p.left && (p.waited || p.client.reset) }

// dialing reports whether the session of a pair has no broker connection yet.
func (w *world) dialing(p *pair) bool {
	for s := range w.loop.sessions {
		if s.peer.String() == p.name {
			return s.state == stateDialing
		}
	}
	return false
}

// forwarded is a request that the broker is to get, and its reply, maybe none.
type forwarded struct {
	frame, reply []byte
	// end is where the reply ends in what the client is to get.
	end int
}

// walked is a response in want, from at on, that is padded where it does not come whole.
type walked struct {
	at, size int
	padded   []byte
}

// knowledge is what is known of a topic's uploads.
type knowledge uint8

const (
	uploadsKnown knowledge = iota
	// uploadsLate: what was deleted locally is known as uploaded the second time only.
	uploadsLate
	uploadsUnknown
	uploadsUnavailable
)

// largePartitions is how many partitions largeLookup has.
const largePartitions = 8000

// largeLookup is a -6 request that is worked on off the loop, and its response.
var largeLookup = sync.OnceValues(func() (req, resp []byte) {
	const n = largePartitions
	req = pendingRequest(0, n)
	r := kmsg.NewPtrListOffsetsResponse()
	r.Version = 11
	topic := kmsg.NewListOffsetsResponseTopic()
	topic.Topic = "topic"
	for i := range n {
		p := kmsg.NewListOffsetsResponseTopicPartition()
		p.Partition, p.Offset, p.LeaderEpoch = int32(i), 51, 3
		topic.Partitions = append(topic.Partitions, p)
	}
	r.Topics = append(r.Topics, topic)
	return req, responseFrame(0, r)
})

// withID is a copy of a frame with a correlation id; at is where it stands.
func withID(frame []byte, at int, id int32) []byte {
	frame = bytes.Clone(frame)
	copy(frame[at:], []byte{byte(id >> 24), byte(id >> 16), byte(id >> 8), byte(id)})
	return frame
}

// number draws from 0 to n-1, each as likely as the other.
func (w *world) number(n int, label string) int {
	return rapid.Custom(func(t *rapid.T) int {
		v := 0
		for range bits.Len(uint(n)) + 3 {
			v <<= 1
			if rapid.Bool().Draw(t, "bit") {
				v++
			}
		}
		return v % n
	}).Draw(w.T, label)
}

// size draws a number of bytes: mostly few, sometimes many.
func (w *world) size(label string) int {
	return []int{1, 3, 7, 20, 100, 1000, 5000, 30_000, 70_000, 200_000, 1 << 30}[w.number(11, label)]
}

// The server's surroundings.

func (w *world) CachedRemoteStorage(topic string) codec.RemoteStorage {
	if !w.cached {
		return codec.RemoteStorageUnavailable
	}
	return w.status[topic]
}

func (w *world) ResolveRemoteStorage(context.Context, []string) map[string]codec.RemoteStorage {
	return w.status
}
func (w *world) ObserveRemoteStorage([]string) {}

func (w *world) UploadsReady() bool { return true }

func (w *world) ResolveUploads(_ context.Context, of []pendingupload.Partition) []pendingupload.Uploaded {
	return w.resolveUploads(of, uploadsKnown)
}

func (w *world) ResolveCurrentUploads(_ context.Context, of []pendingupload.Partition) []pendingupload.Uploaded {
	return w.resolveUploads(of, uploadsLate)
}

// resolveUploads tells what is uploaded; of what is late, as of the given time.
func (w *world) resolveUploads(of []pendingupload.Partition, now knowledge) (all []pendingupload.Uploaded) {
	for _, p := range of {
		var u pendingupload.Uploaded
		switch w.uploads[p.Topic] {
		case uploadsLate:
			u.Known = true
			if now == uploadsLate {
				u = w.broker.uploaded(p)
			}
		case uploadsKnown:
			if p.Topic == "topic" {
				u = w.large.uploaded(p)
			} else {
				u = w.broker.uploaded(p)
			}
		case uploadsUnavailable:
			u.Unavailable = true
		case uploadsUnknown:
		}
		all = append(all, u)
	}
	return all
}

// Enabled, Handle, WithAttrs and WithGroup note why sessions end.
func (w *world) Enabled(context.Context, slog.Level) bool { return true }
func (w *world) WithAttrs([]slog.Attr) slog.Handler       { return w }
func (w *world) WithGroup(string) slog.Handler            { return w }
func (w *world) Handle(_ context.Context, r slog.Record) error {
	var client, reason string
	r.Attrs(func(a slog.Attr) bool {
		switch a.Key {
		case "client":
			client = a.Value.String()
		case "reason":
			reason = a.Value.String()
		case "panic", "stack":
			w.note("%s: %v", a.Key, a.Value)
		case "error":
			w.note("error: %v", a.Value)
		}
		return true
	})
	if reason != "" {
		w.note("%s ended: %s", client, reason)
		w.reasons[client] = reason
	}
	return nil
}

func (w *world) note(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf(format, args...))
}

// fail fails the check with what happened.
func (w *world) fail(format string, args ...any) {
	w.Helper()
	for _, line := range w.trace {
		w.Log(line)
	}
	w.Fatalf(format, args...)
}

var errRefused = errors.New("refused")

// tieredLog has 500 records in epoch 3, of which so many are uploaded, and so many not there
// locally any more.
func tieredLog(uploaded, deleted int64) *tierlog.Log {
	l := tieredWithoutUploads()
	l.Upload(uploaded)
	l.DeleteLocal(deleted)
	return l
}

// largeLog is what the model's brokers say of the topic of largeLookup.
var largeLog = slices.Repeat([]*tierlog.Log{tieredLog(50, 0)}, largePartitions)

// newWorld makes a server with one loop that nobody runs.
func newWorld(t *rapid.T, null *os.File, a modelTLS) *world {
	w := &world{T: t, os: newFakeSystem(rapid.Uint64().Draw(t, "seed"), null), reasons: map[string]string{}, tls: a}
	highest := []int16{8, 10}[w.number(2, "ListOffsets")]
	w.broker = &oldBroker{max: highest, logs: map[string][]*tierlog.Log{"u": {tieredLog(100, 0)}, "v": {tieredWithoutUploads()}, "w": {tieredLog(200, 150)}}}
	w.large = &oldBroker{max: highest, logs: map[string][]*tierlog.Log{"topic": largeLog}}
	w.uploads = map[string]knowledge{
		"u": []knowledge{uploadsKnown, uploadsUnknown, uploadsUnavailable}[w.number(3, "uploads of u")],
		"v": []knowledge{uploadsKnown, uploadsUnavailable}[w.number(2, "uploads of v")],
		"w": knowledge(w.number(4, "uploads of w")),
	}
	w.os.rough = w.number(2, "rough") == 1
	w.cached = w.number(2, "cached") == 1
	w.status = map[string]codec.RemoteStorage{"u": codec.RemoteStorageEnabled, "v": codec.RemoteStorage(w.number(4, "status")), "w": codec.RemoteStorageEnabled}
	opts := Options{
		Loops: 1, Logger: slog.New(w), MaxSessions: []int{0, 2, 3}[w.number(3, "sessions")],
		MaxPipes: []int{-1, 1, 128}[w.number(3, "pipes")], MaxInflight: []int{2, 1024}[w.number(2, "inflight")],
		MaxBufferedBytes: []int64{1 << 20, 4 << 20, 64 << 20}[w.number(3, "memory")],
		// The model lets only some minutes pass.
		FirstRequestTimeout: time.Minute, ProgressTimeout: 30 * time.Second,
	}
	if w.number(4, "addresses") > 0 {
		w.advertised = proxied
	}
	for _, with := range []func(string) *tls.Config{nil, func(string) *tls.Config { return a.config() }} {
		e := Endpoint{Listener: "test", Broker: "broker", RemoteStorage: w, Rules: &rewrite.Rules{Addresses: w.advertised}, BrokerTLS: with}
		e.Dial = func(ctx context.Context) (net.Conn, error) { return w.dial(ctx, with != nil) }
		if highest == 8 {
			e.Uploads, e.Rules.Uploads = w, w
		}
		opts.Endpoints = append(opts.Endpoints, e)
	}
	s, err := w.os.server(opts)
	if err != nil {
		t.Fatal(err)
	}
	w.server, w.loop = s, s.loops[0]
	w.loop.budget = []int{100, 100_000, pumpBudget}[w.number(3, "budget")]
	w.loop.stride = []int{1, 5000, pumpStride}[w.number(3, "stride")]
	return w
}

// dial gives the oldest pair without a broker its broker: jobs run in the order of sessions.
func (w *world) dial(ctx context.Context, secure bool) (net.Conn, error) {
	i := slices.IndexFunc(w.pairs, func(p *pair) bool { return p.broker == nil })
	p := w.pairs[i]
	p.broker = w.peer()
	if w.refuse || secure && ctx.Err() != nil { // crypto/tls would close the connection at some time
		w.refuse, p.disturbed = false, true
		p.broker.reset, p.broker.gone = true, true
		return nil, errRefused
	}
	c := w.os.dial(p.broker.fakeSocket)
	if secure {
		return p.broker.greet(c, PeerBroker, w.tls, nil), nil
	}
	return c, nil
}

func (w *world) peer() *peer {
	return &peer{fakeSocket: &fakeSocket{room: []int{100, 20_000, 300_000}[w.os.rnd.IntN(3)]}, rnd: w.os.rnd}
}

// What happens.

// pair draws one of the pairs.
func (w *world) pair() *pair {
	if len(w.pairs) == 0 {
		w.accept()
	}
	return w.pairs[w.number(len(w.pairs), "pair")]
}

// accept opens a session, if there is a place for it. Its client may have sent something by
// then.
func (w *world) accept() {
	if len(w.pairs) == 4 && w.server.admission.max == 0 || len(w.pairs) == 7 || w.loop.draining {
		return
	}
	addr := &net.TCPAddr{IP: net.IPv4(10, 0, 0, byte(1+w.number(3, "address"))), Port: len(w.pairs) + 1}
	p := &pair{ids: 1000, name: addr.String(), client: w.peer()}
	if !w.seat(addr) {
		return
	}
	w.pairs = append(w.pairs, p)
	kind := w.number(4, "TLS")
	w.note("%s accepted, TLS: %d", p.name, kind)
	a := &arrival{endpoint: w.server.endpoints[kind/2], peer: addr, local: addr}
	var early []byte
	if w.number(2, "early") == 1 {
		w.request(p)
		n := min(w.size("early"), len(p.unsent))
		early, p.unsent = p.unsent[:n:n], p.unsent[n:]
	}
	if kind%2 == 1 {
		a.socket = p.client.greeted(w.os, w.tls, early)
	} else {
		// What is read behind a PROXY protocol header is less than one of that.
		n := min(len(early), maxHeaderV1)
		a.socket, a.prefix, p.unsent = w.os.accept(p.client.fakeSocket), early[:n:n], append(early[n:], p.unsent...)
	}
	newSession(w.loop, a)
	if p.client.gone { // the poller refused it
		p.disturbed, p.broker = true, w.peer()
		p.broker.gone, p.broker.reset = true, true
	}
}

// seat takes a place for a session. When there is none, a dormant session is ended, of the same address or of one with
// more sessions. Without one, a session is ended of an address with at least two more, one that is idle if there
// is one; else the newcomer gets no place.
func (w *world) seat(addr *net.TCPAddr) bool {
	ip := func(a net.Addr) string { return a.(*net.TCPAddr).IP.String() }
	count, idle, before := map[string]int{}, map[string]bool{}, map[*session]bool{}
	largest := 0
	var dormant []*session
	for s := range w.loop.sessions {
		if s.dormant && (s.state == stateOpen && s.stuck() || s.lacksRequest()) {
			dormant = append(dormant, s)
		}
		before[s] = s.idle()
		count[ip(s.peer)]++
		idle[ip(s.peer)] = idle[ip(s.peer)] || s.idle()
		largest = max(largest, count[ip(s.peer)])
	}
	dormant = slices.DeleteFunc(dormant, func(s *session) bool { return ip(s.peer) != ip(addr) && count[ip(s.peer)] <= count[ip(addr)] })
	limit, displaced := w.server.admission.max, 0
	full := limit > 0 && len(before) == limit
	var err error
	w.inline(func() { err = w.server.admit(addr) })
	for s, wasIdle := range before {
		if s.state != stateEnded {
			continue
		}
		displaced++
		rightly := slices.Contains(dormant, s) || len(dormant) == 0 && count[ip(s.peer)] == largest && (wasIdle || !idle[ip(s.peer)])
		if w.reasons[s.peer.String()] != reasonDisplaced.String() || !rightly {
			w.fail("%s ended for %s: %s", s.peer, addr, w.reasons[s.peer.String()])
		}
		for _, p := range w.pairs {
			p.disturbed = p.disturbed || p.name == s.peer.String()
		}
	}
	claims := len(dormant) > 0 || count[ip(addr)]+1 < largest
	if (err == nil) != (!full || claims) || (displaced == 1) != (full && claims) || displaced > 1 {
		w.fail("%s: %v; %d of %v sessions were displaced", addr, err, displaced, count)
	}
	return err == nil
}

// inline runs f, which waits for the loop.
func (w *world) inline(f func()) {
	for len(w.os.tasks) > 0 {
		w.os.round()
	}
	w.os.inline = true
	f()
	w.os.inline = false
}

// request has a client send a request, later.
func (w *world) request(p *pair) {
	if p.ended || p.broken {
		return
	}
	p.ids++
	kind := w.number(12, "request")
	w.note("%s request %d of kind %d", p.name, p.ids, kind)
	pass := func(frame, reply, want []byte) {
		p.unsent = append(p.unsent, frame...)
		p.want = append(p.want, want...)
		p.forward = append(p.forward, forwarded{frame, reply, len(p.want)})
	}
	switch kind {
	case 0, 1:
		w.requestPlain(p, pass)
	case 2:
		req, _ := w.produce(p, 0)
		pass(req, nil, nil)
	case 3:
		req, reply := w.produce(p, 1)
		pass(req, reply, reply)
	case 4:
		pass(request(codec.KeyApiVersions, 3, p.ids, 0, 1, 1, 0), responseFrame(p.ids, versionsResponse(3, w.broker.max)), responseFrame(p.ids, versionsResponse(3, 11)))
	case 5:
		w.requestMetadata(p, pass)
	case 6, 7, 8:
		w.requestOffsets(p, pass)
	case 9, 10:
		w.requestFetch(p, pass)
	case 11:
		if p.ids > 1001 { // tokens come first
			w.requestPlain(p, pass)
			return
		}
		ok := response(p.ids, 0, 0, 0, 0, 0, 0)
		pass(handshakeV0(p.ids, "PLAIN"), ok, ok)
		pass(frameOf([]byte("\x00alice\x00secret")...), frameOf('y'), frameOf('y'))
	}
}

// produce returns a Produce request and its response. Of a version that is not known, acks are
// only guessed.
func (w *world) produce(p *pair, acks int16) (req, resp []byte) {
	version := []int16{3, codec.ProduceKnown, codec.ProduceKnown + 1}[w.number(3, "version")]
	if w.advertised != nil { // its responses may carry addresses where nobody knows
		version = min(version, codec.ProduceKnown)
	}
	r := kmsg.NewPtrProduceResponse()
	r.Version = version
	return produce(version, p.ids, acks, text(1), nil, make([]byte, w.body())), responseFrame(p.ids, r)
}

func (w *world) body() int { return min(w.size("body"), 400_000) }

func (w *world) requestPlain(p *pair, pass func(frame, reply, want []byte)) {
	reply := response(p.ids, pattern[:w.body()]...)
	pass(request(30, 1, p.ids, pattern[:w.body()]...), reply, reply)
}

// requestMetadata requests a response that is changed, of some topics.
func (w *world) requestMetadata(p *pair, pass func(frame, reply, want []byte)) {
	resp := kmsg.NewPtrMetadataResponse()
	resp.Version = 9
	brokers := w.number(40, "brokers") * w.number(40, "more brokers")
	at := func(host string, port func(int32) int32) []byte {
		resp.Brokers = nil
		for i := range int32(brokers) {
			resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: i % 10, Host: host, Port: port(i % 10)})
		}
		return responseFrame(p.ids, resp)
	}
	for range w.number(2, "topics") * 2000 {
		resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: text(40)})
	}
	reply := at("broker.internal", func(int32) int32 { return 29092 })
	want := reply
	if w.advertised != nil {
		want = at(proxied.Host, func(id int32) int32 { return proxied.FirstPort + id })
	}
	pass(frameOfRequest(&kmsg.MetadataRequest{Version: 9}, p.ids), reply, want)
}

// requestFetch requests a response with the endpoints of new leaders at its end.
func (w *world) requestFetch(p *pair, pass func(frame, reply, want []byte)) {
	key, version := int16(1), int16(16+w.number(3, "version"))
	if w.number(2, "share") == 1 {
		key, version = 78, version-16
	}
	nodes, sizes := w.number(4, "endpoints"), make([]int, w.number(4, "partitions"))
	for i := range sizes {
		sizes[i] = w.body() / 2
	}
	frame := func(host string, port func(int32) int32, padding []byte) []byte {
		return responseFrame(p.ids, endpointsResponse(key, version, sizes, nodes, host, port, padding))
	}
	advertised := func(id int32) int32 { return proxied.FirstPort + id }
	reply, want := frame("broker.internal", func(int32) int32 { return 29092 }, nil), frame(proxied.Host, advertised, nil)
	if w.advertised == nil {
		pass(request(key, version, p.ids, pattern[:w.body()]...), reply, reply)
		return
	}
	talk := rewrite.NewConversation(w.server.endpoints[0].Rules)
	size := len(reply) + talk.Stream(key, version).Growth()
	const numberAndLength = 1 + 2
	padded := frame(proxied.Host, advertised, make([]byte, size-len(want)-numberAndLength))
	if len(padded) != size {
		panic("another length of padding")
	}
	p.walked = append(p.walked, walked{len(p.want), len(want), padded})
	pass(request(key, version, p.ids, pattern[:w.body()]...), reply, want)
}

// endpointsResponse is a response to Fetch (1) or ShareFetch (78) that has records of the
// given sizes, and endpoints. Padding is in the tag that they are padded by.
func endpointsResponse(key, version int16, sizes []int, endpoints int, host string, port func(int32) int32, padding []byte) kmsg.Response {
	const number = 100
	var unknown kmsg.Tags
	if padding != nil {
		unknown.Set(number, padding)
	}
	if key == 78 {
		r := kmsg.NewPtrShareFetchResponse()
		r.Version, r.UnknownTags = version, unknown
		topic := kmsg.NewShareFetchResponseTopic()
		for i, size := range sizes {
			part := kmsg.NewShareFetchResponseTopicPartition()
			part.Partition, part.Records = int32(i), pattern[i:i+size]
			part.AcquiredRecords = make([]kmsg.ShareFetchResponseTopicPartitionAcquiredRecord, i)
			topic.Partitions = append(topic.Partitions, part)
		}
		r.Topics = append(r.Topics, topic)
		for id := range int32(endpoints) {
			r.NodeEndpoints = append(r.NodeEndpoints, kmsg.ShareFetchResponseNodeEndpoint{NodeID: id, Host: host, Port: port(id)})
		}
		return r
	}
	r := kmsg.NewPtrFetchResponse()
	r.Version, r.UnknownTags = version, unknown
	topic := kmsg.NewFetchResponseTopic()
	for i, size := range sizes {
		part := kmsg.NewFetchResponseTopicPartition()
		part.Partition, part.RecordBatches = int32(i), pattern[i:i+size]
		part.AbortedTransactions = make([]kmsg.FetchResponseTopicPartitionAbortedTransaction, i)
		topic.Partitions = append(topic.Partitions, part)
	}
	r.Topics = append(r.Topics, topic)
	for id := range int32(endpoints) {
		r.Brokers = append(r.Brokers, kmsg.FetchResponseBroker{NodeID: id, Host: host, Port: port(id)})
	}
	return r
}

// requestOffsets requests offsets: -6, which the broker never sees, -5, which one without it does
// not, or the log start.
func (w *world) requestOffsets(p *pair, pass func(frame, reply, want []byte)) {
	if w.number(8, "large") == 0 {
		req, resp := largeLookup()
		p.unsent = append(p.unsent, withID(req, 8, p.ids)...)
		p.want = append(p.want, withID(resp, 4, p.ids)...)
		return
	}
	timestamp := []int64{-6, -6, -5, -2}[w.number(4, "timestamp")]
	req := w.broker.offsetsRequest(10+int16(w.number(2, "version")), timestamp)
	if timestamp == -6 {
		req.Version = 11
	}
	from := w.number(3, "topic")
	req.Topics = req.Topics[from : from+1+w.number(3-from, "topics")]
	want := responseFrame(p.ids, offsetsResponse(req, func(topic string, part kmsg.ListOffsetsRequestTopicPartition) tierlog.Response {
		return w.offset(req, topic, part)
	}))
	if timestamp == -6 || timestamp == -5 && w.broker.max == 8 {
		p.unsent = append(p.unsent, frameOfRequest(req, p.ids)...)
		p.want = append(p.want, want...)
		return
	}
	sent := frameOfRequest(req, p.ids)
	req.Version = min(req.Version, w.broker.max)
	pass(frameOfRequest(req, p.ids), want, want)
	p.unsent = append(p.unsent[:len(p.unsent)-len(frameOfRequest(req, p.ids))], sent...)
}

// offset is what a client is to get for a partition.
func (w *world) offset(req *kmsg.ListOffsetsRequest, topic string, part kmsg.ListOffsetsRequestTopicPartition) tierlog.Response {
	log := w.broker.logs[topic][part.Partition]
	if part.Timestamp > -5 {
		return log.ListOffset(part.Timestamp, req.IsolationLevel, req.ReplicaID, part.CurrentLeaderEpoch)
	}
	none := tierlog.Response{Timestamp: -1, Offset: -1, Epoch: -1}
	unavailable := none
	unavailable.ErrorCode = kerr.OffsetNotAvailable.Code
	undetermined := none
	undetermined.ErrorCode = kerr.UnknownServerError.Code
	switch {
	case w.broker.max == 8 && w.uploads[topic] == uploadsUnavailable:
		return unavailable
	case w.broker.max == 8 && w.uploads[topic] == uploadsUnknown:
		return undetermined
	case part.Timestamp == -5:
		return log.ListOffset(part.Timestamp, req.IsolationLevel, req.ReplicaID, part.CurrentLeaderEpoch)
	case topic == "v" && w.status["v"] == codec.RemoteStorageUnavailable:
		return unavailable
	case topic == "v" && w.status["v"] == codec.RemoteStorageUnknown:
		return undetermined
	case topic == "v" && w.status["v"] != codec.RemoteStorageEnabled:
		return none
	}
	return log.NativeEarliestPendingUpload(req.IsolationLevel, req.ReplicaID, part.CurrentLeaderEpoch)
}

// breakClient has a client send what is no frame, or no TLS.
func (w *world) breakClient() {
	p := w.pair()
	if p.ended || p.broken || p.ids == 1000 {
		return
	}
	w.note("%s breaks", p.name)
	p.broken = true
	if p.client.conn != nil && w.number(2, "corrupt") == 0 {
		p.client.corrupt(p.unsent)
		p.unsent, p.disturbed = nil, true
		return
	}
	p.unsent = append(append(p.unsent, sized(-1)...), "what is not read"...)
}

// clientSends lets so many of a client's bytes arrive.
func (w *world) clientSends(p *pair, n int) { p.unsent = p.client.send(p.unsent, n) }

// clientReads has a client read, and compares.
func (w *world) clientReads(p *pair, n int) {
	p.seen = append(p.seen, p.client.read(n)...)
	for len(p.seen) > 0 {
		k := len(p.seen)
		if len(p.walked) > 0 {
			k = min(k, p.walked[0].at-p.got)
		}
		if k == 0 && !p.settleWalked() {
			break
		}
		got := p.seen[:k]
		p.seen = p.seen[k:]
		want := p.want[p.got:]
		for range codec.SizeLen - 1 {
			// Less than a size field of what is no frame passes when the broker ends there.
			if p.crazy && !bytes.HasPrefix(want, got) {
				got = bytes.TrimSuffix(got, []byte{0xff})
			}
		}
		if !bytes.HasPrefix(want, got) {
			at := firstDifference(got, want)
			w.fail("%s: the client got %d bytes that differ at %d (of all: %d): %.80x, want %.80x", p.name, len(got), at, p.got+at, got[at:], want[at:])
		}
		p.got += len(got)
	}
	if err := p.client.fault(); err != nil {
		w.fail("%s: the client's TLS: %v", p.name, err)
	}
}

// settleWalked settles how the walked response comes that the client reads next, once its size
// field is there.
func (p *pair) settleWalked() bool {
	if len(p.seen) < codec.SizeLen {
		return false
	}
	next := p.walked[0]
	p.walked = p.walked[1:]
	if codec.Size(p.seen) != codec.Size(next.padded) {
		return true
	}
	p.want = slices.Replace(p.want, next.at, next.at+next.size, next.padded...)
	longer := len(next.padded) - next.size
	p.due += longer
	for i := range p.walked {
		p.walked[i].at += longer
	}
	for i := range p.forward {
		p.forward[i].end += longer
	}
	return true
}

// brokerReads has a broker read, and prepare its replies.
func (w *world) brokerReads(p *pair, n int) {
	if p.broker == nil {
		return
	}
	p.received = append(p.received, p.broker.read(n)...)
	for len(p.received) >= codec.SizeLen {
		n := codec.SizeLen + int(codec.Size(p.received))
		if n < codec.SizeLen || len(p.received) < n {
			break
		}
		w.brokerTakes(p, p.received[:n])
		p.received = p.received[n:]
	}
	if err := p.broker.fault(); err != nil {
		w.fail("%s: the broker's TLS: %v", p.name, err)
	}
}

// brokerTakes takes a whole request: the client's next one, or a lookup.
func (w *world) brokerTakes(p *pair, frame []byte) {
	if i := slices.IndexFunc(p.forward, func(f forwarded) bool { return bytes.Equal(f.frame, frame) }); i > 0 && p.gaveUp() {
		if slices.ContainsFunc(p.forward[:i], func(f forwarded) bool { return len(f.reply) == 0 }) {
			w.fail("%s: a request with acks=0 was dropped", p.name)
		}
		p.forward = p.forward[i:]
	}
	if len(p.forward) > 0 && bytes.Equal(frame, p.forward[0].frame) {
		if !p.crazy {
			p.replies = append(p.replies, p.forward[0].reply...)
			p.due = p.forward[0].end
			p.served = p.served || len(p.forward[0].reply) > 0 && codec.RequestKey(frame) != codec.KeyApiVersions
		}
		p.forward = p.forward[1:]
		return
	}
	if id := codec.RequestCorrelationID(frame); id > 1000 || id < 0 {
		w.fail("%s: the broker got %.80x, which is neither the client's next request nor a lookup", p.name, frame)
	}
	of := w.broker
	if bytes.Contains(frame[:min(len(frame), 60)], []byte("topic")) {
		of = w.large
	}
	reply, _ := of.respond(frame)
	if reply == nil {
		w.fail("%s: the broker got a request that it does not know: %.80x", p.name, frame)
	}
	if !p.crazy {
		p.replies = append(p.replies, reply...)
	}
}

// breakBroker has a broker reply to all that it was sent, and then send what is no frame.
func (w *world) breakBroker(p *pair) {
	w.brokerReads(p, 1<<30)
	if p.broker != nil && !p.crazy && !p.broker.ended {
		w.note("%s: the broker breaks", p.name)
		p.crazy = true
		if p.broker.conn != nil && w.number(2, "corrupt") == 0 {
			p.broker.corrupt(p.replies)
			p.replies = nil
			return
		}
		p.replies = append(p.replies, sized(-1)...)
	}
}

// brokerSends lets so many of a broker's bytes arrive.
func (w *world) brokerSends(p *pair, n int) {
	if p.broker == nil {
		return
	}
	p.replies = p.broker.send(p.replies, n)
}

// leave has a peer end its direction or reset the connection.
func (w *world) leave() {
	p, how := w.pair(), w.number(6, "how")
	w.note("%s leaves: %d", p.name, how)
	p.left = p.left || how <= 3 && w.dialing(p)
	switch how {
	case 0, 1:
		// It ends after whole requests.
		p.client.finish(p.unsent)
		p.unsent, p.ended = nil, true
	case 2:
		p.unsent, p.ended, p.disturbed = nil, true, true
		p.client.drop()
		p.client.end()
	case 3:
		p.unsent, p.ended, p.disturbed = nil, true, true
		p.client.drop()
		p.client.cut()
	case 4:
		if p.broker != nil {
			p.disturbed, p.replies = true, nil
			p.broker.drop()
			p.broker.end()
		}
	case 5:
		if p.broker != nil {
			p.disturbed, p.replies = true, nil
			p.broker.drop()
			p.broker.cut()
		}
	}
}

// pass lets time pass, so that deadlines may pass before peers have done their part.
func (w *world) pass(d time.Duration) {
	for _, p := range w.pairs {
		p.disturbed = p.disturbed || d > time.Second || p.crazy // closingTimeout is short
	}
	w.tick(d)
}

func (w *world) tick(d time.Duration) {
	for _, p := range w.pairs {
		p.waited = p.waited || w.dialing(p)
	}
	w.os.now = w.os.now.Add(d)
	w.loop.tick(w.os.now)
}

// job runs what was begun off the loop, the oldest first.
func (w *world) job() bool {
	if len(w.os.jobs) == 0 {
		return false
	}
	job := w.os.jobs[0]
	w.os.jobs = w.os.jobs[1:]
	job()
	return true
}

// reclaim runs the goroutine that makes room, when it was woken.
func (w *world) reclaim() bool {
	select {
	case <-w.server.account.wake:
	default:
		return false
	}
	w.inline(w.server.makeRoom)
	return true
}

// step does one thing.
func (w *world) step() {
	switch n := w.number(21, "step"); n {
	case 0, 1, 2, 3:
		w.request(w.pair())
	case 4, 5:
		w.clientSends(w.pair(), w.size("client sends"))
	case 6, 7:
		w.brokerReads(w.pair(), w.size("broker reads"))
	case 8, 9:
		w.brokerSends(w.pair(), w.size("broker sends"))
	case 10, 11:
		w.clientReads(w.pair(), w.size("client reads"))
	case 12:
		for range 1 + w.number(3, "jobs") {
			w.job() // what they post runs later
		}
	case 13:
		w.reclaim()
	case 14:
		w.pass(time.Second)
	case 15:
		w.accept()
	case 16:
		w.round()
		w.round()
	case 17:
		w.move(w.pair())
	default:
		w.rare(w.number(16, "rare"))
	}
	w.round()
	w.check()
}

// move takes a session off the loop and puts it back, as on another loop. Its peers go on in between.
func (w *world) move(p *pair) {
	for s := range w.loop.sessions {
		if s.peer.String() == p.name && s.leaveLoop() {
			w.note("%s moves", p.name)
			w.clientSends(p, w.size("client sends"))
			w.brokerSends(p, w.size("broker sends"))
			w.clientReads(p, w.size("client reads"))
			w.round()
			s.joinLoop(w.loop)
			return
		}
	}
}

// rare does one thing that would end too many sessions if it came often.
func (w *world) rare(n int) {
	switch n {
	case 0:
		w.leave()
	case 1:
		w.breakClient()
	case 2:
		w.pass([]time.Duration{0, -time.Second, 5 * time.Second, time.Minute}[w.number(4, "jump")])
	case 3:
		w.refuse = w.number(4, "refuse") == 0
	case 4:
		if w.number(4, "drain") == 0 {
			w.note("drains")
			w.loop.drain()
		}
	case 5:
		w.breakBroker(w.pair())
	}
}

func (w *world) round() { w.os.round() }

// settle lets everything happen that can without the clock.
func (w *world) settle() { w.settleWith((*world).clientReads) }

// settleWith is settle with other clients.
func (w *world) settleWith(clientReads func(*world, *pair, int)) {
	for range 100_000 {
		busy := w.os.round() || w.job() || w.reclaim()
		for _, p := range w.pairs {
			before := [...]int{len(p.unsent), len(p.replies), p.got, len(p.client.out)}
			w.clientSends(p, 1<<30)
			w.brokerReads(p, 1<<30)
			w.brokerSends(p, 1<<30)
			clientReads(w, p, 1<<30)
			if p.broker != nil && p.broker.over() && !p.broker.ended && len(p.replies) == 0 {
				p.broker.finish(nil)
				p.broker.end()
				busy = true
			}
			busy = busy || before != [...]int{len(p.unsent), len(p.replies), p.got, len(p.client.out)}
		}
		w.check()
		if !busy {
			return
		}
	}
	w.fail("it does not come to rest")
}

// What must hold.

// check is what must hold after each step.
func (w *world) check() {
	if w.os.misuse != "" {
		w.fail("%s", w.os.misuse)
	}
	var sum int64
	for s := range w.loop.sessions {
		sum += s.memory.buffered
		kept := int64(len(s.requests.carry) + len(s.responses.carry) + len(s.requests.frame.partial) + len(s.responses.frame.partial) + s.client.Unsent() + s.broker.Unsent())
		kept += int64(s.client.State().ReadAhead + s.broker.State().ReadAhead)
		if l, ok := s.lookup.(*versionsLookup); ok {
			kept += int64(len(l.waiting))
		}
		if l, ok := s.lookup.(*machineLookup); ok && s.memory.working == 0 {
			kept += l.machine.Size() / 2
		}
		w.checkMark(&s.requests)
		w.checkMark(&s.responses)
		w.checkCork(&s.requests)
		w.checkCork(&s.responses)
		if s.memory.buffered < kept {
			w.fail("%s keeps %d bytes and accounts for %d", s.peer, kept, s.memory.buffered)
		}
	}
	if total := w.server.account.total.Load(); total != sum {
		w.fail("the account has %d bytes, the sessions %d", total, sum)
	}
	if limit := w.server.account.limit.Load(); sum > limit+4<<20 {
		w.fail("the account has %d bytes, its limit is %d", sum, limit)
	}
	if got := int(w.server.account.waiting.Load()); got != len(w.loop.waiting) {
		w.fail("%d flows wait, the account has %d", len(w.loop.waiting), got)
	}
	if a := &w.server.admission; a.open != len(w.loop.sessions) || a.max > 0 && a.open > a.max {
		w.fail("%d places of %d are taken by %d sessions", a.open, a.max, len(w.loop.sessions))
	}
	for _, reason := range w.reasons {
		if reason == "panic" || reason == "out_of_order" || reason == "held_too_large" || reason == "tls_alert" {
			w.fail("a session ended: %s", reason)
		}
	}
	for _, p := range w.pairs {
		if reason := w.reasons[p.name]; reason == "malformed" && !p.broken && !p.crazy {
			w.fail("%s ended: %s", p.name, reason)
		}
	}
}

// checkMark checks that a flow waits for no more bytes than its frame still has, and that it does not wait for bytes
// whose event is over. Ticks and later bytes would hide both.
func (w *world) checkMark(f *flow) {
	if socket := w.os.socks[f.from.State().Descriptor]; socket != nil && !f.from.CanRead() && !f.from.Ended() {
		if left := max(0, f.frame.left-int64(len(f.carry))); int64(socket.lowWater) > left {
			w.fail("%s waits for %d bytes, its frame has %d more", f.session.peer, socket.lowWater, left)
		}
		if len(socket.in) >= max(1, socket.lowWater) && !socket.woken && socket.watched {
			w.fail("%s: %d bytes from the %s are unread, and no event will come", f.session.peer, len(socket.in), f.sender)
		}
	}
}

// checkCork checks that no socket keeps the end of a complete frame back.
func (w *world) checkCork(f *flow) {
	if socket := w.os.socks[f.to.State().Descriptor]; socket != nil && socket.corked && f.frame.left == 0 && !f.to.HasUnsent() && !f.to.Shut() {
		w.fail("%s: a complete frame from the %s is corked", f.session.peer, f.sender)
	}
}

// expected reports whether all that a client requested must arrive.
func (w *world) expected(p *pair) bool {
	reason := w.reasons[p.name]
	return !p.disturbed && !p.gaveUp() && !p.client.failed && (p.broker == nil || !p.broker.failed) && reason != "buffer_full" && reason != "dial_failed" && reason != "local_shortage"
}

// least is how much an expected client must get: all, but for a broker that has broken, and
// for requests that had not begun when the proxy was drained.
func (w *world) least(p *pair) int {
	switch {
	case (p.crazy || w.loop.draining) && !p.served:
		return 0 // it is reset
	case p.crazy, w.loop.draining:
		return p.due
	}
	return len(p.want)
}

// complete checks that nothing is missing.
func (w *world) complete() {
	for range 5 {
		w.settle()
		w.tick(time.Second)
	}
	w.settle()
	for _, p := range w.pairs {
		if w.expected(p) && p.got < w.least(p) {
			w.fail("%s: the client got %d of %d bytes (ended: %q)", p.name, p.got, w.least(p), w.reasons[p.name])
		}
		if w.expected(p) && len(p.forward) > 0 && !p.crazy && !w.loop.draining {
			w.fail("%s: the broker did not get %d requests", p.name, len(p.forward))
		}
	}
}

// silent checks that sessions to which nothing more comes end, but for those that may wait:
// for a client that does not read, a client without a request, or a broker that works on one.
func (w *world) silent() {
	if w.number(2, "brokers reply") == 1 {
		w.settleWith(func(*world, *pair, int) {})
	}
	for range 200 {
		w.round()
		w.job()
		w.reclaim()
		w.tick(time.Second)
		w.check()
	}
	for s := range w.loop.sessions {
		q, r := &s.requests, &s.responses
		switch {
		case s.state != stateOpen, q.done, r.done, s.lookup != nil && !s.client.HasUnsent() && (s.exchanges.len() == 0 || s.exchanges.oldest().handling == handleLookup), s.ending.protocolErr != nil, !q.begun,
			len(q.frame.partial) > 0 && !q.to.HasUnsent(), len(r.frame.partial) > 0 && !r.to.HasUnsent(), q.stall == stallMemory, r.stall == stallMemory, q.stall == stallMachine,
			s.client.Unsent() > bufferSize, s.broker.Unsent() > bufferSize:
			w.fail("%s does not end: state %d, stalls %d and %d, held %d and %d, pending %d and %d, lookup %v", s.peer, s.state, q.stall, r.stall,
				len(q.frame.partial), len(r.frame.partial), s.client.Unsent(), s.broker.Unsent(), s.lookup != nil)
		}
	}
}

// shutdown ends all sessions as the loop does when it stops.
func (w *world) shutdown() {
	for s := range w.loop.sessions {
		s.end(reasonShutdown, nil)
	}
	w.check()
}

// finish ends what is left, and checks that nothing is.
func (w *world) finish() {
	for _, p := range w.pairs {
		w.clientSends(p, 1<<30)
		p.client.end()
	}
	for range 40 {
		w.settle()
		w.tick(time.Second)
	}
	w.settle()
	w.loop.reactor.Close()
	a, left := &w.server.account, w.loop.reactor.State()
	if len(w.loop.sessions)+left.Conns+len(w.os.socks)+len(w.os.pipes)+len(w.loop.waiting)+w.server.admission.open+left.Pipes > 0 || a.total.Load() != 0 {
		for s := range w.loop.sessions {
			w.note("%s is left in state %d", s.peer, s.state)
		}
		w.fail("left: %d sessions, %d connections, %d sockets, %d ends of pipes, %d pipes, %d waiting flows, %d places, %d bytes", len(w.loop.sessions), left.Conns,
			len(w.os.socks), len(w.os.pipes), left.Pipes, len(w.loop.waiting), w.server.admission.open, a.total.Load())
	}
}

// oneSession is an open session whose sockets have so much room.
func oneSession(t *testing.T, room int, change ...func(*Options)) (f *fakeSystem, s *Server, client, broker *fakeSocket) {
	t.Helper()
	f = newFakeSystem(1, nullFile(t))
	broker = &fakeSocket{room: room}
	opts := Options{Endpoints: []Endpoint{{
		RemoteStorage: noRemoteStorage{},
		Dial:          func(context.Context) (net.Conn, error) { return f.dial(broker), nil },
	}}}
	for _, f := range change {
		f(&opts)
	}
	s, err := f.server(opts)
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, s.cancel)
	return f, s, f.connect(s, room), broker
}

// connect opens a session on the first loop of s, and returns its client, whose socket has so much
// room.
func (f *fakeSystem) connect(s *Server, room int) *fakeSocket {
	client := &fakeSocket{room: room}
	newSession(s.loops[0], &arrival{endpoint: s.endpoints[0], peer: &net.TCPAddr{}, socket: f.accept(client)})
	f.jobs[0]()
	f.jobs = nil
	f.round()
	return client
}

// Changed responses lie in memory that sessions of a loop share. What a slow client has not taken of
// one stays as it is while other sessions get theirs, also where it was collected from pieces.
func TestSlowClientsBesideOthers(t *testing.T) {
	for _, pieces := range []int{1, 2} {
		for _, hosts := range []int{1, 100, 270} { // 270: the changed response is larger than the shared memory
			f, s, slow, broker := oneSession(t, 10, func(o *Options) { o.Endpoints[0].Rules = &rewrite.Rules{Addresses: proxied} })
			of := func(id int32, host string) (came, want []byte) {
				r, changed := kmsg.NewPtrMetadataResponse(), kmsg.NewPtrMetadataResponse()
				r.Version, changed.Version = 1, 1
				for range hosts {
					r.Brokers = append(r.Brokers, kmsg.MetadataResponseBroker{NodeID: id, Host: host, Port: 9092})
					changed.Brokers = append(changed.Brokers, kmsg.MetadataResponseBroker{NodeID: id, Host: proxied.Host, Port: 9200 + id})
				}
				return responseFrame(id, r), responseFrame(id, changed)
			}
			came, want := of(1, "slow")
			slow.arrive(request(codec.KeyMetadata, 1, 1))
			f.round()
			for _, piece := range [][]byte{came[:len(came)/pieces], came[len(came)/pieces:]} {
				broker.arrive(piece)
				f.round()
			}
			other := &fakeSocket{room: 1000}
			s.endpoints[0].Dial = func(context.Context) (net.Conn, error) { return f.dial(other), nil }
			fast := f.connect(s, 1<<20)
			fast.arrive(request(codec.KeyMetadata, 1, 2))
			f.round()
			came, wantFast := of(2, "fast")
			other.arrive(came)
			f.round()
			compare(t, "what the fast client got", fast.read(1<<20), wantFast)
			var got []byte
			for f.round() || len(slow.out) > 0 {
				got = append(got, slow.read(1000)...)
			}
			compare(t, "what the slow client got", got, want)
		}
	}
}

// A Produce request with acks 0 has no response to wait for; one that the broker's socket
// has not taken yet is delivered all the same when a bad frame follows.
func TestAcksZeroBeforeABadFrame(t *testing.T) {
	f, _, client, broker := oneSession(t, 10)
	want := produce(3, 1, 0, text(1), nil, make([]byte, 100))
	client.arrive(append(bytes.Clone(want), sized(-1)...))
	var got []byte
	for f.round() || len(broker.out) > 0 {
		got = append(got, broker.read(1000)...)
	}
	compare(t, "what the broker got", got, want)
	if !broker.over() || !client.over() {
		t.Error("the connections are open")
	}
}

// A session that is closed for a bad response accounts for what its client has not taken yet
// of the responses before.
func TestAccountBehindABadResponse(t *testing.T) {
	f, s, client, broker := oneSession(t, 10)
	client.arrive(request(30, 1, 1))
	f.round()
	want := response(1, make([]byte, 100)...)
	broker.arrive(append(bytes.Clone(want), sized(-1)...))
	f.round()
	if total := s.account.total.Load(); total < int64(len(want)-10) {
		t.Errorf("the account has %d bytes, %d wait for the client", total, len(want)-10)
	}
	var got []byte
	for f.round() || len(client.out) > 0 {
		got = append(got, client.read(1000)...)
	}
	compare(t, "what the client got", got, want)
}

// TestSessionModel runs random schedules. After each step: what clients get is what they are
// to get, in order, each byte once; brokers get the clients' requests, in order, unchanged;
// the account is the sum of what sessions keep, and bounded. At the end: nothing is missing
// where nothing was disturbed; a session to which nothing comes has a deadline; and no
// session, descriptor, pipe, waiting flow or byte is left.
func TestSessionModel(t *testing.T) {
	stand.Tier(t, stand.CI)
	null, a := nullFile(t), newModelTLS(t)
	if f := flag.Lookup("rapid.checks"); f.Value.String() == f.DefValue {
		if err := flag.Set("rapid.checks", fmt.Sprint(modelChecks/shrink)); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = flag.Set("rapid.checks", f.DefValue) }()
	}
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, null, a)
		defer w.server.cancel()
		defer w.os.closeAll()
		w.accept()
		for range 10 + w.number(150, "steps") {
			w.step()
		}
		switch w.number(6, "end") {
		case 0, 1:
			w.silent()
		case 2:
			w.shutdown()
		case 3:
			for _, p := range w.pairs {
				w.breakBroker(p)
			}
			w.complete()
		default:
			w.complete()
		}
		w.finish()
	})
}
