// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/rewrite"
)

const (
	// patience is how long a follower gets the same X. It doubles maxDoublings times, since a broker that has just
	// started can build from no offset. lastPatience is for a follower that has shown that it can.
	patience     = 10 * time.Second
	maxDoublings = 3
	lastPatience = 3 * time.Second
	// refusalTTL is how long a decision against a skip serves the follower's retries.
	refusalTTL = 5 * time.Second
	// maxMisses is how often a follower may start at another offset than X before it gets L.
	maxMisses = 2

	// MaxListOffsets is the largest ListOffsets request that is served, in bytes, and maxServed the number of its
	// partitions that can skip. Kafka's followers request one at a time.
	MaxListOffsets = 16 << 10
	maxServed      = 64
)

// underWay reports whether the next Fetch of the replica matters.
func (p *partition) underWay() bool { return p.state != copying || p.move != unmoved }

// follow takes what a Fetch says of the replica's start.
func (f *Follower) follow(c *check) {
	p := c.p
	p.retried = true
	// A build leaves epochs, and an offset that is at least the one that was given.
	if built := c.hasEpochs() && c.offset() >= p.decision.Start; !built {
		if p.move == unmoved { // else the offset may be that of a log which is gone
			p.becomeUnbuilt()
		}
		return
	}
	switch p.state {
	case offered, withdrawn:
		if c.offset() > p.decision.Start {
			p.becomeMissed()
			return
		}
		f.report(p, Event{Kind: Built, Decision: p.decision})
		p.becomeStarted()
		p.move.becomeUnmoved()
	case probing:
		if p.able {
			p.becomeStarted()
		} else {
			p.becomeRecovered()
		}
	case refused, atLogStart, chosen, recovered:
		p.becomeStarted()
	case copying, missed:
	}
}

// decide applies the rule, and keeps the decision for the follower's retries.
func (f *Follower) decide(ctx context.Context, leader *conn, p *partition, t *topic, log leaderLog) {
	q := Question{Leader: leader, Brokers: f.opts.Brokers, Topic: p.topic, Partition: p.index, Replica: p.replica, LeaderEpoch: p.leaderEpoch}
	d := Decision{Outcome: SegmentOverlap, Start: log.local.offset, Local: log.local.offset}
	switch {
	case p.misses >= maxMisses:
	case f.opts.Board.paused(f.pause(Timeout), f.opts.Now()):
		d.Outcome = Timeout
	default:
		if d = q.decideFor(ctx, t, log); d.Outcome == Timeout {
			f.opts.Board.pause(f.pause(Timeout), f.opts.Now().Add(timeoutPause))
		}
	}
	p.becomeDecided(d, log, f.opts.Now())
}

// ListOffsets is a request of a replica that Serve must respond to.
type ListOffsets struct {
	req           kmsg.ListOffsetsRequest
	mode          rewrite.ReplicaBootstrap
	clientID      string
	correlationID int32
}

// Take takes each ListOffsets request of the replica first. It returns nil for one that is treated as any client's.
func (f *Follower) Take(frame []byte, mode rewrite.ReplicaBootstrap) *ListOffsets {
	l := &ListOffsets{req: kmsg.ListOffsetsRequest{Version: codec.RequestVersion(frame)}, mode: mode, correlationID: codec.RequestCorrelationID(frame)}
	clientID, body, err := codec.RequestBody(frame, codec.Flexible)
	if err != nil || l.req.ReadFrom(frame[body:]) != nil || l.req.ReplicaID < 0 {
		return nil
	}
	l.clientID = string(clientID)
	served := false
	for _, t := range l.req.Topics {
		for _, wanted := range t.Partitions {
			p := f.byName[key{t.Topic, wanted.Partition}]
			if p != nil && p.reason != 0 {
				f.post(p, p.reason) // it still tries to build
				if p.move == returning {
					p.move.becomeUnmoved() // it reads its log end for this request
				}
			}
			served = served || f.serves(l, p, wanted.Timestamp) || f.rewound(t.Topic, wanted)
		}
	}
	if !served {
		return nil
	}
	return l
}

func (f *Follower) rewound(topic string, wanted kmsg.ListOffsetsRequestTopicPartition) bool {
	return wanted.Timestamp == codec.LatestTimestamp && f.rewinds[partitionAt{topic, wanted.Partition, wanted.CurrentLeaderEpoch}]
}

