// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"math"
	"testing"
)

// Each case has a round every 30 s for an hour. Segments take 10 minutes, and are uploaded at once.
func TestLocalRetentionOverdue(t *testing.T) {
	for name, c := range map[string]struct {
		retention int64
		// stays is how many uploaded segments the leader keeps.
		stays   int
		minutes float64
	}{
		"in time":           {900_000, 1, 0},
		"never deleted":     {900_000, 100, 34},
		"without retention": {-1, 100, 0},
	} {
		l := newLeader(topicConfig{segmentBytes: 2000, segmentMs: math.MaxInt64, localRetentionMs: c.retention})
		highest := 0.0
		for range 120 {
			l.pass(1, hundred, 0)
			l.local = max(0, l.pending-c.stays)
			highest = max(highest, l.round().retentionOverdue(l.config).number/60)
		}
		if highest != c.minutes {
			t.Errorf("%s: up to %v minutes, want %v", name, highest, c.minutes)
		}
	}
}

// After a leader change, the uploaded records may end within the active segment of the new leader.
func TestActiveSegmentIsNotKept(t *testing.T) {
	config := topicConfig{segmentBytes: 2000, segmentMs: math.MaxInt64, localRetentionMs: 1000}
	p := &Partition{LatestTiered: 9, PendingUpload: 10, End: 15, size: 1500, sized: true}
	p.observe(1, 1, after)
	p.observe(3_600_000, 3_600_000, after)
	if got := p.retentionOverdue(config); got != (value{0, true}) {
		t.Errorf("got %v, want 0", got)
	}
}
