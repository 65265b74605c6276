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
// turns. The turn is cut short when the allowance is used up, because slowing the producer would falsify its
// throughput. A nil allowance has no limit. Only one goroutine may use an allowance.
type allowance struct {
	turn *turn
	// records is the limit for the whole turn, and warmUp for the part before the measured time.
	records, warmUp int64
	taken           int64
}

// allowance returns the allowance for one producer of a workload, on a cluster with a budget.
func (u *turn) allowance(w *Workload) *allowance {
	if !w.unbounded() { // Its rate limits the measured time, but the wait for the first operations may be long.
		return &allowance{turn: u, records: math.MaxInt64, warmUp: int64(w.warmUpRecords(u.phase))}
	}
	records := w.leastRecords() + u.target.cluster.bonus/w.recordCost()/int64(w.Clients)
	return &allowance{turn: u, records: records, warmUp: records / warmUpDivisor}
}

// take reports whether one more record may be sent. When the share of the warm-up is used, take ends the warm-up, and
// waits until the measured time begins. The records that pace has made due until then are left out.
func (a *allowance) take(ctx context.Context, stop <-chan struct{}, pace *pace) bool {
	if a == nil {
		return true
	}
	if a.usedUp() {
		return false
	}
	if a.taken == a.warmUp && !a.turn.hasBegun() {
		a.turn.endWarmUp()
		select {
		case <-a.turn.begun:
			pace.skipTo(a.turn.began)
		case <-stop:
			return false
		case <-ctx.Done():
			return false
		}
	}
	a.taken++
	return true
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
