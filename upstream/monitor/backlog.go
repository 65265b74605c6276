// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"slices"
	"time"
)

const (
	// maxClosed bounds the samples of closed segments. They are spread evenly, so an age is exact to about 3 %.
	maxClosed = 64
	// maxOpen is about how many samples of active segments are kept.
	maxOpen = 12
)

// sample is an offset at a time.
type sample struct {
	Offset int64
	At     instant
}

// backlog has what is proved about the segment of the first pending record. It keeps two bounds of the time at which that
// segment became due for upload:
//
//	          NotDue                  Wait.Due            Seen
//	────────────┼───── it became due ─────┼─────────────────┼──► time
//	            └─ on time, if this is at most After ───────┘
//	                                      └─ overdue, if ───┘
//	                                         this is more
//
// The bounds come from probes (probe.go), from the arrival of records, and from copies that a leader has started. Configs
// and producers' timestamps cannot replace those: a config may have changed since the segment began, and records may be
// older than their arrival.
type backlog struct {
	// First is the first pending offset, or End. LogEnd is the highest offset that is known to be in the leader's log. It
	// is above End, the high watermark, while records wait for their replicas.
	First, End, LogEnd int64
	// The offsets of the latest round were requested between Asked and Seen. Growth is how far LogEnd has moved in that
	// round, and Upload how far uploads have moved First. WasBehind is true if the partition was behind
	// until then. Uploaded is the last round with an upload.
	Asked, Seen, Uploaded instant
	Growth, Upload        int64
	WasBehind             bool
	// Answered is the last round in which a probe has answered a question, or a time before the first round. PutOff is the
	// round in which a search was put off since, or 0. Aged is the last round that has requested an age.
	Answered, PutOff, Aged instant
	// LargeBatch is the size of the first pending batch if it may be why the leader does not delay a probe, or 0.
	LargeBatch int
	// After is how long a segment may be due.
	After instant
	// NotDue is the last time at which the segment was certainly not due, or 0. Exempt is the last one at which the topic's
	// config has held it back, or may have.
	NotDue, Exempt instant
	// Lag is the topic's delay in time and in bytes. HasLag is false before the config is known.
	Lag    [2]int64
	HasLag bool
	// Elected is a time shortly before Leader began to lead, or 0 if it did so before the first round.
	Leader, LeaderEpoch int32
	Elected             instant
	// Wait is nil unless a closed segment was found since the segment of First was last active.
	Wait *wait
	// Unread is nil unless the topic is not read.
	Unread *unread
}

// wait is what is known of the closed segments of a partition.
type wait struct {
	segment
	// Closed says that the offsets below each sample were in closed segments by then. Open says that the offsets from each
	// sample on were not. They date the following segments. Rounds share the slices, so they are never changed.
	Closed, Open []sample
	// Mark is an offset that was in the active segment, or had just arrived, at the time Marked. Probing it shows the next roll.
	Mark   int64
	Marked instant
	Rise   rise
	// Delays is true if the topic delayed uploads in the last round. A segment that is not known to be due is not due before
	// Released, the last round with a delay or the first one without.
	Delays   bool
	Released instant
}

// segment is what is known of the segment of the first pending record. It begins again with each upload.
type segment struct {
	// Proved is true once the current leader has shown that the segment is closed. Each replica has its own segments.
	Proved bool
	// ClosedBy is the first time at which it was certainly closed, and Due the first at which it was certainly due. Each is
	// 0 until then.
	ClosedBy, Due instant
	Delay         delay
	Hold          blocker
	// EndsBy is a log end at which the segment was closed, or 0. Only an unread partition needs it.
	EndsBy int64
	// Attempts are those of the metadata topic, as of the time Read.
	Attempts attempts
	Read     instant
	// Others is how long the leader's copies of that size usually take, or 0. AllLong is true if none is known to have
	// finished quickly, and another one has been running for long too.
	Others  time.Duration
	AllLong bool
	// OthersFinish is true while the leader uploads other segments. The next attempt may then wait long for a thread.
	OthersFinish bool
}

