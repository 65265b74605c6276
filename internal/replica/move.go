// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Mover chooses the replicas that are sent to X although their leader would let them copy.
type Mover interface {
	// Choose returns a choice for each candidate. The follower's Fetch waits meanwhile. It gets a partition at first
	// sight, at each retry of a move or of Wait, and every few seconds while that is copied.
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

// Choice is what becomes of a Candidate.
type Choice uint8

const (
	// Copy leaves the replica to Kafka. It takes a move back that is under way.
	Copy Choice = iota
	// Move sends the replica to X if Decide allows it.
	Move
	// Wait hides the replica from the leader. The follower tries again after its backoff.
	Wait
)

const (
	// lookEvery is the time between two looks at a replica, and lookAfterRefusal that after the rule was applied.
	lookEvery        = 5 * time.Second
	lookAfterRefusal = 15 * time.Second
	// A follower builds one partition after the other before it fetches again. So one Fetch moves maxMoves
	// partitions, and no further ones after moveBudget. The others wait.
	maxMoves   = 64
	moveBudget = time.Second
)

// due reports whether the Mover is to see a replica.
func (f *Follower) due(p *partition, now time.Time) bool {
	return f.opts.Mover != nil && (p.move == moving || !now.Before(p.nextLook))
}

// move sends the replicas to X that the Mover chooses, and lets the others proceed.
func (r *round) move(ctx context.Context, checks []*check) {
	began := r.opts.Now()
	var open []*check
	var candidates []Candidate
	for _, c := range checks {
		if c.p.move == returning { // where it is must be known first
			r.proceed(c)
			continue
		}
		if !r.due(c.p, began) || c.err != nil || c.offset() >= c.log.end.offset {
			// After an election the leader soon knows its epoch, and the replica should not copy until the next look.
			if !kerr.IsRetriable(c.err) {
				c.p.nextLook = began.Add(lookEvery)
			}
			r.proceed(c)
			continue
		}
		open = append(open, c)
		candidates = append(candidates, Candidate{
			Topic: c.p.topic, Partition: c.p.index, Replica: c.p.replica, End: c.offset(),
			LogStart: c.log.start.offset, LocalStart: c.log.local.offset, Pending: c.log.pending(), LeaderEnd: c.log.end.offset,
		})
	}
	if len(open) == 0 {
		return
	}
	choices, moves := r.opts.Mover.Choose(ctx, candidates), 0
	for i, c := range open {
		choice := Copy
		if i < len(choices) {
			choice = choices[i]
		}
		switch {
		case choice == Wait, choice == Move && (moves >= maxMoves || r.opts.Now().Sub(began) >= moveBudget):
			c.hide()
		case choice == Move && r.allows(ctx, c):
			moves++
			c.p.move.becomeMoving()
			r.fail(c, edit{kerr.OffsetMovedToTieredStorage.Code, c.log.start.offset})
			r.post(c.p, Moving)
		default:
			c.p.becomeWithdrawn()
			if next := began.Add(lookEvery); next.After(c.p.nextLook) {
				c.p.nextLook = next
			}
			r.proceed(c)
		}
	}
}

// allows reports whether a replica may be moved now. If so, its partition has the decision.
func (r *round) allows(ctx context.Context, c *check) bool {
	p, now := c.p, r.opts.Now()
	switch current := p.move == moving && p.skips(); {
	case current && now.Before(p.until):
		return true
	case current:
		p.expired++
		r.report(p, Event{Decision: Decision{Outcome: NotBuilt, Start: c.log.local.offset, Local: c.log.local.offset}})
		return false
	case c.offset() >= c.log.pending():
		return false
	}
	if r.decide(ctx, r.leader, p, c.topic, c.log); !p.skips() {
		p.nextLook = now.Add(lookAfterRefusal)
	}
	r.report(p, Event{Decision: p.decision})
	return p.skips()
}
