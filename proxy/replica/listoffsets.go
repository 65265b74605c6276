// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/rewrite"
	"tiergate/upstream/lookup"
)

const (
	// MaxListOffsets is the largest ListOffsets request that is served, in bytes, and maxServed the number of its
	// partitions that can skip. Kafka's followers request one at a time.
	MaxListOffsets = 16 << 10
	maxServed      = 64
)

// ListOffsets is a request of a replica that Serve must respond to.
type ListOffsets struct {
	req           kmsg.ListOffsetsRequest
	mode          rewrite.ReplicaBootstrap
	clientID      string
	correlationID int32
}

// Take takes each ListOffsets request of the replica first. It returns nil for one that is treated as any client's.
func (f *Follower) Take(frame []byte, mode rewrite.ReplicaBootstrap) *ListOffsets {
	l := &ListOffsets{
		req: kmsg.ListOffsetsRequest{Version: codec.RequestVersion(frame)}, mode: mode, correlationID: codec.RequestCorrelationID(frame),
	}
	clientID, body, err := codec.RequestBody(frame, codec.Flexible)
	if err != nil || l.req.ReadFrom(frame[body:]) != nil || l.req.ReplicaID < 0 {
		return nil
	}
	l.clientID = string(clientID)
	served := false
	for _, t := range l.req.Topics {
		for _, wanted := range t.Partitions {
			p := f.byName[key{t.Topic, wanted.Partition}]
			f.hear(p, wanted.Timestamp)
			served = served || f.paces(l, p, wanted.Timestamp) || f.rewound(t.Topic, wanted)
		}
	}
	if !served {
		return nil
	}
	return l
}

// hear takes what a ListOffsets request says of a replica and its fetcher. p may be nil.
func (f *Follower) hear(p *partition, timestamp int64) {
	if p != nil && f.pace.building == p && timestamp == codec.LatestTimestamp { // the last step of a build
		f.pace.succeed(f.opts.Now())
	} else {
		f.pace.fail(f.opts.Now())
	}
	if p != nil && p.reason != 0 {
		f.post(p, p.reason) // it still tries to build
	}
}

func (f *Follower) rewound(topic string, wanted kmsg.ListOffsetsRequestTopicPartition) bool {
	return wanted.Timestamp == codec.LatestTimestamp && f.rewinds[partitionAt{topic, wanted.Partition, wanted.CurrentLeaderEpoch}]
}

// begins reports whether a timestamp is that of a build which tiergate can take part in.
func (f *Follower) begins(timestamp int64) bool {
	local := timestamp == codec.EarliestLocalTimestamp
	return (local || timestamp == codec.EarliestPendingUploadTimestamp) && (f.highest < 0 || f.highest >= codec.ListOffsetsTiered)
}

// paces reports whether tiergate says when a replica is built: whenever it may have caused that. p may be nil.
func (f *Follower) paces(l *ListOffsets, p *partition, timestamp int64) bool {
	return f.serves(l, p, timestamp) || f.begins(timestamp) && (f.opts.Mover != nil || p != nil && p.rewinds > 0)
}

// serves reports whether tiergate says where a replica starts. p may be nil.
func (f *Follower) serves(l *ListOffsets, p *partition, timestamp int64) bool {
	pending := timestamp == codec.EarliestPendingUploadTimestamp
	switch {
	case !f.begins(timestamp):
		return false
	case l.mode == rewrite.ReplicaBootstrapAlways, p != nil && p.move == moving:
		return true
	case p != nil && p.rewinds > 0 && (pending || p.rewinds > 1):
		return true // the leader's own offset may be why it loses its epochs
	}
	return pending && l.req.Version > codec.ListOffsetsLocal
}

// Serve returns the response. It is nil if the leader turns out to be too old: call Take again.
//
// The request itself, with -4 for -6, is the first lookup, and ctx does not end it. So the leader's own response is
// there before anything else can fail.
func (f *Follower) Serve(ctx context.Context, send RoundTrip, l *ListOffsets) ([]byte, error) {
	f.trim()
	leader := &conn{follower: f, send: send, clientID: l.clientID}
	if f.highest < 0 {
		if err := leader.learnVersions(context.WithoutCancel(ctx)); err != nil || f.highest < codec.ListOffsetsTiered {
			return nil, err
		}
	}
	resp, err := f.ownRequest(l).RequestWith(context.WithoutCancel(ctx), leader)
	if err != nil {
		return nil, err
	}
	requested, served := map[key]kmsg.ListOffsetsRequestTopicPartition{}, 0
	for _, t := range l.req.Topics {
		for _, wanted := range t.Partitions {
			requested[key{t.Topic, wanted.Partition}] = wanted
		}
	}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			got := &t.Partitions[i]
			k := key{t.Topic, got.Partition}
			switch wanted, p := requested[k], f.byName[k]; {
			case f.rewound(t.Topic, wanted) && got.ErrorCode == 0:
				got.Offset = 0
				if p != nil {
					p.endDoubt()
				}
			case f.paces(l, p, wanted.Timestamp) && served < maxServed:
				served++
				f.begin(ctx, leader, l, partitionAt{t.Topic, got.Partition, wanted.CurrentLeaderEpoch}, wanted.Timestamp, got)
			}
		}
	}
	resp.Version = l.req.Version
	frame, err := lookup.ResponseFrame(resp, codec.Flexible)
	if err != nil {
		return nil, err
	}
	codec.PutResponseCorrelationID(frame, l.correlationID)
	return frame, leader.muted
}

// ownRequest returns the request that the leader gets in the place of the follower's. Like every lookup it lacks the
// replica's id, for which another tiergate would serve it.
func (f *Follower) ownRequest(l *ListOffsets) *kmsg.ListOffsetsRequest {
	own := l.req
	own.Version = min(own.Version, f.highest)
	own.ReplicaID = lookup.AnyReplica
	own.Topics = slices.Clone(own.Topics)
	for i := range own.Topics {
		t := &own.Topics[i]
		t.Partitions = slices.Clone(t.Partitions)
		for j, wanted := range t.Partitions {
			if f.serves(l, f.byName[key{t.Topic, wanted.Partition}], wanted.Timestamp) {
				t.Partitions[j].Timestamp = codec.EarliestLocalTimestamp
			}
		}
	}
	return &own
}

// begin lets the build of a replica begin, or puts it off. got is the leader's response.
func (f *Follower) begin(
	ctx context.Context, leader *conn, l *ListOffsets, at partitionAt, timestamp int64, got *kmsg.ListOffsetsResponseTopicPartition,
) {
	k := key{at.topic, at.index}
	serves := f.serves(l, f.byName[k], timestamp)
	if got.ErrorCode != 0 || got.Offset < 0 {
		if serves {
			refusal := Decision{Outcome: BrokerError, Start: -1, Local: -1, ErrorCode: got.ErrorCode}
			f.report(&partition{partitionAt: at, replica: l.req.ReplicaID}, Event{Decision: refusal})
		}
		return
	}
	p := f.partition(f.byName, k, l.req.ReplicaID, at.leaderEpoch)
	if !f.pace.admits(p, f.opts.Now()) {
		// The follower logs this error without a stack trace, and tries again after its backoff.
		got.ErrorCode = kerr.UnknownLeaderEpoch.Code
		got.Offset = -1
		got.LeaderEpoch = -1
		return
	}
	if serves {
		f.serve(ctx, leader, p, at, timestamp, got)
		f.session.awaitServed(p, f.opts.Now())
	}
	if got.ErrorCode == 0 {
		f.pace.begin(p, f.opts.Now())
		f.opts.Board.keep(f.statusKey(p), f.opts.Now())
	}
}