// inherited returns a copy that the next round may change, while others read the last round.
func (l backlog) inherited() backlog {
	if l.Wait != nil {
		l.Wait = new(*l.Wait)
	}
	if l.Unread != nil {
		l.Unread = new(*l.Unread)
	}
	return l
}

// observe adds the offsets of a round.
func (l *backlog) observe(p *Partition, asked, now, overdueAfter instant) {
	if p.untiered() { // Nothing is pending, but nothing is uploaded either. That matters once tiering is switched on.
		*l = backlog{}
		return
	}
	first, pending := p.Progress().First()
	if !pending {
		first = p.End
	}
	if p.LatestTiered < 0 { // A leader that has just started does not know its uploads, and names the log start.
		first = min(max(first, l.First), p.End)
	}
	if l.Seen == 0 || p.End < l.End || first < l.First {
		*l = backlog{First: first, End: p.End, LogEnd: p.End, Asked: asked, Seen: now, After: overdueAfter, Leader: p.Leader, LeaderEpoch: p.leaderEpoch}
		l.Answered = now - overdueAfter
		return
	}
	l.After = overdueAfter

	// One step of the epoch can be a change of the replicas. It takes two to lose the leadership and to get it back.
	if p.Leader != l.Leader || p.leaderEpoch > l.LeaderEpoch+1 {
		l.elect(p)
	}
	l.LeaderEpoch = p.leaderEpoch
	if l.Wait != nil {
		l.noteOpen(sample{l.LogEnd, l.Asked})
	}
	l.WasBehind = l.behind()
	l.Upload = 0
	lastUpload := l.Uploaded
	if first > l.First && first == p.LatestTiered+1 { // DeleteRecords moves First too.
		l.Upload = first - l.First
		l.Uploaded = now
	}
	if first > l.First {
		l.advance(first)
	}
	l.End = p.End
	l.Asked, l.Seen = asked, now
	l.Growth = 0
	l.extend(p.End)
	if l.Upload > 0 && l.Wait != nil {
		l.followRise(lastUpload)
	}
}

// elect keeps the times of the last leader, since the records have been waiting all the same.
func (l *backlog) elect(p *Partition) {
	l.Leader = p.Leader
	l.Elected = l.Seen
	l.LargeBatch = 0
	l.LogEnd = min(l.LogEnd, p.End) // The new leader may lack the records above the high watermark.
	if l.Wait != nil {
		l.Wait.segment = segment{ClosedBy: l.Wait.ClosedBy, Due: l.Wait.Due}
		l.Wait.Mark = min(l.Wait.Mark, p.End-1)
	}
}

// advance moves on to the segment of another offset. NotDue stays valid, since a later segment is never due earlier.
func (l *backlog) advance(first int64) {
	l.First = first
	l.LargeBatch = 0
	if first >= l.LogEnd {
		l.NotDue = max(l.NotDue, l.Asked)
	}
	w := l.Wait
	if w == nil {
		return
	}
	l.openUpTo(first)
	for len(w.Closed) > 0 && w.Closed[0].Offset <= first {
		w.Closed = w.Closed[1:]
	}
	w.segment = segment{}
	if len(w.Closed) > 0 {
		w.ClosedBy = w.Closed[0].At
		w.Proved = w.Closed[len(w.Closed)-1].At > l.Elected
	}
}

// openUpTo dates the segment by an offset that is known to be in it.
func (l *backlog) openUpTo(offset int64) {
	for _, s := range l.Wait.Open {
		if s.Offset <= offset {
			l.NotDue = max(l.NotDue, s.At)
		}
	}
}

// extend adds an end of the leader's log.
func (l *backlog) extend(logEnd int64) {
	if logEnd > l.LogEnd {
		l.Growth += logEnd - l.LogEnd
		l.LogEnd = logEnd
	}
}

// proved reports whether the current leader has shown that the segment is closed.
func (l *backlog) proved() bool { return l.Wait != nil && l.Wait.Proved }

