// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/rewrite"
)

// This file simulates a leader and its follower for one partition. internal/e2e/replicas has real ones.

const self, third = 2, 3

var topicID = [16]byte{'t'}

// span is an aborted transaction or a remote segment, with its first and last offset.
type span struct{ first, last int64 }

type leader struct {
	start, local, tiered, end int64
	// epoch is the leader's own, from epochStart on. Earlier records have epoch 0.
	epoch      int32
	epochStart int64
	remote     []span
	aborted    []span
	isr        []int32
	highest    int16
	// oldFormat: its records have no epochs.
	oldFormat, copyDisabled bool
	// thirdLog is the log start and end of the third replica; nil while that is offline.
	thirdLog *span
	removing []int32
	// change may alter each response, and sent counts the requests by key.
	change func(kmsg.Response)
	sent   map[kmsg.Key]int
}

// usualLeader has segments of 100 records. It is local from 100 on, uploaded up to 399, and ends at 450.
func usualLeader() *leader {
	return &leader{
		local: 100, tiered: 399, end: 450, epoch: 1, isr: []int32{1, third}, highest: 10, sent: map[kmsg.Key]int{},
		remote: []span{{0, 99}, {100, 199}, {200, 299}, {300, 399}},
	}
}

func (l *leader) epochAt(offset int64) int32 {
	switch {
	case offset < 0, l.oldFormat:
		return -1
	case offset < l.epochStart:
		return 0
	}
	return l.epoch
}

func (l *leader) refuses(epoch int32) int16 {
	switch {
	case epoch > l.epoch:
		return kerr.UnknownLeaderEpoch.Code
	case epoch >= 0 && epoch < l.epoch:
		return kerr.FencedLeaderEpoch.Code
	}
	return 0
}

// Request implements kmsg.Requestor for all but the Fetch of a follower.
func (l *leader) Request(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
	l.sent[kmsg.Key(request.Key())]++
	response := request.ResponseKind()
	switch resp := response.(type) {
	case *kmsg.ApiVersionsResponse:
		resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: codec.KeyListOffsets, MaxVersion: l.highest}}
	case *kmsg.MetadataResponse:
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new("t"), TopicID: topicID, Partitions: []kmsg.MetadataResponseTopicPartition{
			{LeaderEpoch: l.epoch, Replicas: []int32{1, self, third}, ISR: l.isr},
		}}}
		if l.thirdLog != nil {
			resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: third}}
		}
	case *kmsg.DescribeConfigsResponse:
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{Configs: []kmsg.DescribeConfigsResponseResourceConfig{
			{Name: "remote.log.copy.disable", Value: new(fmt.Sprint(l.copyDisabled))},
		}}}
	case *kmsg.OffsetForLeaderEpochResponse:
		resp.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{{Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: l.epochStart}}}}
	case *kmsg.ListOffsetsResponse:
		if request.GetVersion() > l.highest {
			return nil, errors.New("unsupported version")
		}
		wanted := request.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0]
		offset := map[int64]int64{-1: l.end, -2: l.start, -4: l.local, -5: l.tiered, -6: max(l.tiered+1, l.start)}[wanted.Timestamp]
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{
			{ErrorCode: l.refuses(wanted.CurrentLeaderEpoch), Offset: offset, LeaderEpoch: l.epochAt(offset)},
		}}}
	case *kmsg.FetchResponse:
		req := request.(*kmsg.FetchRequest)
		if req.ReplicaID != -1 || req.IsolationLevel != 1 || req.SessionEpoch != -1 || req.MaxBytes != 1 || req.MaxWaitMillis != 0 {
			panic(fmt.Sprintf("the lookup is %+v", req))
		}
		p := kmsg.FetchResponseTopicPartition{
			LastStableOffset: l.end, RecordBatches: make([]byte, 2*FetchFront), AbortedTransactions: []kmsg.FetchResponseTopicPartitionAbortedTransaction{},
		}
		for _, a := range l.aborted {
			if a.last >= req.Topics[0].Partitions[0].FetchOffset {
				p.AbortedTransactions = append(p.AbortedTransactions, kmsg.FetchResponseTopicPartitionAbortedTransaction{FirstOffset: a.first})
			}
		}
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: "t", Partitions: []kmsg.FetchResponseTopicPartition{p}}}
	}
	if l.change != nil {
		l.change(response)
	}
	return response, nil
}

