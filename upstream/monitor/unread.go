// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"slices"

	"tiergate/upstream/monitor/overdue"
)

// unread stands in for the probes of a partition whose topic is not read. It needs only offsets and sizes.
type unread struct {
	// Denied is the last round in which the topic could not be fetched.
	Denied instant
	// Mark counts the appends behind a record, Mark.First. Once they fill a segment, the segment of that record is closed.
	Mark stall
	// Held is the last stable offset and the time since which it has stood there, or is zero if it has reached the log end.
	// Moves is true once it was seen to move or to reach the log end, so that it cannot have stood since before the first round.
	Held  sample
	Moves bool
	// Doubt is the log end and the time of the first round, or of the one in which an election has ended a proof. Closed
	// segments below it may have waited for any time. Lost is true after such an election.
	Doubt sample
	Lost  bool
}

// watchUnread collects the evidence of the partitions that cannot be probed.
func (b *broker) watchUnread(ctx context.Context, partitions []*Partition) {
	for _, p := range partitions {
		p.noteDenial(b.isDenied(p.Topic))
		p.withoutRead = b.withoutRead
	}
	partitions = where(partitions, (*Partition).isUnread)
	if len(partitions) == 0 {
		return
	}
	b.readLogEnds(ctx, partitions)
	stable, _ := b.segments.ends(ctx, partitions, lastStable) // Without them, what was found before stays.
	for i, offset := range stable {
		if offset.Known() {
			partitions[i].backlog.noteStable(offset.Offset)
		}
	}
	for _, p := range partitions {
		p.proveByAppends(b.configs[p.Topic])
	}
}

func (p *Partition) isUnread() bool { return p.backlog.Unread != nil }

// noteDenial keeps a partition unread until a Fetch has succeeded, since the pause after a denial ends every 25 s.
func (p *Partition) noteDenial(denied bool) {
	switch l := &p.backlog; {
	case denied && l.Unread == nil:
		l.Unread = &unread{Denied: l.Seen, Doubt: sample{l.LogEnd, l.Seen}}
	case denied:
		l.Unread.Denied = l.Seen
	case l.Unread != nil && (l.Answered > l.Unread.Denied || p.stall.Fetched && l.Aged > l.Unread.Denied):
		l.Unread = nil
	}
}

func (l *backlog) noteStable(offset int64) {
	switch u := l.Unread; {
	case offset >= l.LogEnd:
		u.Held = sample{}
		u.Moves = true
	case u.Held.At == 0 || u.Held.Offset != offset:
		u.Moves = u.Moves || u.Held.At != 0
		u.Held = sample{offset, l.Seen}
	}
}

// heldFor returns for how long the last stable offset has stood at an offset.
func (l *backlog) heldFor(offset int64) instant {
	if held := l.Unread.Held; held.At != 0 && held.Offset == offset {
		return l.Seen - held.At
	}
	return 0
}

// proveByAppends finds closed segments by what is appended behind them. The proof of the first segment ends with its upload,
// which can be in every round. That of the mark lasts, so it also shows copies that are too slow.
func (p *Partition) proveByAppends(c topicConfig) {
	l, u := &p.backlog, p.backlog.Unread
	if l.Seen > u.Doubt.At && !p.mayHaveWaited(c) {
		u.Doubt = sample{}
	}
	if c.copyDisabled || !c.known() || l.First == l.LogEnd {
		u.Mark = stall{}
		return
	}

	u.Mark.follow(l.LogEnd, l.Seen)
	if p.sized {
		u.Mark.observeSize(p.Leader, p.size)
	}
	isPending := u.Mark.Since != 0 && u.Mark.First >= l.First && u.Mark.First < l.LogEnd
	isClosed := isPending && u.Mark.fillsSegment(c)
	if isClosed {
		l.proveUpTo(u.Mark.First, l.Seen)
	}
	if isClosed || !isPending { // The size was requested after the high watermark, so later bytes are behind this record.
		u.Mark = stall{First: max(p.End-1, l.First), Since: l.Seen, Seen: l.Seen, End: l.LogEnd, Size: p.size, SizeOn: p.Leader}
	}

	switch {
	case p.stall.fillsSegment(c):
		l.prove(l.Seen)
	case l.Wait != nil && !l.proved():
		if l.Wait.ClosedBy != 0 {
			u.Doubt = sample{l.LogEnd, l.Seen}
			u.Lost = true
		}
		l.Wait = nil
	}
}