// onTime reports whether the segment has certainly not been due for longer than After.
func (l *backlog) onTime() bool { return l.NotDue != 0 && l.Seen-l.NotDue <= l.After }

// behind reports whether a closed segment may have been due for more than half of the limit.
func (l *backlog) behind() bool {
	return l.Wait != nil && l.Seen-l.NotDue > l.After/2 && (l.Wait.Due != 0 || !l.Wait.Delays)
}

// hasNewLeader reports whether the leader has led too briefly to have made the partition fall behind.
func (l *backlog) hasNewLeader() bool { return l.Elected != 0 && l.Seen-l.Elected <= l.After/2 }

// probeEvery returns the least time between two probes of the partition. By default, that is less than the interval.
func (l *backlog) probeEvery() instant { return min(l.After/4, 25_000) }

// prove records that the segment was closed by a time.
func (l *backlog) prove(at instant) {
	if l.Wait == nil {
		l.Wait = &wait{Mark: l.LogEnd - 1, Marked: l.Seen, Rise: riseFrom(sample{l.LogEnd - l.First, l.Seen})}
	}
	l.Wait.Proved = true
	if l.Wait.ClosedBy == 0 || at < l.Wait.ClosedBy {
		l.Wait.ClosedBy = at
	}
}

// refute records that no segment waits at a time.
func (l *backlog) refute(at instant) {
	l.NotDue = max(l.NotDue, at)
	l.LargeBatch = 0
	l.Wait = nil
}

// exempt records that the topic's config kept all segments from being due at a time.
func (l *backlog) exempt(at instant) {
	l.Exempt = max(l.Exempt, at)
	l.NotDue = max(l.NotDue, at)
}

// keepsMark reports whether the uploads have not reached the mark. If they have, it moves the mark for a later round.
func (l *backlog) keepsMark() bool {
	if l.Wait.Mark > l.First {
		return true
	}
	l.moveMark()
	return false
}

// needsMark reports whether a probe of the mark can show something new. It first moves a mark that has become useless.
func (l *backlog) needsMark() bool {
	w, known := l.Wait, l.First+1
	if n := len(w.Closed); n > 0 {
		known = w.Closed[n-1].Offset
	}
	if w.Mark < known {
		w.Mark = l.LogEnd - 1
	}
	return w.Mark >= known && l.Seen-w.Marked >= l.probeEvery()
}

// proveUpTo records that the segment of an offset was closed by a time, and so were all before it.
func (l *backlog) proveUpTo(offset int64, at instant) {
	l.prove(at)
	l.Wait.Closed = thin(slices.Concat(l.Wait.Closed, []sample{{offset + 1, at}}))
}

// markClosed records that the segment of the mark was closed by a time.
func (l *backlog) markClosed(at instant) {
	l.proveUpTo(l.Wait.Mark, at)
	l.moveMark()
}

// markActive records that a probe has found the segment of the mark active. While the partition is on time, no second probe
// has confirmed that, so it only confirms that the mark was in the active segment when it was set.
func (l *backlog) markActive() {
	at := l.Seen
	if l.onTime() {
		at = l.Wait.Marked
	}
	l.noteOpen(sample{l.Wait.Mark, at})
	l.moveMark()
}

// moveMark moves the mark to the newest record.
func (l *backlog) moveMark() {
	l.Wait.Mark = l.LogEnd - 1
	l.Wait.Marked = l.Seen
}

// noteOpen adds a sample, and drops those that are too old to prove anything.
func (l *backlog) noteOpen(s sample) {
	w := l.Wait
	for len(w.Open) > 0 && s.At-w.Open[0].At > l.After {
		w.Open = w.Open[1:]
	}
	if n := len(w.Open); n == 0 || s.At-w.Open[n-1].At >= l.After/maxOpen || s.Offset < w.Open[n-1].Offset {
		w.Open = slices.Concat(w.Open, []sample{s})
	}
}

// thin removes the sample whose neighbours are closest, if there are too many.
func thin(samples []sample) []sample {
	if len(samples) <= maxClosed {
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