// ownClient implements Brokers.
type ownClient struct{ *leader }

func (c ownClient) Request(_ context.Context, _ int32, request kmsg.Request) (kmsg.Response, error) {
	switch req := request.(type) {
	case *kmsg.ListOffsetsRequest:
		offset := map[int64]int64{-2: c.thirdLog.first, -1: c.thirdLog.last}[req.Topics[0].Partitions[0].Timestamp]
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: offset}}}}}, nil
	case *kmsg.ListPartitionReassignmentsRequest:
		return &kmsg.ListPartitionReassignmentsResponse{Topics: []kmsg.ListPartitionReassignmentsResponseTopic{{
			Partitions: []kmsg.ListPartitionReassignmentsResponseTopicPartition{{RemovingReplicas: c.removing}},
		}}}, nil
	}
	return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{{
		Configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: "remote.log.copy.disable", Value: new(fmt.Sprint(c.copyDisabled))}},
	}}}, nil
}

func (l *leader) roundTrip(ctx context.Context, frame []byte) ([]byte, error) {
	req := kmsg.RequestForKey(codec.RequestKey(frame))
	req.SetVersion(codec.RequestVersion(frame))
	encoding, header := codec.Classic, codec.ResponseFixedLen
	if req.IsFlexible() {
		encoding, header = codec.Flexible, header+1
	}
	_, body, err := codec.RequestBody(frame, encoding)
	if err = errors.Join(err, req.ReadFrom(frame[body:])); err != nil {
		panic(err)
	}
	resp, err := l.Request(ctx, req)
	if err != nil {
		return nil, err
	}
	out := resp.AppendTo(make([]byte, header))
	return out[:min(len(out), FetchFront)], nil
}

// world is a follower behind tiergate. Each step is one Fetch, and a second.
type world struct {
	*leader
	now      time.Time
	mode     rewrite.ReplicaBootstrap
	board    Board
	mover    Mover
	follower *Follower
	events   []Event

	// The follower's log. epochsFrom is where its epochs begin, or -1 without any.
	base, logEnd, epochsFrom int64
	// What its fetcher believes.
	offset    int64
	hasEpochs bool
	// lastTiered is KIP-1023. blind: it sees no remote segment. noStorage: it cannot download.
	lastTiered, blind, noStorage bool
	// harm is the first thing that must never happen.
	harm   string
	builds int
}

func newWorld(l *leader, mode rewrite.ReplicaBootstrap, mover Mover) *world {
	w := &world{leader: l, now: time.Unix(1e9, 0), mode: mode, mover: mover, epochsFrom: -1}
	w.connect()
	return w
}

// connect gives the follower a new connection.
func (w *world) connect() {
	w.follower = NewFollower(Options{
		Brokers: ownClient{w.leader}, Mover: w.mover, Board: &w.board, Now: func() time.Time { return w.now },
		Report: func(e Event) { w.events = append(w.events, e) },
	})
}

// elect begins a leader epoch, at which the follower reads its log again.
func (w *world) elect() {
	w.epoch++
	w.reread()
}

func (w *world) reread() { w.offset, w.hasEpochs = w.logEnd, w.epochsFrom >= 0 }

func (w *world) dropLog(start int64) { w.base, w.logEnd, w.epochsFrom = start, start, -1 }

func (w *world) truncate(offset int64) {
	if w.logEnd = offset; offset < w.base {
		w.dropLog(offset)
	}
	w.reread()
}

func (w *world) inSync() bool { return slices.Contains(w.isr, self) }

func (w *world) frame() []byte {
	from := kmsg.NewFetchRequestTopicPartition()
	if from.CurrentLeaderEpoch, from.FetchOffset = w.epoch, w.offset; w.hasEpochs {
		from.LastFetchedEpoch = 0
	}
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaState.ID = 17, self
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: topicID, Partitions: []kmsg.FetchRequestTopicPartition{from}}}
	return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
}

