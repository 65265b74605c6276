// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import "slices"

const (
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
	// Backlogs has the pending records after recent uploads. The first sample is at least overdue.After old, or it is from
	// the first upload. Before that, it is from the beginning of the wait. Rounds share the slice, so it is never
	// changed.
	Backlogs []sample
	// Moved is the time of the last upload, and Gap the time since the one before it. Steady is true if Gap was no surprise.
	Moved, Gap instant
	Steady     bool
	Direction  direction
}

// pauseAfter returns how long the next upload may take, if the last one took gap.
func pauseAfter(gap instant) instant { return min(max(2*gap, after), maxPause) }

// move adds the backlog after an upload. A round sees an upload late, so differences up to its writes mean nothing.
// held says that the time since the last upload was not spent on copying.
func (p *pace) move(now sample, writes int64, held bool) {
	first := p.Moved == 0
	gap := now.At - max(p.Moved, p.Backlogs[len(p.Backlogs)-1].At)
	p.Steady = gap <= after || !held && gap <= pauseAfter(p.Gap)
	for len(p.Backlogs) > 1 && now.At-p.Backlogs[1].At >= after {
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
