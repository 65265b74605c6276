// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"math"
	"testing"

	"tiergate/upstream/monitor/overdue"
)

// A broker or the monitor stalls for just as long as one probe waits, so a closed segment looks active. Whichever round that
// hits, the partition must not be on time after its limit.
func TestOneStallGivesNoAllClear(t *testing.T) {
	for name, c := range map[string]struct {
		segmentMs int64
		copyTime  instant
		storage   storage
		// tick is what happens in each step.
		tick func(l *leader, step int)
	}{
		"a burst, and copies that are too slow": {math.MaxInt64, 10 * second, works, func(l *leader, step int) {
			for range map[bool]int{true: 700, false: 35}[step == 0] {
				l.write(100, l.now)
			}
		}},
		"steady writes, and copies that are too slow": {math.MaxInt64, minute, works, func(l *leader, _ int) {
			for range 5 {
				l.write(100, l.now)
			}
		}},
		"a slow copy, and the next one hangs": {math.MaxInt64, 80 * second, works, func(l *leader, _ int) {
			for range 3 {
				l.write(100, l.now)
			}
			if l.pending > 0 {
				l.storage = hangs
			}
		}},
		"segment.ms, and a copy that hangs": {60_000, 0, hangs, func(l *leader, step int) {
			if step%2 == 0 {
				l.write(61, l.now)
			}
		}},
	} {
		for _, interval := range []int{1, 6} {
			for run := range 60 {
				stalled := run / 2
				l := newLeader(topicConfig{segmentBytes: 2000, segmentMs: c.segmentMs})
				l.copyTime, l.storage, l.noMetadata = c.copyTime, c.storage, run%2 == 0
				l.round()
				for i := range 100 {
					c.tick(l, i)
					if l.tick(); (i+1)%interval != 0 {
						continue
					}
					l.stalls = i/interval == stalled
					if v := l.round().Verdict(); v.State == overdue.OnTime && l.truth() > overdue.After {
						t.Errorf("%s, rounds of %d s, stall %d: on time with %v, but due for %v", name, 5*interval, stalled, v.Due, l.truth())
						break
					}
				}
			}
		}
	}
}
