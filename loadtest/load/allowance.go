// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"slices"
	"time"
)

// warmUpDivisor gives the warm-up a quarter of an allowance.
const warmUpDivisor = 4

// allowance limits the records of one producer in one turn, so that the budget of an existing cluster lasts for all
// turns. The turn is cut short when the allowance is used up, because slowing the producer would falsify its
// throughput. A nil allowance has no limit. Only one goroutine may use an allowance.
type allowance struct {
	turn           *turn
	records, taken int64
}

// allowance returns the allowance for one producer of a workload.
func (u *turn) allowance(w *Workload) *allowance {
	c := u.target.cluster
	if c.budget == nil || !w.unbounded() {
		return nil
	}
	return &allowance{turn: u, records: w.leastRecords() + c.bonus/w.recordCost()/int64(w.Clients)}
}

// take reports whether one more record may be sent. When the share of the warm-up is used, take ends the warm-up, and
// waits until the measured time begins.
func (a *allowance) take(ctx context.Context, stop <-chan struct{}) bool {
	if a == nil {
		return true
	}
	if a.usedUp() {
		return false
	}
	if a.taken == a.records/warmUpDivisor {
		a.turn.endWarmUp()
		select {
		case <-a.turn.begun:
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
