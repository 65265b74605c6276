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

const (
	// probeEvery is the least time between two probes of a partition: less than the default interval.
	probeEvery = instant(25_000)
	// A round probes a third of a leader's partitions, and at least minProbed. It also probes all that have had no probe
	// for probeWithin, which leaves another round before they become unknown.
	minProbed   = 1000
	probeWithin = instant(85_000)
	// evidenceTime bounds the search of one leader in a round. It also gets at most two thirds of the round's remaining time.
	evidenceTime = 15 * time.Second
)

// gather collects the evidence that a leader has about its partitions. clock is that of the rounds.
func (b *broker) gather(ctx context.Context, partitions []*Partition, clock func() time.Time) {
	limit := evidenceTime
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)*2/3)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	partitions = where(partitions, func(p *Partition) bool { return p.Err == nil && !p.untiered() })
	b.readLogEnds(ctx, where(partitions, (*Partition).mayHideRecords))
	q := newInquiry(b)
	questions := b.questions(partitions, clock)
	q.ask(ctx, questions, logEnd)
	q.ask(ctx, followUps(questions, clock), logEnd)
	for _, p := range partitions {
		p.throttled = b.throttled
	}

	waiting := where(partitions, func(p *Partition) bool { return p.backlog.proved() })
	b.findDelays(ctx, waiting)
	q.findHolds(ctx, where(waiting, func(p *Partition) bool { return !p.backlog.onTime() && p.backlog.Wait.Due != 0 }))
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

// questions returns the probes of a round. Partitions that probably have a closed segment come first.
func (b *broker) questions(partitions []*Partition, clock func() time.Time) []question {
	var likely, marks []question
	var others []*Partition
	for _, p := range partitions {
		l, c := &p.backlog, b.configs[p.Topic]
		_, p.readDenied = b.denied[p.Topic]
		switch {
		case c.copyDisabled:
			l.refute(c.read)
		case l.First == l.LogEnd || !c.known():
		case p.readDenied:
			// An append applies the config, so it shows what the config suggests.
			if p.stall.GrewAfter >= c.since && p.stall.fillsSegment(c) {
				l.prove(l.Seen)
			} else if !l.proved() {
				l.Wait = nil
			}
		case l.proved():
			if l.needsMark() {
				marks = append(marks, markQuestion(p, clock))
			}
		case l.Wait == nil && l.Seen-l.NotDue < probeEvery:
		case l.Wait != nil && l.Advanced && l.keepsMark() && l.needsMark():
			// A proof of the first segment ends with its upload, which can be in every round. That of the mark lasts.
			likely = append(likely, markQuestion(p, clock))
		case p.seemsClosed(c):
			likely = append(likely, firstQuestion(p, clock))
		default:
			others = append(others, p)
		}
	}

	slices.SortStableFunc(others, func(a, b *Partition) int { return cmp.Compare(a.backlog.NotDue, b.backlog.NotDue) })
	for i, p := range others {
		if i < max(minProbed, len(partitions)/3) || p.backlog.Seen-p.backlog.NotDue >= probeWithin {
			likely = append(likely, firstQuestion(p, clock))
		}
	}
	return append(likely, marks...)
}

// followUps asks for the first pending record where a mark was probed in its place, and has proved nothing.
func followUps(asked []question, clock func() time.Time) (questions []question) {
	for _, q := range asked {
		if q.offset != q.backlog.First && !q.backlog.proved() && !q.readDenied {
			questions = append(questions, firstQuestion(q.Partition, clock))
		}
	}
	return questions
}

// seemsClosed guesses whether a partition has a closed segment. It only decides where to look.
func (p *Partition) seemsClosed(c topicConfig) bool {
	bytes, _ := p.PendingBytes()
	return p.backlog.Wait != nil || c.segmentBytes > 0 && bytes > c.segmentBytes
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
