// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/recorder"
)

// differential sends requests to the same broker twice, through tiergate that always synthesises and
// directly, and compares the whole responses, byte by byte but for the throttle time.
type differential struct {
	proxied, native *kafka.Conn
	// versions are those at which each request goes through tiergate. The broker always gets version 11.
	versions    []int16
	replicaIDs  []int32
	comparisons int
	different   int
	repeated    int // because a lookup by time timed out in the broker
}

// maxShown bounds the failures that are printed.
const maxShown = 20

// compare sends a request both ways, one after the other.
func (d *differential) compare(t *testing.T, ctx context.Context, what string, req *kmsg.ListOffsetsRequest) {
	t.Helper()
	for _, version := range d.versions {
		req := new(*req)
		req.Version = version
		d.comparisons++
		got, want := send(t, ctx, d.proxied, req), d.expected(t, ctx, req)
		for d.remoteReadTimedOut(t, req, got) || d.remoteReadTimedOut(t, req, want) {
			d.repeated++
			got, want = send(t, ctx, d.proxied, req), d.expected(t, ctx, req)
		}
		d.judge(t, what, req, got, want)
	}
}

// judge fails if two responses differ.
func (d *differential) judge(t *testing.T, what string, req *kmsg.ListOffsetsRequest, got, want []byte) {
	t.Helper()
	if bytes.Equal(got, want) {
		return
	}
	d.different++
	if d.different > maxShown {
		return
	}
	t.Errorf("%s, version %d:\nthrough tiergate %+v\nnative           %+v\n%x\n%x",
		what, req.Version, results(decoded(t, req, got)), results(decoded(t, req, want)), got, want)
}

// remoteReadTimedOut says whether a lookup by time in the remote storage ended in
// REQUEST_TIMED_OUT, which a busy broker returns now and then, with or without a proxy
// (DelayedRemoteListOffsets). It says nothing of the log, so the request is repeated.
func (d *differential) remoteReadTimedOut(t *testing.T, req *kmsg.ListOffsetsRequest, frame []byte) bool {
	t.Helper()
	timedOut := make(map[string]bool)
	for _, a := range results(decoded(t, req, frame)) {
		if a.errorCode == kerr.RequestTimedOut.Code {
			timedOut[a.topic] = true
		}
	}
	for _, topic := range req.Topics {
		for _, p := range topic.Partitions {
			byTime := p.Timestamp >= 0 || p.Timestamp == codec.MaxTimestamp
			if byTime && timedOut[topic.Topic] {
				return true
			}
		}
	}
	return false
}

// decoded decodes a ListOffsets response.
func decoded(t *testing.T, req *kmsg.ListOffsetsRequest, frame []byte) *kmsg.ListOffsetsResponse {
	t.Helper()
	resp, err := kafka.DecodeResponse(int16(kmsg.ListOffsets), req.Version, frame)
	must(t, err)
	return resp.(*kmsg.ListOffsetsResponse)
}

// send sends a request, and returns what receive returns.
func send(t *testing.T, ctx context.Context, c *kafka.Conn, req *kmsg.ListOffsetsRequest) []byte {
	t.Helper()
	ids, err := c.Send(ctx, req)
	must(t, err)
	return receive(t, ctx, c, req, ids[0])
}

// receive returns the raw response with correlation id and throttle time set to 0, after a
// check of the correlation id. The throttle time is the first field of the body.
func receive(t *testing.T, ctx context.Context, c *kafka.Conn, req *kmsg.ListOffsetsRequest, id int32) []byte {
	t.Helper()
	frame, err := c.Receive(ctx)
	must(t, err)
	if got := codec.ResponseCorrelationID(frame); got != id {
		t.Fatalf("correlation id %d came back as %d: %x", id, got, frame)
	}
	codec.PutResponseCorrelationID(frame, 0)
	body, err := codec.ResponseBody(frame, codec.EncodingOf(req.Version, firstFlexible))
	must(t, err)
	if req.Version >= firstWithThrottleTime {
		binary.BigEndian.PutUint32(frame[body:], 0)
	}
	return frame
}

