// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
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
)

// underWay reports whether the next Fetch of the replica matters.
func (p *partition) underWay() bool { return p.state != copying || p.move != unmoved }

// follow takes what a Fetch says of the replica's start.
func (f *Follower) follow(c *check) {
	p := c.p
	p.retried = true
	// A build leaves epochs, and an offset that is at least the one that was given.
	if built := c.hasEpochs() && c.offset() >= p.decision.Start; !built {
		if p.move != moving { // else the offset may be that of a log which is gone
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

func (f *Follower) question(leader *conn, p *partition) Question {
	return Question{
		Leader: leader, Brokers: f.opts.Brokers, Topic: p.topic, Partition: p.index, Replica: p.replica, LeaderEpoch: p.leaderEpoch,
		TrustMetadataManager: f.TrustMetadataManager,
	}
}

// decide applies the rule, and keeps the decision for the follower's retries.
func (f *Follower) decide(ctx context.Context, q Question, p *partition, t *topic, log leaderLog) {
	d := Decision{Outcome: SegmentOverlap, Start: log.local.offset, Local: log.local.offset}
	switch {
	case p.misses >= maxMisses:
	case f.opts.Board.paused(f.pause(Timeout), f.opts.Now()):
		d.Outcome = Timeout
	default:
		d = q.decideFor(ctx, t, log)
		if d.Outcome == Timeout {
			f.opts.Board.pause(f.pause(Timeout), f.opts.Now().Add(timeoutPause))
		}
	}
	p.requested = q.Requested
	p.becomeDecided(d, log, f.opts.Now())
}

// serve changes the leader's response to -4 for one partition.
func (f *Follower) serve(
	ctx context.Context, leader *conn, p *partition, at partitionAt, timestamp int64, got *kmsg.ListOffsetsResponseTopicPartition,
) {
	before, local := p.decision, got.Offset
	fresh := !f.keepsDecision(p, local)
	if fresh {
		f.decideAt(ctx, leader, p, at, timestamp)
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
	case p.entirelyLocal && timestamp == codec.EarliestPendingUploadTimestamp && !f.pace.fetched.IsZero():
		d.Start = local
		got.ErrorCode = kerr.OffsetNotAvailable.Code
		got.Offset = -1
		got.LeaderEpoch = -1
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
	case p.entirelyLocal && p.expired < maxDoublings-1:
		p.expired++ // a copy from S would succeed at once, and prove nothing
		return false
	}
	p.becomeProbing()
	return true
}

// decideAt is decide with the lookups that it needs.
func (f *Follower) decideAt(ctx context.Context, leader *conn, p *partition, at partitionAt, timestamp int64) {
	t := f.topic(ctx, leader, at)
	f.identify(p, t)
	p.topic = at.topic
	log := leaderLog{err: t.err}
	if t.err == nil {
		if logs, err := lookUpLogs(ctx, leader, []partitionAt{at}); err != nil {
			log.err = err
		} else {
			log = logs[0]
		}
	}
	q := f.question(leader, p)
	q.Requested = timestamp == codec.EarliestPendingUploadTimestamp
	if f.opts.Mover != nil && !q.Requested {
		log.tiered.offset = -1 // only what it chooses skips
	}
	f.decide(ctx, q, p, t, log)
}
