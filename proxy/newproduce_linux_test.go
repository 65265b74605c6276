// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/tierlog"
)

// newProduce is a Produce request of a version that nobody knows yet, with acks where version
// 13 has it.
func newProduce(id int32, acks byte) []byte {
	frame := request(codec.KeyProduce, codec.ProduceKnown+1, id)
	// An empty tag section of the header, no transactional id, acks.
	return frameOf(append(frame[codec.SizeLen:], 0, 0, acks, acks)...)
}

// A Produce version that is newer than known may have acks elsewhere: whether its requests
// have responses, the responses tell. What they are seems to be (acks) is once right and
// once wrong.
func TestProduceOfANewVersion(t *testing.T) {
	const yes, no = 0xff, 0
	for _, c := range []struct {
		name            string
		acks, responded []byte
	}{
		{"acks are where they were", []byte{no, yes, no, no, yes}, []byte{no, yes, no, no, yes}},
		{"all have responses", []byte{no, yes, no, no, yes}, []byte{yes, yes, yes, yes, yes}},
		{"none has a response", []byte{no, yes, no, no, yes}, []byte{no, no, no, no, no}},
		{"the other way round", []byte{no, yes, no, no, yes}, []byte{yes, no, yes, yes, no}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f, s, client, broker := oneSession(t, 1<<20)
			var sent, want []byte
			for i := range int32(5) {
				sent = append(sent, newProduce(i, c.acks[i])...)
				if c.responded[i] == yes {
					want = append(want, response(i, 'p')...)
				}
			}
			sent = append(sent, request(30, 1, 5)...)
			want = append(want, response(5, 'x')...)
			client.arrive(sent)
			f.round()
			compare(t, "what the broker got", broker.read(1<<20), sent)
			var got []byte
			for _, b := range want { // byte by byte
				broker.arrive([]byte{b})
				f.round()
				got = append(got, client.read(1<<20)...)
			}
			compare(t, "what the client got", got, want)
			if se := only(s.loops[0]); se == nil || !se.idle() || se.exchanges.n != 0 {
				t.Error("the session is not idle")
			}
		})
	}
}

// Requests that seem to have no response keep nothing: no memory, no idle session, no drain.
// A response with the id of none of them is a fault.
func TestProduceOfANewVersionWithoutResponses(t *testing.T) {
	f, s, client, broker := oneSession(t, 1<<20)
	for range 3 * maxSilent {
		client.arrive(newProduce(7, 0))
		f.round()
		broker.read(1 << 20)
	}
	se := only(s.loops[0])
	if se == nil || se.requests.stall != stallNone || se.exchanges.n > maxSilent || !se.idle() {
		t.Fatalf("the session: %+v", se)
	}
	client.arrive(request(30, 1, 8))
	f.round()
	broker.arrive(response(8))
	f.round()
	compare(t, "the response", client.read(100), response(8))
	client.arrive(bytes.Join([][]byte{newProduce(9, 0), request(30, 1, 10)}, nil))
	f.round()
	broker.read(1 << 20)
	broker.arrive(response(11))
	f.round()
	tickOn(f, s, 5*time.Second)
	if got := testutil.ToFloat64(s.metrics.ended.WithLabelValues(reasonOrder.String())); got != 1 {
		t.Errorf("%v sessions ended as out of order, want 1", got)
	}
}

// The broker's silence during a lookup is noticed although Produce requests that may have no
// response came before it.
func TestLookupTimeoutBehindProduceOfANewVersion(t *testing.T) {
	f, s, client, _ := oneSession(t, 1<<20)
	old := &oldBroker{logs: map[string][]*tierlog.Log{"u": {tieredWithoutUploads()}}}
	client.arrive(append(newProduce(1, 0), frameOfRequest(old.offsetsRequest(11, -6), 2)...))
	f.round()
	tickOn(f, s, 25*time.Second)
	if got := testutil.ToFloat64(s.metrics.ended.WithLabelValues(reasonLookupTimeout.String())); got != 1 {
		t.Errorf("%v sessions ended for the lookup, want 1", got)
	}
}

// A broker may take as long as the client waits for a lookup that also requests offsets by time, which
// it may have to find in remote storage. For others it may not.
func TestLookupTimeoutWithTimes(t *testing.T) {
	for _, times := range []bool{true, false} {
		f, s, client, broker := oneSession(t, 1<<20)
		uploaded := tierlog.Vectors()[3].Log()
		old := &oldBroker{max: 10, logs: map[string][]*tierlog.Log{"u": {uploaded, uploaded}}}
		req := old.offsetsRequest(11, -6)
		if times {
			req.Topics[0].Partitions[1].Timestamp = 1_700_000_000_000
		}
		client.arrive(frameOfRequest(req, 1))
		silent := false
		serve := func() {
			for f.round() {
				for sent := broker.read(1 << 20); len(sent) > 0; {
					frame := sent[:codec.SizeLen+codec.Size(sent)]
					sent = sent[len(frame):]
					resp, _ := old.respond(frame)
					if !silent && strings.Contains(old.requested()[len(old.requested())-1], " -5") {
						silent = true
						f.round() // it gets the responses before this one
						tickOn(f, s, 25*time.Second)
					}
					broker.arrive(resp)
				}
			}
		}
		serve()
		if got := client.read(1 << 20); len(got) > 0 != times || !silent {
			t.Errorf("with times %v: after 25 s the client got %x", times, got)
		}
	}
}

// A lookup behind such a Produce request never has its correlation id: the response to the lookup
// would pass as that of the Produce request.
func TestLookupBehindProduceOfANewVersion(t *testing.T) {
	f, _, client, broker := oneSession(t, 1<<20)
	old := &oldBroker{logs: map[string][]*tierlog.Log{"u": {tieredWithoutUploads()}}}
	client.arrive(frameOfRequest(&kmsg.ApiVersionsRequest{Version: 3}, 0))
	f.round()
	broker.read(1 << 20)
	broker.arrive(responseFrame(0, versionsResponse(3, 10)))
	f.round()
	client.read(1 << 20)
	client.arrive(slices.Concat(newProduce(1, 0), newProduce(2, 0), frameOfRequest(old.offsetsRequest(11, -6), 3)))
	f.round()
	broker.read(len(newProduce(1, 0)) + len(newProduce(2, 0)))
	if lookup := broker.read(1 << 20); codec.RequestCorrelationID(lookup) != 3 {
		t.Errorf("the first lookup is %x, want correlation id 3", lookup)
	}
}

// tickOn lets time pass second by second.
func tickOn(f *fakeSystem, s *Server, d time.Duration) {
	for ; d > 0; d -= time.Second {
		f.now = f.now.Add(time.Second)
		s.loops[0].tick(f.now)
	}
}
