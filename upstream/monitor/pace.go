// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"math"
	"slices"
)

const (
	// leastSpan is how long a total must have been falling or growing. A leader copies in bursts, also under a quota.
	leastSpan = instant(60_000)
	// A direction ends after a pause without uploads, which is between these limits.
	leastPause, maxPause = instant(2 * 60_000), instant(30 * 60_000)
)

// direction says how a leader's backlog develops while copies finish.
type direction int8

const (
	falling direction = iota - 1
	level
	growing
)

// pace follows the total backlog of a leader while some of its partitions are behind. Single partitions say little: a copy
// thread stays with one until its segments are uploaded (RLMCopyTask.copyLogSegmentsToRemote), so that backlog falls while
// all others grow. The partitions of a leader share its pace, which is never changed after its round.
type pace struct {
	Leader int32
	// Total adds up what was written and subtracts what was uploaded, so partitions that come or go do not move it. It counts
	// bytes, or records if sizes are unknown. Totals has its values after recent uploads. They can differ by Noise although the
	// speeds are equal. Uploaded and Uploads are the same for the uploads alone.
	Total, Uploaded, Noise int64
	Totals, Uploads        []sample
	// Queue is true if Totals include partitions that were on time.
	Queue bool
	// Moved is the time of the last upload. Longest is the longest recent time between two. Uploads have had no break since
	// Resumed. Outage is true if the copies of several partitions had failed until then. Paused is the end of the last time
	// between two uploads that was unusually long, or the last round in which none of the uploads counted.
	Moved, Longest, Resumed, Paused instant
	Outage                          bool
	// Direction holds for Pause after the time Decided.
	Direction      direction
	Decided, Pause instant
}

// pauseAfter returns how long the next upload may take, if the last one took gap.
func pauseAfter(gap instant) instant { return min(max(2*gap, leastPause), maxPause) }

// findPaces gives each partition the pace of its leader, or none if no partition of that leader is behind.
func findPaces(all []*Partition, configs map[string]topicConfig) {
	tiered := where(all, func(p *Partition) bool { return p.Err == nil && !p.untiered() && !configs[p.Topic].copyDisabled })
	for leader, partitions := range byLeader(tiered) {
		var next *pace
		if slices.ContainsFunc(partitions, (*Partition).behind) {
			next = lastPace(leader, partitions)
			next.follow(partitions, configs)
		}
		for _, p := range partitions {
			p.pace = next
		}
	}
}

// lastPace returns a copy of the leader's pace, or a new one.
func lastPace(leader int32, partitions []*Partition) *pace {
	last := &pace{Leader: leader}
	for _, p := range partitions {
		if p.pace != nil && p.pace.Leader == leader && p.pace.Moved >= last.Moved {
			last = p.pace
		}
	}
	return new(*last)
}

// follow adds a round.
func (t *pace) follow(partitions []*Partition, configs map[string]topicConfig) {
	now := partitions[0].backlog.Seen
	slowest := slices.MaxFunc(partitions, func(a, b *Partition) int { return cmp.Compare(a.copyTime, b.copyTime) })
	longest := leastPause + slowest.copyTime // A longer time without uploads is a break.
	if slices.ContainsFunc(partitions, func(p *Partition) bool { return p.backlog.WasBehind && p.backlog.Upload > 0 }) {
		t.noteUpload(now, longest)
	}
	t.recall(now, longest, partitions)

	late := where(partitions, (*Partition).behind)
	failed := where(late, func(p *Partition) bool { return p.backlog.Wait.Attempts.failedBefore(t.Resumed) })
	t.Outage = t.Outage || len(failed) > 1
	for _, p := range late {
		w := p.backlog.Wait
		w.OthersFinish = now-t.Moved <= max(t.Pause, longest)
		if w.OthersFinish && t.Outage {
			w.Attempts = w.Attempts.after(t.Resumed)
		}
	}
	t.add(now, where(partitions, func(p *Partition) bool { return !p.stuck() }), configs)
}

// add adds the writes and uploads of a round to the total.
func (t *pace) add(now instant, partitions []*Partition, configs map[string]topicConfig) {
	behind := int64(len(where(partitions, (*Partition).behind)))
	// In a queue, the backlog passes from one partition to the next, so all count. Without one, those that are on time would
	// only add the noise of their active segments.
	queue := behind > 1 && slices.ContainsFunc(partitions, (*Partition).lacksThread)
	var written, uploaded, segment int64
	for _, p := range partitions {
		l, c := &p.backlog, configs[p.Topic]
		// The last upload of a partition does not count either, since the writes before it did not.
		waits := p.behind() && (l.Wait.ClosedBy != 0 || p.exceedsSegment(c))
		if !waits && (!queue || c.delays()) {
			continue
		}
		size := max(p.recordBytes(), 1)
		upload := int64(float64(l.Upload) * size)
		written += int64(float64(l.Growth) * size)
		uploaded += upload
		segment = max(segment, min(upload, cmp.Or(c.segmentBytes, upload)))
	}
	t.Total += written - uploaded
	t.Uploaded += uploaded
	if t.Moved == now && uploaded == 0 {
		// The total keeps what these partitions wrote while they were behind, although they have caught up. That is no growth.
		t.Paused = now
	}
	if t.Moved == now && uploaded > 0 {
		if t.Queue && behind == 1 { // The totals of all partitions would hide the direction of the last one.
			t.Totals, t.Noise = nil, 0
		}
		t.Queue = queue || t.Queue && behind > 1
		// A round sees an upload late, and finds the other threads anywhere in their copies. If these are not in step, most of
		// that cancels out. If they are, the total falls in a burst, so a comparison must reach back beyond it.
		others := max(len(where(partitions, (*Partition).mayHaveThread))-1, 0)
		t.Noise = max(t.Noise, written+int64(math.Sqrt(float64(others))*float64(segment)))
		t.compare(now, min(now-leastSpan, t.burstBegan(now, int64(others)*segment)))
	}
}

