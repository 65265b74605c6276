// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Mover chooses the replicas whose download starts at X instead of L. It cannot cause a download.
type Mover interface {
	// Choose returns a choice for each candidate. The follower's Fetch waits meanwhile. It gets a partition at first
	// sight, at each retry of a move or of Wait, and every few seconds while that is copied. It may choose any
	// number: those whose turn has not come are hidden as with Wait, and are not on the Board.
	Choose(ctx context.Context, candidates []Candidate) []Choice
	// Observe gets every event, and must not block.
	Observe(Event)
}

// Candidate is a replica that ends below its leader.
type Candidate struct {
	Topic              string
	Partition, Replica int32
	// End is the replica's fetch offset.
	End int64
	// The offsets of the leader. Pending is X, or -1 while the leader knows of no upload.
	LogStart, LocalStart, Pending, LeaderEnd int64
}

// Downloads reports whether the leader sends the replica to remote storage. Otherwise it copies, whatever the choice.
func (c Candidate) Downloads() bool { return max(c.End, c.LogStart) < c.LocalStart }

// Choice is what becomes of a Candidate.
type Choice uint8

const (
	// Copy leaves the replica to Kafka. It takes a move back that is under way.
	Copy Choice = iota
	// Move lets the replica start at X if Decide allows it.
	Move
	// Wait hides the replica from the leader. The follower tries again after its backoff.
	Wait
)

const (
	// lookEvery is the time between two looks at a replica, and lookAfterRefusal that after the rule was applied.
	lookEvery        = 5 * time.Second
	lookAfterRefusal = 15 * time.Second
	// moveBudget is the time of a Fetch after which the rule is applied to no further replica. The others wait.
	moveBudget = time.Second
)

// due reports whether the Mover is to see a replica.
func (f *Follower) due(p *partition, now time.Time) bool {
	return f.opts.Mover != nil && (p.move == moving || !now.Before(p.nextLook))
}

// move decides for the replicas that the Mover chooses, and lets the leader see all that do not wait.
func (r *round) move(ctx context.Context, checks []*check) {
	checks = slices.DeleteFunc(checks, r.settleUnseen)
	if len(checks) == 0 {
		return
	}
	// Those go first that may have dropped their logs.
	slices.SortStableFunc(checks, func(a, b *check) int { return cmp.Compare(b.p.move, a.p.move) })
	candidates := make([]Candidate, len(checks))
	for i, c := range checks {
		candidates[i] = Candidate{
			Topic: c.p.topic, Partition: c.p.index, Replica: c.p.replica, End: c.offset(),
			LogStart: c.log.start.offset, LocalStart: c.log.local.offset, Pending: c.log.pending(), LeaderEnd: c.log.end.offset,
		}
	}
	choices := r.opts.Mover.Choose(ctx, candidates)
	room, tried := r.pace.room(r.opts.Now()), 0
	for i, c := range checks {
		late := tried > 0 && r.opts.Now().Sub(r.now) >= moveBudget
		waits := i < len(choices) && choices[i] == Wait
		switch {
		case c.p.requested && c.p.skips() && !waits: // A new decision at each look would keep it at X for ever.
			r.leave(c)
		case i >= len(choices), choices[i] == Copy, !candidates[i].Downloads(), c.offset() >= c.log.pending():
			r.copy(c)
		case waits, room == 0, late:
			r.hide(c.row, c.p)
			c.p.move.becomeWaiting()
			if c.p.move == moving {
				r.post(c.p, Moving)
			}
		case !r.allows(ctx, c):
			tried++
			r.copy(c)
		default:
			room, tried = room-1, tried+1
			c.p.move.becomeMoving()
			r.post(c.p, Moving)
		}
	}
}

// settleUnseen lets a replica proceed that the Mover does not get to see, and reports whether it is one.
func (r *round) settleUnseen(c *check) (settled bool) {
	p := c.p
	switch {
	case !r.due(p, r.now):
		r.proceed(c)
	case kerr.IsRetriable(c.err):
		// After an election the leader soon knows its epoch, and the replica should not copy until the next look.
		p.becomeWithdrawn()
		r.proceed(c)
	case c.err != nil:
		if d := failure(-1, c.err); d.Outcome != p.unseen {
			p.unseen = d.Outcome
			r.report(p, Event{Decision: d})
		}
		r.copy(c)
	case c.offset() >= c.log.end.offset:
		r.copy(c)
	default:
		p.unseen = Undecided
		return false
	}
	return true
}

// copy leaves a replica to Kafka until the next look.
func (r *round) copy(c *check) {
	c.p.becomeWithdrawn()
	r.leave(c)
}

// leave lets a replica go on as it is until the next look.
func (r *round) leave(c *check) {
	if next := r.now.Add(lookEvery); next.After(c.p.nextLook) {
		c.p.nextLook = next
	}
	r.proceed(c)
}

// allows reports whether a replica may be moved now. If so, its partition has the decision.
func (r *round) allows(ctx context.Context, c *check) bool {
	p, now := c.p, r.opts.Now()
	switch current := p.move == moving && p.skips(); {
	case current && now.Before(p.until):
		return true
	case current && p.state == offered: // else it has only waited for its turn
		p.expired++
		r.report(p, Event{Decision: Decision{Outcome: NotBuilt, Start: c.log.local.offset, Local: c.log.local.offset}})
		return false
	}
	r.decide(ctx, r.question(r.leader, p), p, c.topic, c.log)
	if !p.skips() {
		p.nextLook = now.Add(lookAfterRefusal)
	}
	r.report(p, Event{Decision: p.decision})
	return p.skips()
}