func (w *world) step() {
	w.now = w.now.Add(time.Second)
	frame := w.frame()
	var edits *Edits
	if w.mode != rewrite.ReplicaBootstrapOff && !w.follower.Passes(frame) {
		edits, _ = w.follower.Fetch(context.Background(), w.roundTrip, frame)
	}
	var code int16
	eachRow(frame, func(r row) {
		switch code = w.refuses(r.leaderEpoch()); {
		case code != 0:
		case r.offset() < w.start, r.offset() > w.end:
			code = kerr.OffsetOutOfRange.Code
		case r.offset() < w.local:
			code = kerr.OffsetMovedToTieredStorage.Code
		}
	})
	if edits != nil {
		fields := make([]byte, 30)
		fields[5] = byte(code)
		edits.Topic(topicID[:])
		edits.Partition(fields)
		code = int16(fields[5])
	}
	switch code {
	case 0:
		w.copy()
	case kerr.OffsetOutOfRange.Code:
		w.outOfRange()
	case kerr.OffsetMovedToTieredStorage.Code:
		if w.lastTiered && w.logEnd == 0 {
			w.build(codec.EarliestPendingUploadTimestamp)
		} else {
			w.build(codec.EarliestLocalTimestamp)
		}
	}
}

func (w *world) copy() {
	if w.offset != w.logEnd {
		w.harm = fmt.Sprintf("records for %d fail the log that ends at %d", w.offset, w.logEnd)
		return
	}
	if w.offset == w.end && !w.inSync() {
		w.isr = append(w.isr, self)
	}
	if w.offset < w.end && w.epochsFrom < 0 && !w.oldFormat {
		w.epochsFrom = w.offset
	}
	if w.epochsFrom > w.start || w.epochsFrom < 0 && w.offset > w.start && !w.oldFormat {
		w.harm = fmt.Sprintf("the leader counts a replica at %d whose epochs begin at %d", w.offset, w.epochsFrom)
	}
	w.logEnd = min(w.end, w.logEnd+50)
	w.reread()
}

func (w *world) listOffset(timestamp int64) (int64, bool) {
	req := &kmsg.ListOffsetsRequest{Version: w.highest, ReplicaID: self, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: w.epoch, Timestamp: timestamp}},
	}}}
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
	var out []byte
	var err error
	if l := w.follower.Take(frame, w.mode); l != nil && w.mode != rewrite.ReplicaBootstrapOff {
		out, err = w.follower.Serve(context.Background(), w.roundTrip, l)
	}
	if out == nil && err == nil {
		out, err = w.roundTrip(context.Background(), frame)
	}
	resp := kmsg.ListOffsetsResponse{Version: req.Version}
	if err != nil || resp.ReadFrom(out[codec.ResponseFixedLen+1:]) != nil {
		return 0, false
	}
	got := resp.Topics[0].Partitions[0]
	return got.Offset, got.ErrorCode == 0
}

func (w *world) outOfRange() {
	end, ok := w.listOffset(codec.LatestTimestamp)
	switch {
	case !ok:
	case w.lastTiered && w.logEnd == 0 && end != 0:
		w.build(codec.EarliestPendingUploadTimestamp)
	case end < w.logEnd:
		if w.inSync() {
			w.harm = "a replica in the ISR is truncated"
		}
		w.truncate(end)
	default:
		if w.start > w.logEnd {
			w.dropLog(w.start)
		}
		w.reread()
	}
}

func (w *world) build(timestamp int64) {
	w.builds++
	start, ok := w.listOffset(timestamp)
	if !ok || w.blind {
		return
	}
	for _, segment := range slices.Backward(w.remote) {
		if segment.first < start && start-1 <= segment.last && segment.last >= w.start {
			if w.dropLog(segment.last + 1); !w.noStorage {
				w.epochsFrom = 0
				w.reread()
			}
			return
		}
	}
}

// run takes steps until the follower is in sync, and returns their number, or -1 after limit.
func (w *world) run(limit int) int {
	for n := range limit {
		if w.step(); w.inSync() {
			return n + 1
		}
	}
	return -1
}

// story lists the events in words.
func (w *world) story() (all []string) {
	for _, e := range w.events {
		all = append(all, [...]string{
			Decided: fmt.Sprint(e.Decision.Outcome, " ", e.Decision.Start), Built: fmt.Sprint("built ", e.Decision.Start),
			HeldBack: "held " + e.Reason.String(), Released: "released",
		}[e.Kind])
	}
	return all
}

// always is a Mover with one choice.
type always struct{ choice Choice }

func (a *always) Choose(_ context.Context, all []Candidate) []Choice {
	return slices.Repeat([]Choice{a.choice}, len(all))
}

func (*always) Observe(Event) {}