// round compares everything once, on new connections: after a restart of the broker the
// old ones are gone.
func (d *differential) round(t *testing.T, ctx context.Context, s *rig, rng *rand.Rand) {
	t.Helper()
	d.proxied, d.native = dial(t, ctx, s.directA.Address()), dial(t, ctx, s.cluster.Node(nodeID).Address())
	epochs := s.leaderEpochs(t, ctx)
	d.states(t, ctx, s, epochs)
	d.errors(t, ctx, s)
	d.mixes(t, ctx, s, epochs, rng)
	d.checkSynthesised(t, ctx, s)
}

// checkSynthesised makes sure that the responses were composed: no -6 reached the broker
// through tiergate, which this broker would have served itself.
func (d *differential) checkSynthesised(t *testing.T, ctx context.Context, s *rig) {
	t.Helper()
	d.proxied.Close()
	must(t, s.directB.AwaitEnd(ctx))
	lookups := 0
	for _, session := range s.directB.Sessions() {
		for _, f := range session.Frames(recorder.ToBroker) {
			if codec.RequestKey(f.Bytes) != int16(kmsg.ListOffsets) {
				continue
			}
			list, _, err := decodeListOffsets(f.Bytes)
			must(t, err)
			lookups++
			for _, topic := range list.Topics {
				for _, p := range topic.Partitions {
					if p.Timestamp == codec.EarliestPendingUploadTimestamp {
						t.Fatalf("tiergate passed -6 on: %x", f.Bytes)
					}
				}
			}
		}
	}
	if want := 4 * len(s.logs); lookups < want {
		t.Fatalf("tiergate made %d lookups, which is too few to be true", lookups)
	}
	s.directB.Forget()
	s.directA.Forget()
}

// replicaIDs are a consumer, Kafka's debugging consumer, the broker itself, and a broker
// that there is not. The last two may send it without ClusterAction here: an authorizer
// would want it, and there is none.
var replicaIDs = []int32{consumer, -2, nodeID, 7}

// states compares -6 alone, for every log, reader and current leader epoch.
func (d *differential) states(t *testing.T, ctx context.Context, s *rig, epochs map[string]int32) {
	t.Helper()
	for _, l := range s.logs {
		epoch := epochs[l.Topic]
		for _, isolation := range []int8{readUncommitted, readCommitted} {
			for _, replicaID := range d.replicaIDs {
				for _, current := range []int32{anyEpoch, epoch, epoch - 1, epoch + 1} {
					what := fmt.Sprintf("log state %q, isolation level %d, replica id %d, current leader epoch %d of %d",
						l.State.Name, isolation, replicaID, current, epoch)
					d.compare(t, ctx, what, listOffsets(11, replicaID, isolation, want{l.Topic, 0, -6, current}))
				}
			}
		}
	}
}

