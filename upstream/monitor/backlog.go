// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"math"
	"slices"

	"tiergate/internal/overdue"
)

// maxSamples bounds the samples of a backlog. They are spread evenly, so its age is exact to about 3 %.
const maxSamples = 64

// sample says that the records below End had arrived by At.
type sample struct {
	End int64
	At  instant
}

// backlog finds out since when the segment of the first pending record has been closed.
//
// Only the leader can say whether the segment is closed (see probe.go), because a config may have changed since the
// segment began. A segment closes when the first record arrives that does not fit in it. The configs show which
// record that is, and the samples show when it arrived. This is the life of one segment over five rounds:
//
//	round     1         2        3                4                 5
//	log       First     appends  a record does    nothing           the segment
//	          arrives            not fit          changes           is uploaded
//	leader              active                    closed
//	fields    Arrived   Open     Closed, Grew     Proved, Dated,    First moves on; Follows is set,
//	                                              Due               and the rest begins again
//
// Seen is the time of the current round. If the segment closed (round 3) before the monitor started, its records
// are below Unseen and have no samples. Stamped, the producer's timestamp, then replaces Closed, unless Clock says
// that the producer's clock is behind. A new leader has different segments, so a leader change resets Proved and
// Dated.
type backlog struct {
	// First is the first pending offset, or End. Its record had arrived by Arrived.
	First, End int64
	Arrived    instant
	// Seen is the time of the latest round. The latest appends happened after GrewAfter, and were seen at Grew.
	Seen, Grew, GrewAfter instant
	// Samples are kept only while a segment may be closed. Rounds share them: they are never changed.
	Samples []sample
	// The records below Unseen arrived before the first round.
	Unseen int64
	// Open is when the first pending segment was last seen active, and NotDue when it was last not due.
	Open, NotDue instant

	// Closed is when the segment was probably closed, and Proved is when the leader first confirmed that. Each is 0
	// until then.
	Closed, Proved instant
	// Stamped is the timestamp of the record that closed it, if that is below Unseen.
	Stamped instant
	// Due is when the segment's upload became due, or 0 if it is not due.
	Due    instant
	Leader int32
	// Dated is true once the record that closed the segment was searched for. Follows is true if the previous
	// segment was proved closed.
	Dated, Follows bool
	Clock          producerClock
}

// producerClock says whether timestamps of records show when they arrived.
type producerClock uint8

const (
	clockUnchecked producerClock = iota
	clockRight
	clockBehind
)

// observe adds the offsets of a round.
func (l *backlog) observe(p *Partition, now instant) {
	first, pending := p.Progress().First()
	if !pending {
		first = p.End
	}
	if p.LatestTiered < 0 { // a leader that has just started does not know its uploads, and names the log start
		first = min(max(first, l.First), p.End)
	}
	if l.Seen == 0 || p.End < l.End || first < l.First {
		*l = backlog{First: first, End: p.End, Arrived: now, Grew: now, Unseen: p.End, NotDue: l.NotDue, Leader: p.Leader}
	}
	if first > l.First || l.First == l.End {
		l.First, l.Follows = first, first < p.End && (l.Proved != 0 || l.Follows)
		l.Arrived = l.firstSample(func(s sample) bool { return s.End > first }, now)
		l.Closed = 0
		l.Proved = 0
		l.Stamped = 0
		l.Dated = false
		for len(l.Samples) > 0 && l.Samples[0].End <= first {
			l.Samples = l.Samples[1:]
		}
	}
	if p.Leader != l.Leader { // each replica has its own segments
		l.Leader = p.Leader
		l.Follows = l.Proved != 0 || l.Follows
		l.Proved = 0
		l.Dated = false
	}
	if p.End > l.End {
		l.End = p.End
		l.Grew = now
		l.GrewAfter = l.Seen
	}
	l.Seen = now
}

// firstSample returns the time of the first sample that matches, the last round's included.
func (l *backlog) firstSample(match func(sample) bool, otherwise instant) instant {
	if i := slices.IndexFunc(l.Samples, match); i >= 0 {
		return l.Samples[i].At
	}
	if match(sample{l.End, l.Grew}) {
		return l.Grew
	}
	return otherwise
}

