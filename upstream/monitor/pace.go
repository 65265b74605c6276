// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import "slices"

const (
	// paceWindow is the time over which backlogs are compared, and sampleEvery the least time between two of them.
	paceWindow, sampleEvery = instant(2 * 60_000), instant(10_000)
	// minFall is how long a backlog must have been falling. A leader copies in bursts, also under a quota that is too low.
	minFall = instant(25_000)
	// maxPause bounds the time without an upload after which a backlog no longer counts as falling or growing.
	maxPause = instant(30 * 60_000)
)

// direction says how a backlog develops while copies finish.
type direction int8

const (
	falling direction = iota - 1
	level
	growing
)

// pace follows the uploads of a partition that has further closed segments. It compares the backlogs just after uploads,
// because the backlog of any partition grows between two of them.
type pace struct {
	// Backlogs has the pending records after recent uploads. The first sample is at least paceWindow old, or it is from
	// the first upload. Before that, it is from the beginning of the wait. Rounds share the slice, so it is never
	// changed.
	Backlogs []sample
	// Moved is the time of the last upload, and Gap the time since the one before it. Steady is true if Gap was no surprise.
	Moved, Gap instant
	Steady     bool
	Direction  direction
}

// pauseAfter returns how long the next upload may take, if the last one took gap.
func pauseAfter(gap instant) instant { return min(max(2*gap, paceWindow), maxPause) }

// move adds the backlog after an upload. A round sees an upload late, so differences up to its writes mean nothing.
// held says that the time since the last upload was not spent on copying.
func (p *pace) move(now sample, writes int64, held bool) {
	first := p.Moved == 0
	gap := now.At - max(p.Moved, p.Backlogs[len(p.Backlogs)-1].At)
	p.Steady = gap <= paceWindow || !held && gap <= pauseAfter(p.Gap)
	for len(p.Backlogs) > 1 && now.At-p.Backlogs[1].At >= paceWindow {
		p.Backlogs = p.Backlogs[1:]
	}
	before, last := p.Backlogs[0], p.Backlogs[len(p.Backlogs)-1]
	switch {
	case !first && now.Offset < before.Offset-writes && now.At-before.At >= minFall:
		p.Direction = falling
	case p.Steady && !first && now.Offset > before.Offset+writes && now.Offset >= last.Offset-writes:
		p.Direction = growing
	default:
		p.Direction = level
	}
	p.Moved = now.At
	p.Gap = gap
	switch {
	case first: // The wait has begun between two uploads, when any backlog is higher than just after one.
		p.Backlogs = []sample{now}
	case !p.Steady: // What piled up in an outage says nothing about the speed of copies.
		p.Backlogs = []sample{now}
	case now.At-last.At >= sampleEvery:
		p.Backlogs = slices.Concat(p.Backlogs, []sample{now})
	}
}

// findQueues finds the partitions whose leader is catching up on others. A leader has few copy threads, and each stays with
// a partition until all its segments are uploaded (RLMCopyTask.copyLogSegmentsToRemote). So the others have to wait.
func findQueues(all []*Partition) {
	waiting := where(all, func(p *Partition) bool { return p.Err == nil && p.backlog.Wait != nil })
	growth, pause := map[int32]float64{}, map[int32]instant{}
	for _, p := range waiting {
		l, pace := &p.backlog, &p.backlog.Wait.Pace
		if from := pace.Backlogs[0]; l.Seen > from.At {
			growth[p.Leader] += float64(l.LogEnd-l.First-from.Offset) * max(p.recordBytes(), 1) / float64(l.Seen-from.At)
		}
		if l.trend() == falling && !l.onTime() { // A short burst of uploads keeps no other partition waiting for long.
			pause[p.Leader] = max(pause[p.Leader], pauseAfter(pace.Gap))
		}
	}
	for _, p := range waiting {
		// The pause bridges the time until the backlogs of the threads' next partitions are known to fall.
		if l := &p.backlog; pause[p.Leader] > 0 && growth[p.Leader] < 0 && l.trend() != falling {
			l.Wait.Queued = l.Seen + pause[p.Leader]
		}
	}
}

// mayBeQueued reports whether the partition has nothing against it but that it has had no turn at a copy thread, or has
// only just got one.
func (l *backlog) mayBeQueued() bool {
	w := l.Wait
	hasPace := w.Pace.Moved > w.Pace.Backlogs[0].At && l.Seen-w.Pace.Moved <= pauseAfter(w.Pace.Gap)
	return l.Seen <= w.Queued && !hasPace && w.Hold.Passed == lastStable && w.Attempts.Failed == 0
}