// errors compares what brokers refuse, alone and beside good partitions.
func (d *differential) errors(t *testing.T, ctx context.Context, s *rig) {
	t.Helper()
	good, other := s.logs[3].Topic, s.logs[6].Topic
	for name, wants := range map[string][]want{
		"unknown topic":                     {pending("no-such-topic")},
		"unknown topic beside a good one":   {pending(good), pending("no-such-topic"), pending(other)},
		"unknown partition":                 {{good, 17, -6, anyEpoch}},
		"unknown and good partition":        {{good, 0, -6, anyEpoch}, {good, 17, -6, anyEpoch}},
		"negative partition":                {{good, -1, -6, anyEpoch}},
		"empty topic name":                  {pending("")},
		"impossible topic name":             {pending("no/such topic")},
		"partition twice":                   {pending(good), pending(good)},
		"partition three times":             {pending(good), pending(good), pending(good), pending(other)},
		"partition twice, -6 and -1":        {pending(good), {good, 0, -1, anyEpoch}},
		"partition twice, -1 and -2":        {{good, 0, -1, anyEpoch}, {good, 0, -2, anyEpoch}, pending(other)},
		"topic in two places":               {pending(good), pending(other), pending(good)},
		"unknown negative timestamps":       {{good, 0, -7, anyEpoch}},
		"unknown negative timestamp and -6": {{good, 0, -7, anyEpoch}, pending(other)},
		"smallest timestamp and -6":         {{good, 0, -1 << 63, anyEpoch}, pending(other)},
		"impossible current leader epoch":   {{good, 0, -6, -17}},
		"internal topic":                    {pending("__remote_log_metadata"), pending(good)},
		"no topics":                         nil,
	} {
		d.compare(t, ctx, name, listOffsets(11, consumer, readUncommitted, wants...))
		d.compare(t, ctx, name+", read committed", listOffsets(11, consumer, readCommitted, wants...))
	}
	noPartitions := listOffsets(11, consumer, readUncommitted, pending(good), pending(other))
	noPartitions.Topics[0].Partitions = nil
	d.compare(t, ctx, "a topic without partitions", noPartitions)
	strange := listOffsets(11, consumer, 9, pending(good))
	d.compare(t, ctx, "isolation level 9", strange)
}

// mixes compares random requests: any topics, timestamps, epochs, in any order, with
// some partitions twice.
func (d *differential) mixes(t *testing.T, ctx context.Context, s *rig, epochs map[string]int32, rng *rand.Rand) {
	t.Helper()
	now := time.Now().UnixMilli()
	timestamps := []int64{-6, -6, -6, -5, -4, -3, -2, -1, -7, 0, now - 3_600_000, now + 3_600_000}
	for i := range 60 {
		var wants []want
		for range 1 + rng.IntN(2*len(s.logs)) {
			w := want{topic: s.logs[rng.IntN(len(s.logs))].Topic, timestamp: timestamps[rng.IntN(len(timestamps))], epoch: anyEpoch}
			switch rng.IntN(12) {
			case 0:
				w.topic = fmt.Sprintf("no-such-topic-%d", rng.IntN(3))
			case 1:
				w.partition = int32(rng.IntN(3))
			case 2, 3, 4:
				w.epoch = epochs[w.topic] - 1 + int32(rng.IntN(3))
			}
			wants = append(wants, w)
		}
		req := listOffsets(11, d.replicaIDs[rng.IntN(len(d.replicaIDs))], int8(rng.IntN(2)), wants...)
		d.compare(t, ctx, fmt.Sprintf("mix %d: %+v", i, wants), req)
	}
}

var seedFlag = flag.Uint64("seed", 1, "seed of the random requests; 0: a new one")

// seed returns the seed of the random requests, and logs it.
func seed(t *testing.T) uint64 {
	t.Helper()
	chosen := cmp.Or(*seedFlag, rand.Uint64())
	t.Logf("seed of the random requests: %d", chosen)
	return chosen
}

// testDifferential is the main proof: the rules of -6 over lookups against
// the native response, on the same log of the same broker. The second round finds what tiergate has kept from the first,
// and each restart of the broker adds a round.
func testDifferential(t *testing.T, ctx context.Context, s *rig, restarts int) {
	rng := rand.New(rand.NewPCG(seed(t), 0))
	d := differential{versions: []int16{codec.ListOffsetsPendingUpload}, replicaIDs: replicaIDs}
	for range 2 {
		d.round(t, ctx, s, rng)
	}
	for range restarts {
		s.restart(t, ctx)
		d.round(t, ctx, s, rng)
	}
	t.Logf("differential: %d comparisons, %d different", d.comparisons, d.different)
	t.Logf("%d requests were repeated because a lookup by time in the remote storage timed out", d.repeated)
	if d.comparisons < 1000 {
		t.Errorf("%d comparisons are fewer than 1000", d.comparisons)
	}
}