// serves reports whether tiergate says where a replica starts. p may be nil.
func (f *Follower) serves(l *ListOffsets, p *partition, timestamp int64) bool {
	pending := timestamp == codec.EarliestPendingUploadTimestamp
	switch {
	case !pending && timestamp != codec.EarliestLocalTimestamp, f.highest >= 0 && f.highest < codec.ListOffsetsTiered:
		return false
	case l.mode == rewrite.ReplicaBootstrapAlways, p != nil && p.move == moving:
		return true
	case p != nil && p.rewinds > 0 && (pending || p.rewinds > 1):
		return true // the leader's own offset may be why it loses its epochs
	}
	return pending && l.req.Version > codec.ListOffsetsLocal && l.req.Version < codec.ListOffsetsPendingUpload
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
	own := l.req
	own.Version, own.Topics = min(own.Version, f.highest), nil
	requested := map[key]kmsg.ListOffsetsRequestTopicPartition{}
	for _, t := range l.req.Topics {
		t.Partitions = append([]kmsg.ListOffsetsRequestTopicPartition(nil), t.Partitions...)
		for i, wanted := range t.Partitions {
			k := key{t.Topic, wanted.Partition}
			if f.serves(l, f.byName[k], wanted.Timestamp) {
				t.Partitions[i].Timestamp, requested[k] = codec.EarliestLocalTimestamp, wanted
			} else if f.rewound(t.Topic, wanted) {
				requested[k] = wanted
			}
		}
		own.Topics = append(own.Topics, t)
	}
	resp, err := own.RequestWith(context.WithoutCancel(ctx), leader)
	if err != nil {
		return nil, err
	}
	served := 0
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			got := &t.Partitions[i]
			switch wanted, ok := requested[key{t.Topic, got.Partition}]; {
			case !ok:
			case wanted.Timestamp == codec.LatestTimestamp:
				if got.ErrorCode == 0 {
					got.Offset = 0
				}
			case served < maxServed:
				served++
				f.serve(ctx, leader, partitionAt{t.Topic, got.Partition, wanted.CurrentLeaderEpoch}, l.req.ReplicaID, wanted.Timestamp, got)
			}
		}
	}
	resp.Version = l.req.Version
	frame := resp.AppendTo(make([]byte, codec.ResponseFixedLen+1)) // no tags in the header
	codec.PutSize(frame)
	codec.PutResponseCorrelationID(frame, l.correlationID)
	return frame, leader.muted
}

// serve changes the leader's response to -4 for one partition.
func (f *Follower) serve(ctx context.Context, leader *conn, at partitionAt, replica int32, timestamp int64, got *kmsg.ListOffsetsResponseTopicPartition) {
	if got.ErrorCode != 0 || got.Offset < 0 {
		f.report(&partition{partitionAt: at, replica: replica}, Event{Decision: Decision{Outcome: BrokerError, Start: -1, Local: -1, ErrorCode: got.ErrorCode}})
		return
	}
	p := f.partition(f.byName, key{at.topic, at.index}, replica, at.leaderEpoch)
	before, local := p.decision, got.Offset
	fresh := !f.keepsDecision(p, local)
	if fresh {
		f.decideAt(ctx, leader, p, at)
	}
	if p.skips() && p.decision.Start <= local {
		p.becomeOvertaken()
	}

	d := &p.decision
	d.Local, p.retried = local, false
	switch {
	case p.skips():
		got.Offset, got.LeaderEpoch = d.Start, p.epoch
		p.becomeOffered()
	case p.whollyLocal && timestamp == codec.EarliestPendingUploadTimestamp && f.fetched:
		d.Start, got.ErrorCode, got.Offset, got.LeaderEpoch = local, kerr.OffsetNotAvailable.Code, -1, -1
		p.becomeAtLogStart()
	default:
		d.Start = local
	}
	if fresh || d.Outcome != before.Outcome || d.Start != before.Start {
		f.report(p, Event{Decision: *d})
	}
}

// keepsDecision reports whether a request for the start is served without applying the rule again.
func (f *Follower) keepsDecision(p *partition, local int64) bool {
	inTime := f.opts.Now().Before(p.until)
	switch {
	case p.move == moving: // the Fetch has seen to it
		return true
	case !p.retried:
		return false
	case p.state == refused, p.state == atLogStart:
		return inTime
	case !p.skips(), p.decision.Start <= local:
		return false
	case inTime:
		return true
	case p.whollyLocal && p.expired < maxDoublings-1:
		p.expired++ // a copy from S would succeed at once, and prove nothing
		return false
	}
	p.becomeProbing()
	return true
}

// decideAt is decide with the lookups that it needs.
func (f *Follower) decideAt(ctx context.Context, leader *conn, p *partition, at partitionAt) {
	t := f.topic(ctx, leader, at)
	f.identify(p, t)
	p.topic = at.topic
	log := leaderLog{err: t.err}
	if t.err == nil {
		if logs, err := lookUpLogs(ctx, leader, p.replica, []partitionAt{at}); err != nil {
			log.err = err
		} else {
			log = logs[0]
		}
	}
	if f.opts.Mover != nil {
		log.tiered.offset = -1 // only what it chooses skips
	}
	f.decide(ctx, leader, p, t, log)
}