// noteUpload records an upload of a partition that was behind.
func (t *pace) noteUpload(now, longest instant) {
	gap := now - cmp.Or(t.Moved, now)
	if gap > pauseAfter(t.Longest) {
		t.Paused = now
	}
	t.Noise = int64(float64(t.Noise) * math.Exp2(-float64(gap)/float64(leastSpan))) // Half of it is forgotten in that time.
	if gap > longest || t.Moved == 0 {
		t.Resumed = now
		t.Outage = false
	}
	t.Longest = max(gap, t.Longest-gap)
	t.Moved = now
}

// recall adds the copies that __remote_log_metadata shows, as far back as they have had no break.
func (t *pace) recall(now, longest instant, partitions []*Partition) {
	since := cmp.Or(t.Resumed, now)
	copied := where(partitions, func(p *Partition) bool { return p.copied != 0 && p.copied < since })
	slices.SortFunc(copied, func(a, b *Partition) int { return cmp.Compare(b.copied, a.copied) })
	for _, p := range copied {
		if since-p.copied > longest {
			return
		}
		since = p.copied
		t.Resumed = since
		t.Moved = max(t.Moved, since)
	}
}

// burstBegan adds the current uploads, and returns the last time since which more than a burst has been uploaded, or 0.
func (t *pace) burstBegan(now instant, burst int64) instant {
	t.Uploads = thin(slices.Concat(t.Uploads, []sample{{t.Uploaded, now}}))
	for _, earlier := range slices.Backward(t.Uploads) {
		if t.Uploaded-earlier.Offset > burst {
			return earlier.At
		}
	}
	return 0
}

// compare looks for a total, from the time latest or before, from which the current one differs by more than Noise, without a
// return in between.
func (t *pace) compare(now, latest instant) {
	for len(t.Totals) > 1 && now-t.Totals[0].At > maxPause {
		t.Totals = t.Totals[1:]
	}
	lowest, highest := true, true
	later, gap := now, instant(0)
	for _, earlier := range slices.Backward(t.Totals) {
		lowest = lowest && t.Total < earlier.Offset
		// What piled up in an outage says nothing about the speed of copies.
		highest = highest && t.Total > earlier.Offset && earlier.At >= t.Paused
		gap = max(gap, later-earlier.At)
		later = earlier.At
		if earlier.At <= latest && (lowest && earlier.Offset-t.Total > t.Noise || highest && t.Total-earlier.Offset > t.Noise) {
			t.Direction = direction(cmp.Compare(t.Total, earlier.Offset)) //nolint:gosec // It is -1 or 1.
			t.Decided = now
			t.Pause = pauseAfter(gap)
			break
		}
	}
	t.Totals = thin(slices.Concat(t.Totals, []sample{{t.Total, now}}))
}

// trend returns how the backlog of the partition's leader develops.
func (p *Partition) trend() direction {
	if t := p.pace; t != nil && p.backlog.Seen-t.Decided <= t.Pause {
		return t.Direction
	}
	return level
}

func (p *Partition) behind() bool { return p.backlog.behind() }

// mayHaveThread reports whether the partition is behind, and its copies have been seen running or finishing. Without
// __remote_log_metadata, a running copy cannot be seen, so an upload counts for longer.
func (p *Partition) mayHaveThread() bool {
	l := &p.backlog
	idle := l.Seen - l.Uploaded
	return l.behind() && (l.Wait.Attempts.runs() || idle <= leastSpan || idle <= leastPause && p.copyTime == 0)
}

// lacksThread reports whether the partition is behind, and may have had no copy thread for that long.
func (p *Partition) lacksThread() bool {
	l := &p.backlog
	if !l.behind() || l.Wait.ClosedBy == 0 || l.Wait.Attempts.runs() {
		return false
	}
	return l.Seen-l.Uploaded > l.After/2 && (l.NotDue == 0 || l.Seen-l.Wait.ClosedBy > l.After/2)
}

// stuck reports whether something other than the speed of copies keeps the partition's segment waiting.
func (p *Partition) stuck() bool {
	l := &p.backlog
	return l.Wait != nil && (l.Wait.Hold.By != logEnd || l.copyEvidence().Cause != "")
}
