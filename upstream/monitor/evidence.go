// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"slices"
	"time"

	"tiergate/codec"
)

// gather collects the evidence that a leader has about its partitions. clock is that of the rounds.
func (b *broker) gather(ctx context.Context, partitions []*Partition, clock func() time.Time) {
	b.beginRound(instantOf(clock()))
	b.allow(ctx, fetchesPerRound, maxBytes, evidenceTime)
	partitions = where(partitions, func(p *Partition) bool { return p.Err == nil && !p.untiered() })
	b.readLogEnds(ctx, where(partitions, (*Partition).mayHideRecords))
	questions := b.questions(partitions, clock)
	b.ask(ctx, questions, logEnd)
	b.ask(ctx, b.followUps(questions, clock), logEnd)

	for _, p := range partitions {
		p.throttled = b.throttled
		p.readDenied = b.isDenied(p.Topic)
		p.proveByAppends(b.configs[p.Topic])
	}

	waiting := where(partitions, func(p *Partition) bool { return p.backlog.proved() })
	b.findDelays(ctx, waiting)
	b.findBlockers(ctx, where(waiting, func(p *Partition) bool { return !p.backlog.onTime() && p.backlog.Wait.Due != 0 }))
}

// proveByAppends stands in for the probes that are denied. An append applies the config, so it shows what that suggests.
func (p *Partition) proveByAppends(c topicConfig) {
	switch l := &p.backlog; {
	case !p.readDenied || c.copyDisabled || !c.known() || l.First == l.LogEnd:
	case p.stall.GrewAfter >= c.since && p.stall.fillsSegment(c):
		l.prove(l.Seen)
	case !l.proved():
		l.Wait = nil
	}
}

func where(partitions []*Partition, keep func(*Partition) bool) (kept []*Partition) {
	for _, p := range partitions {
		if keep(p) {
			kept = append(kept, p)
		}
	}
	return kept
}

func (p *Partition) untiered() bool { return p.config.RemoteStorage == codec.RemoteStorageDisabled }

// mayHideRecords reports whether records above the high watermark could matter. Producers with acks=1 can fill any number
// of segments there.
func (p *Partition) mayHideRecords() bool {
	return p.backlog.First == p.End || p.inSync < p.replicas || p.backlog.Wait != nil
}

// readLogEnds requests the ends of the logs, unless this round has done so. A partition without pending records needs no
// other proof.
func (b *broker) readLogEnds(ctx context.Context, partitions []*Partition) {
	partitions = where(partitions, func(p *Partition) bool { return !p.hasLogEnd })
	if len(partitions) == 0 {
		return
	}
	ends, _ := b.segments.ends(ctx, partitions, logEnd) // Without them, the partitions lack a proof.
	for i, end := range ends {
		p, l := partitions[i], &partitions[i].backlog
		if !end.Known() || end.Offset < p.End {
			continue
		}
		p.hasLogEnd = true
		l.extend(end.Offset)
		l.LogEnd = end.Offset // An election may have shortened the log.
		p.belowMinISR = p.inSync < min(b.configs[p.Topic].minInSync, p.replicas)
		if l.First == l.LogEnd {
			l.refute(l.Seen)
		}
	}
}

// questions returns the probes of a round. Partitions that probably have a closed segment come first. Idle ones follow,
// because few probes cover them, and then the others, beginning with the oldest evidence.
func (b *broker) questions(partitions []*Partition, clock func() time.Time) []question {
	var suspects, likely, idle, busy, marks []question
	for _, p := range partitions {
		l, c := &p.backlog, b.configs[p.Topic]
		l.noteDelay(c)
		switch {
		case c.copyDisabled:
			l.refute(c.read)
			l.exempt(c.read)
		case l.First == l.LogEnd || !c.known() || b.isDenied(p.Topic):
		case l.proved():
			if l.needsMark() {
				marks = append(marks, markQuestion(p, clock))
			}
		case l.LargeBatch > b.belowFetchMax && !p.exceedsSegment(c): // Another probe would only use up the others' bytes.
		case l.Wait == nil && l.Seen-l.NotDue < l.probeEvery():
		case l.Wait != nil && l.Advanced && l.keepsMark() && l.needsMark():
			// A proof of the first segment ends with its upload, which can be in every round. That of the mark lasts.
			likely = append(likely, markQuestion(p, clock))
		case b.suspects[p.identity()]:
			suspects = append(suspects, firstQuestion(p, clock))
		case p.seemsClosed(c):
			likely = append(likely, firstQuestion(p, clock))
		case p.busy():
			busy = append(busy, firstQuestion(p, clock))
		default:
			idle = append(idle, firstQuestion(p, clock))
		}
	}
	for _, list := range [][]question{likely, idle, busy} {
		slices.SortStableFunc(list, func(a, b question) int { return cmp.Compare(a.backlog.NotDue, b.backlog.NotDue) })
	}
	return slices.Concat(suspects, likely, idle, busy, marks)
}

// followUps asks for the first pending record where a mark was probed in its place, and has proved nothing.
func (b *broker) followUps(asked []question, clock func() time.Time) (questions []question) {
	for _, q := range asked {
		if q.offset != q.backlog.First && !q.backlog.proved() && !b.isDenied(q.Topic) {
			questions = append(questions, firstQuestion(q.Partition, clock))
		}
	}
	return questions
}

// seemsClosed guesses whether a partition has a closed segment. It only decides where to look.
func (p *Partition) seemsClosed(c topicConfig) bool {
	return p.backlog.Wait != nil || p.exceedsSegment(c)
}

// exceedsSegment estimates whether more bytes are pending than one segment takes.
func (p *Partition) exceedsSegment(c topicConfig) bool {
	bytes, _ := p.PendingBytes()
	return c.segmentBytes > 0 && bytes > c.segmentBytes
}

// firstQuestion asks for the first pending record. The probe runs between the time of the round and that of its answer, so
// each bound takes the time that is certain.
func firstQuestion(p *Partition, clock func() time.Time) question {
	l := &p.backlog
	return question{p, l.First, func(closed bool) {
		if closed {
			l.prove(instantOf(clock()))
		} else {
			l.refute(l.Seen)
		}
	}}
}

func markQuestion(p *Partition, clock func() time.Time) question {
	l := &p.backlog
	return question{p, l.Wait.Mark, func(closed bool) {
		if closed {
			l.markClosed(instantOf(clock()))
		} else {
			l.markActive()
		}
	}}
}
