// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"math"
	"slices"
	"time"
)

// warmUpDivisor gives the warm-up of a producer without a fixed rate a quarter of its allowance.
const warmUpDivisor = 4

// allowance limits the records of one producer in one turn, so that the budget of an existing cluster lasts for all
// turns. Normally the turn is cut short when the allowance is used up, because slowing the producer would falsify its
// throughput. In a phase with events, the allowance is spread over the turn instead, so that all events meet a load.
// A nil allowance has no limit. Only one goroutine may use an allowance.
type allowance struct {
	turn *turn
	// records is the limit for the whole turn, and warmUp for the part before the measured time.
	records, warmUp int64
	taken           int64
	// spread is set if the records must last for the whole turn. early then counts those before the measured time.
	spread bool
	early  int64
}

// allowance returns the allowance for one producer of a workload, on a cluster with a budget.
func (u *turn) allowance(w *Workload) *allowance {
	if !w.unbounded() { // Its rate limits the measured time, but the wait for the first operations may be long.
		return &allowance{turn: u, records: math.MaxInt64, warmUp: int64(w.warmUpRecords(u.phase))}
	}
	records := w.leastRecords(u.phase) + u.target.cluster.bonus/w.recordCost()/int64(w.Clients)
	return &allowance{turn: u, records: records, warmUp: records / warmUpDivisor, spread: u.phase.hasEvents()}
}

// take reports whether one more record may be sent. When the share of the warm-up is used, take ends the warm-up, and
// waits until the measured time begins. The records that pace has made due until then are left out, also if the
// producer is so far behind that the measured time has begun already.
func (a *allowance) take(ctx context.Context, stop <-chan struct{}, pace *pace) bool {
	if a == nil {
		return true
	}
	if a.usedUp() {
		return false
	}
	if a.taken == a.warmUp {
		if !a.turn.hasBegun() {
			a.turn.endWarmUp()
			select {
			case <-a.turn.begun:
			case <-stop:
				return false
			case <-ctx.Done():
				return false
			}
		}
		pace.skipTo(a.turn.began)
	}
	a.taken++
	return true
}

// A spread allowance is not even. Its first part is available at once, so that a producer whose allowance is enough for
// full speed is never slowed down. Its last part is kept for faults that end late.
const (
	headStart = 0.1
	reserve   = 0.05
)

// earliest returns the part of the measured time that must have passed before the next record.
func (a *allowance) earliest() time.Duration {
	share := float64(a.taken-a.early) / float64(a.records-a.early)
	turn := time.Duration(a.turn.phase.Duration)
	if share > 1-reserve {
		return turn + time.Duration(float64(overtime)*(1-(1-share)/reserve))
	}
	return time.Duration(float64(turn) * max(0, share-headStart) / (1 - headStart - reserve))
}

// slowDown waits if a record that is due would use up a spread allowance too early. The wait is not the target's doing,
// so slowDown returns a new due time. It returns false if the end came first.
func (a *allowance) slowDown(ctx context.Context, stop <-chan struct{}, pace *pace, due time.Time) (time.Time, bool) {
	if a == nil || !a.spread {
		return due, true
	}
	if !a.turn.hasBegun() {
		a.early = a.taken
		return due, true
	}
	wait := time.Until(a.turn.began.Add(a.earliest()))
	if wait <= 0 {
		return due, true
	}
	a.turn.slowed.Store(true)
	if !pause(ctx, stop, wait) {
		return due, false
	}
	now := time.Now()
	pace.skipTo(now)
	return now, true
}

func (a *allowance) usedUp() bool { return a != nil && a.taken == a.records }

// cutShort ends the measured time as soon as every workload has a measured operation. It does nothing once ctx has ended.
func (u *turn) cutShort(ctx context.Context) {
	idle := func(m *measured) bool { return !m.meter.counted() }
	for _, j := range u.jobs {
		for slices.ContainsFunc(j.measured(), idle) {
			if !pause(ctx, nil, time.Millisecond) {
				break
			}
		}
	}
	if ctx.Err() == nil {
		u.endMeasuredTime()
	}
}

// hasBegun reports whether the measured time has begun.
func (u *turn) hasBegun() bool {
	select {
	case <-u.begun:
		return true
	default:
		return false
	}
}
