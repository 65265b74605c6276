// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"tiergate/codec"
)

// gather collects the evidence that a leader has about its partitions. clock is that of the rounds.
func (b *broker) gather(ctx context.Context, partitions []*Partition, clock func() time.Time) {
	partitions = where(partitions, func(p *Partition) bool { return p.Err == nil && !p.untiered() })
	b.partitions = partitions
	fetches := b.evidenceFetches()
	b.beginRound(instantOf(clock()), partitions)
	b.allow(ctx, fetches, b.limit, evidenceTime)
	b.readLogEnds(ctx, where(partitions, (*Partition).mayHideRecords))
	if b.pilot != nil && b.left() {
		b.tryPilot(ctx, *b.pilot)
	}

	// The cause of a late partition comes before the next healthy one.
	isLate := func(p *Partition) bool { return p.backlog.proved() && !p.backlog.onTime() && p.backlog.Wait.Due != 0 }
	late := map[*Partition]bool{}
	for _, p := range partitions {
		late[p] = isLate(p)
	}
	b.findBlockers(ctx, where(partitions, isLate))

	questions := b.questions(partitions, clock)
	b.ask(ctx, questions, logEnd)
	b.ask(ctx, b.followUps(questions, clock), logEnd)
	for _, p := range partitions {
		p.unprobed = b.lack()
	}
	b.watchUnread(ctx, partitions)
	b.findDelays(ctx, where(partitions, func(p *Partition) bool { return p.backlog.proved() }))
	b.findBlockers(ctx, where(partitions, func(p *Partition) bool { return isLate(p) && !late[p] }))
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

// headStart is how many steps of waiting a partition is given that uploads while it is behind.
const headStart = 2

// class orders the questions that have waited about equally long. Few probes cover the idle partitions.
type class uint8

const (
	likelyClosed class = iota
	idle
	busy
	mark
)

// questions returns the probes of a round. A search that was cut short goes on first. Then those come first that have waited
// longest for an answer, in steps of half the limit, so that none starves.
func (b *broker) questions(partitions []*Partition, clock func() time.Time) []question {
	type ranked struct {
		question
		class class
		steps instant
	}
	if slices.ContainsFunc(partitions, func(p *Partition) bool { return p.backlog.Upload > 0 && b.suspects[p.identity()] }) {
		b.suspects = nil // That was probably the closed segment.
	}
	var all []ranked
	for _, p := range partitions {
		l, c := &p.backlog, b.configs[p.Topic]
		add := func(q question, of class) {
			steps := (l.Seen - l.Answered) / (l.After / 2)
			if l.behind() && l.Seen-l.Uploaded < l.After { // Each upload ends its proof, so it needs a new one soon.
				steps += headStart
			}
			if b.suspects[p.identity()] {
				steps, of = math.MaxInt64, busy
			}
			all = append(all, ranked{q, of, steps})
		}
		l.noteDelay(c)
		switch {
		case c.copyDisabled:
			l.refute(c.read)
			l.exempt(c.read)
		case l.First == l.LogEnd || !c.known() || b.isDenied(p.Topic):
		case l.proved():
			if l.needsMark() {
				add(markQuestion(p, clock), mark)
			}
		case l.LargeBatch > b.belowFetchMax && !p.exceedsSegment(c) && b.pilot == nil: // Another probe would only use up the others' bytes.
		case l.Wait == nil && l.Seen-max(l.NotDue, l.PutOff) < l.probeEvery():
		case l.Wait != nil && l.Uploaded > l.Answered && l.keepsMark() && l.needsMark():
			// A proof of the first segment ends with its upload, which can be in every round. That of the mark lasts.
			add(markQuestion(p, clock), likelyClosed)
		case l.behind() || p.exceedsSegment(c):
			add(firstQuestion(p, clock), likelyClosed)
		case p.busy():
			add(firstQuestion(p, clock), busy)
		default:
			add(firstQuestion(p, clock), idle)
		}
	}
	slices.SortStableFunc(all, func(a, b ranked) int {
		return cmp.Or(cmp.Compare(b.steps, a.steps), cmp.Compare(a.class, b.class), cmp.Compare(a.backlog.Answered, b.backlog.Answered))
	})
	room := b.turnSize()
	all = slices.DeleteFunc(all, func(one ranked) bool {
		if one.class != busy || b.suspects[one.identity()] {
			return false
		}
		room--
		return room < 0 && one.backlog.mayAwaitTurn()
	})
	questions := make([]question, len(all))
	for i, one := range all {
		questions[i] = one.question
		questions[i].likely = one.class == likelyClosed && (i == 0 || all[i-1].class != likelyClosed)
	}
	return questions
}

// followUps asks for the first pending record where a mark was probed in its place, and has proved nothing.
func (b *broker) followUps(asked []question, clock func() time.Time) (questions []question) {
	for _, q := range asked {
		if q.offset != q.backlog.First && !q.backlog.proved() && !b.isDenied(q.Topic) {
			questions = append(questions, firstQuestion(q.Partition, clock))
		}
	}
	if len(questions) > 0 {
		questions[0].likely = true
	}
	return questions
}

// exceedsSegment estimates whether more bytes are pending than one segment takes.
func (p *Partition) exceedsSegment(c topicConfig) bool {
	bytes, _ := p.PendingBytes()
	return c.segmentBytes > 0 && bytes > c.segmentBytes
}

// exceedsSegmentTime estimates whether a record has been appended after segment.ms of the first pending one, which rolls a segment.
func (p *Partition) exceedsSegmentTime(c topicConfig) bool {
	s := &p.stall
	began := min(s.Since, cmp.Or(s.FirstBatch.Highest, s.Since))
	return s.GrewAfter != 0 && s.Grew.exceeds(began, c.segmentMs)
}

// firstQuestion asks for the first pending record. The probe runs between the time of the round and that of its answer, so
// each bound takes the time that is certain.
func firstQuestion(p *Partition, clock func() time.Time) question {
	l := &p.backlog
	return question{Partition: p, offset: l.First, answer: func(closed bool) {
		l.Answered, l.PutOff = l.Seen, 0
		if closed {
			l.prove(instantOf(clock()))
		} else {
			l.refute(l.Seen)
		}
	}}
}

func markQuestion(p *Partition, clock func() time.Time) question {
	l := &p.backlog
	return question{Partition: p, offset: l.Wait.Mark, answer: func(closed bool) {
		l.Answered, l.PutOff = l.Seen, 0
		if closed {
			l.markClosed(instantOf(clock()))
		} else {
			l.markActive()
		}
	}}
}