// mayHaveWaited reports whether a closed segment seems to be older than what the monitor has seen. Without a proof, that doubt
// ends after the limit, because the pending bytes are an estimate, and an active segment can be larger than segment.bytes.
func (p *Partition) mayHaveWaited(c topicConfig) bool {
	l, u := &p.backlog, p.backlog.Unread
	switch {
	case l.First >= u.Doubt.Offset || c.delays():
		return false
	case l.proved():
		return true
	}
	return l.Seen-u.Doubt.At <= l.After && (p.exceedsSegment(c) || u.Lost && l.Uploaded < u.Doubt.At)
}

// inferBlocker is askBlocker without a probe. A horizon has passed the segment if a copy has begun, or if the horizon has reached
// a log end at which the segment was closed. Otherwise it counts as the blocker once it and the uploads both stand still.
func (p *Partition) inferBlocker(by horizon, offset int64, answer func(passed bool)) {
	l, w := &p.backlog, p.backlog.Wait
	w.EndsBy = cmp.Or(w.EndsBy, l.LogEnd)
	stands := l.heldFor(offset) > l.After/2 || by == highWatermark && p.belowMinISR
	switch {
	case offset >= w.EndsBy, w.Attempts.recent(l.Seen):
		answer(true)
	case stands && l.Seen-l.Uploaded > l.After/2:
		answer(false)
	default:
		w.Hold = blocker{Passed: w.Hold.Passed}
	}
}

// verdictOnUnread completes the verdict on an unread partition.
func (p *Partition) verdictOnUnread(v overdue.Verdict, c topicConfig) overdue.Verdict {
	l, u := &p.backlog, p.backlog.Unread
	if v.State == overdue.CatchingUp && !p.mayHaveWaited(c) && (l.Wait.Due == 0 || l.Asked-l.Wait.Due <= l.After) {
		v = overdue.Without(overdue.NoAge) // No probe shows that a busy partition is on time, but nothing says that it is late.
	}
	lacksRead := []overdue.Gap{overdue.NoRead, overdue.NoAge, overdue.BehindTransaction, overdue.NoEndOfDelay}
	mayWait := !u.Moves || p.mayHaveWaited(c)
	switch {
	case v.State != overdue.Unknown, !slices.Contains(lacksRead, v.Gap), v.Cause != "", l.Wait != nil && l.Wait.Attempts.Failed > 0:
	case p.belowMinISR:
		v.Evidence = blocker{By: highWatermark, Offset: p.End}.evidence(p, c, false)
	case l.heldFor(u.Held.Offset) > l.After && u.Held.Offset < p.End:
		v.Evidence = overdue.Evidence{Cause: overdue.OpenTransaction, Offset: u.Held.Offset}
	case l.heldFor(p.End) > l.After:
		v.Evidence = overdue.Evidence{Frozen: true, Offset: p.End}
	case v.Gap == overdue.NoEndOfDelay && p.outlastsDelay(c), mayWait && l.proved():
	case mayWait && p.withoutRead:
		v.Gap = overdue.NotWatched
	case !p.withoutRead:
		return overdue.Without(overdue.NoRead)
	case !p.sized && !p.knowsCopies:
		v.Gap = overdue.NoSizes
	default:
		return overdue.Verdict{State: overdue.Unverified, Due: v.Due}
	}
	return v
}

// outlastsDelay reports whether the delay of a closed segment seems to be over, whatever its timestamps are.
func (p *Partition) outlastsDelay(c topicConfig) bool {
	l := &p.backlog
	return p.delayBySize(c) >= delaySeemsOver || l.Seen.exceeds(l.Wait.ClosedBy+l.After, c.lag.milliseconds)
}