// beyond returns the first offset that is more than some bytes after First. recordBytes 0: unknown.
func (l *backlog) beyond(bytes int64, recordBytes float64) int64 {
	if bytes <= 0 || float64(bytes) >= float64(l.End-l.First)*recordBytes {
		return math.MaxInt64
	}
	return l.First + max(int64(float64(bytes)/recordBytes), 1)
}

// estimate sets Closed if the configs suggest it, and keeps the sample of this round if it may be needed.
func (l *backlog) estimate(c topicConfig, recordBytes float64) {
	if l.Closed == 0 && l.First < l.End {
		next := l.beyond(c.segmentBytes, recordBytes)
		l.Closed = l.firstSample(func(s sample) bool {
			return s.At > l.Open && (s.End > next || s.At.exceeds(l.Arrived, c.segmentMs))
		}, 0)
	}
	switch n := len(l.Samples); {
	case l.Closed == 0 && !l.Follows:
		l.Samples = nil
	case n == 0 || l.Samples[n-1].End < l.End:
		l.Samples = thin(slices.Concat(l.Samples, []sample{{l.End, l.Grew}}))
	}
}

// thin removes the sample whose neighbours are closest, if there are too many.
func thin(samples []sample) []sample {
	if len(samples) <= maxSamples {
		return samples
	}
	gap := func(i int) instant { return samples[i+1].At - samples[i-1].At }
	closest := 1
	for i := 2; i < len(samples)-1; i++ {
		if gap(i) < gap(closest) {
			closest = i
		}
	}
	return slices.Delete(samples, closest, closest+1)
}

// hasAge reports whether the segment would be overdue, should it be closed.
func (l *backlog) hasAge() bool { return l.Closed != 0 && (l.Closed < l.Seen || l.First < l.Unseen) }

// needsProof reports whether the overdue time is unknown until the leader is probed.
func (l *backlog) needsProof() bool { return l.Proved == 0 && (l.Follows || l.hasAge()) }

// unprobed reports whether records that were pending before the first round could be overdue without any sign of it,
// because the leader has never been probed.
func (l *backlog) unprobed() bool {
	neverProbed := l.Open == 0 && l.Proved == 0
	return neverProbed && l.First < l.Unseen && l.Seen.exceeds(l.NotDue, overdue.After.Milliseconds())
}

// prove records that the leader has confirmed that the segment is closed.
func (l *backlog) prove() {
	l.Proved = l.Seen
	if l.Closed == 0 {
		l.Closed = l.Seen
		l.Samples = thin(slices.Concat(l.Samples, []sample{{l.End, l.Grew}}))
	}
}

// refute notes that the segment is active.
func (l *backlog) refute() {
	l.Open = l.Seen
	l.Closed = 0
	l.Stamped = 0
	l.Dated = false
	l.Follows = false
	l.Samples = nil
}

// date notes the offset of the record that closed the segment.
func (l *backlog) date(next int64) {
	l.Closed = min(l.Proved, l.firstSample(func(s sample) bool { return s.End > next && s.At > l.Open }, l.Proved))
}

// decide sets Due, after all that a round has observed.
func (l *backlog) decide(c topicConfig, recordBytes float64) {
	l.Due = 0
	if c.copyDisabled {
		l.NotDue = l.Seen
	}
	if l.Proved == 0 || c.copyDisabled {
		return
	}
	due := l.Closed
	if l.Stamped != 0 && l.Clock != clockBehind {
		due = min(due, l.Stamped)
	}
	if c.canDelay && c.lag != (lag{}) {
		due = l.delayed(due, c, recordBytes)
	}
	if due > l.Seen {
		l.NotDue = l.Seen // so a delay that is lowered later is not over earlier than now
		return
	}
	l.Due = max(due, l.NotDue)
}

// delayed returns when the first of the configured delays of a closed segment is over.
func (l *backlog) delayed(closed instant, c topicConfig, recordBytes float64) instant {
	due := instant(math.MaxInt64)
	if l.Seen.exceeds(closed, c.lag.milliseconds) {
		due = closed + instant(c.lag.milliseconds)
	}
	if c.lag.bytes > 0 {
		next := l.beyond(c.segmentBytes+c.lag.bytes, recordBytes)
		due = min(due, l.firstSample(func(s sample) bool { return s.End > next }, due))
	}
	return max(due, closed)
}
