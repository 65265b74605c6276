// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"tiergate/internal/output"
)

const (
	// defaultDeleteDelay is the default of log.segment.delete.delay.ms, for which a broker keeps the files of a deleted topic.
	defaultDeleteDelay = time.Minute
	// mostPlannedRounds bounds the work of planning. If later rounds need more room than these, they wait for it.
	mostPlannedRounds = 10_000
)

// windows returns, for each turn of the scenario, what the topics of turns have on a cluster's disks at its end. That is
// the demand of the turn itself, and of those that had ended less than delay before it began.
func (s *Scenario) windows(cluster string, delay time.Duration) []demand {
	type ended struct {
		demand
		at time.Duration
	}
	var windows []demand
	var onDisk []ended
	var sum demand
	var now time.Duration
	for p, t := range s.allTurns {
		for len(onDisk) > 0 && now-onDisk[0].at > delay {
			sum.bytes -= onDisk[0].deleted
			sum.unbounded -= onDisk[0].unbounded
			onDisk = onDisk[1:]
		}
		if !p.MayEndEarly {
			now += time.Duration(p.Duration)
		}
		if t.Cluster != cluster {
			continue
		}
		d := p.demandOfTurn(t.Name)
		sum.bytes += d.deleted
		sum.unbounded += d.unbounded
		onDisk = append(onDisk, ended{d, now})
		windows = append(windows, sum)
	}
	return windows
}

// allTurns yields the phase and the target of each turn, in the order of a run.
func (s *Scenario) allTurns(yield func(*Phase, Target) bool) {
	for i := range s.Phases {
		p := &s.Phases[i]
		targets := slices.DeleteFunc(slices.Clone(s.Targets), func(t Target) bool { return !p.hasTurnOn(t.Name) })
		for round := range min(p.Rounds+p.Counting, mostPlannedRounds) {
			for j := range targets {
				if !yield(p, targets[(j+round)%len(targets)]) {
					return
				}
			}
		}
	}
}

// peak returns the most that a whole run has on the disks at one time.
func (d demand) peak(windows []demand) float64 {
	most := 0.0
	for _, w := range windows {
		most = max(most, w.bytes)
	}
	if d.deleted-most < 1 { // Sums in another order may differ by a fraction of a byte.
		return d.bytes
	}
	return d.bytes - d.deleted + most
}

// planReuse lets the run reuse the room of its deleted topics, if that is possible and gains something.
func (r *runner) planReuse(c *cluster, d demand, windows []demand) {
	limit := c.budget.Left()
	gains := d.peak(windows) < d.bytes && (d.bytes > float64(limit) || d.unbounded > 0)
	c.reuses = gains && c.budget.SeesAllDisks()
	if !c.reuses {
		return
	}
	r.remark("on cluster %s, the limit is for what the run has on the disks at one time: a deleted topic counts until its files are gone", c.spec.Name)

	c.leastBonus = math.MaxInt64
	for _, w := range windows {
		if w.unbounded > 0 {
			c.leastBonus = min(c.leastBonus, w.bonus(limit-wholeBytes(d.bytes-d.deleted)))
		}
	}
}

// awaitRoom waits until the budget has room for the whole turn, if the run reuses the room of deleted topics.
func (u *turn) awaitRoom(ctx context.Context) error {
	c := u.target.cluster
	if !c.reuses {
		return nil
	}
	d := u.phase.demandOfTurn(u.target.spec.Name)
	d.bytes += u.Scenario.flowDuring(u.phase.turnSeconds())
	need := wholeBytes(d.bytes + float64(d.unbounded)*float64(c.bonus))
	rest := c.rest
	c.rest.bytes -= d.bytes
	c.rest.unbounded -= d.unbounded
	if c.budget.Left() >= need {
		return nil
	}

	defer u.waitingFor("the brokers to remove the files of deleted topics")()
	if failed := c.undeleted(); len(failed) > 0 {
		c.deleteTopics(ctx, failed...)
	}
	if err := c.budget.Await(ctx, need, wholeBytes(rest.bytes)); err != nil {
		return err
	}
	if left := c.budget.Left(); left < need && left >= wholeBytes(rest.bytes) {
		u.endReuse(c, rest)
		return nil
	}
	if failed := c.undeleted(); len(failed) > 0 && c.budget.Left() < need {
		return fmt.Errorf("the turn needs %s, but the limit on writes has only %s left, because topic %s was not deleted: %w",
			output.Bytes(need), output.Bytes(c.budget.Left()), failed[0], c.remaining[failed[0]])
	}
	return nil
}

// endReuse divides what is left among the rest of the run, which fits without the room of deleted topics. On a cluster
// that other clients fill, that room never shows.
func (r *runner) endReuse(c *cluster, rest demand) {
	r.remark("on cluster %s, the room of deleted topics has not come back, so they count for the rest of the run", c.spec.Name)
	c.reuses = false
	c.leastBonus = 0
	if rest.unbounded > 0 {
		c.bonus = rest.bonus(c.budget.Left())
	}
}

// undeleted returns the topics whose deletion has failed.
func (c *cluster) undeleted() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.remaining)), func(name string) bool { return c.remaining[name] == nil })
}
