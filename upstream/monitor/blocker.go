// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"time"

	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
)

// transactionsTime bounds the search for the coordinators' view of open transactions.
const transactionsTime = 3 * time.Second

// blocker is what keeps a leader from copying a closed segment. A leader copies only segments that end at or below the last
// stable offset, which is never above the high watermark. Source: RLMCopyTask.candidateLogSegments.
type blocker struct {
	// By is the horizon that stands in the segment, at Offset. It is logEnd if none is known to.
	By     horizon
	Offset int64
	// Passed is the lowest horizon that is known to be beyond the segment.
	Passed horizon
	// Asked is true once the coordinators were asked for the transaction. Began is 0 if none has shown it.
	Asked           bool
	Began           instant
	TransactionalID string
}

// findBlockers finds out whether the high watermark or the last stable offset is in the segments that wait.
func (b *broker) findBlockers(ctx context.Context, partitions []*Partition) {
	partitions = where(partitions, func(p *Partition) bool { return p.backlog.Wait.Hold.Passed != lastStable })
	if len(partitions) == 0 {
		return
	}
	b.readLogEnds(ctx, partitions)
	var frozen []question
	for _, p := range partitions {
		frozen = b.askBlocker(frozen, p, highWatermark, p.End, p.backlog.LogEnd)
	}
	b.ask(ctx, frozen, highWatermark)

	partitions = where(partitions, func(p *Partition) bool { return p.backlog.Wait.Hold.Passed == highWatermark })
	if len(partitions) == 0 {
		return
	}
	var open []question
	stable, _ := b.segments.ends(ctx, partitions, lastStable) // Without them, what was found before stays.
	for i, offset := range stable {
		if offset.Known() {
			open = b.askBlocker(open, partitions[i], lastStable, offset.Offset, partitions[i].End)
		}
	}
	b.ask(ctx, open, lastStable)
}

// askBlocker adds the question whether a horizon, which is at offset, is in the segment. It needs no probe if the answer is
// known, or if the horizon has reached next, which is known to be beyond the segment.
func (b *broker) askBlocker(questions []question, p *Partition, by horizon, offset, next int64) []question {
	l, h := &p.backlog, &p.backlog.Wait.Hold
	answer := func(passed bool) {
		if passed {
			*h = blocker{Passed: by}
		} else {
			*h = blocker{By: by, Offset: offset, Passed: by - 1}
		}
	}
	switch {
	case h.Passed >= by, h.By == by && h.Offset == offset && !p.isUnread(), by == highWatermark && !p.hasLogEnd:
	case offset >= next:
		answer(true)
	case offset <= l.First:
		answer(false)
	case p.isUnread():
		p.inferBlocker(by, offset, answer)
	case !b.isDenied(p.Topic):
		*h = blocker{Passed: h.Passed}
		questions = append(questions, question{Partition: p, offset: l.First, answer: answer, likely: len(questions) == 0})
	}
	return questions
}

// findTransactions asks the coordinators since when the transactions that hold segments back have been open.
func (pr *Prober) findTransactions(ctx context.Context, all []*Partition) {
	all = where(all, func(p *Partition) bool {
		w := p.backlog.Wait
		return p.Err == nil && w != nil && w.Hold.By == lastStable && !w.Hold.Asked && !p.isUnread() // DescribeProducers needs READ.
	})
	if len(all) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pr.timeFor(overdue.LookupRequests, transactionsTime))
	defer cancel()

	held := map[int64][]*blocker{}
	var producers []int64
	for id, partitions := range byLeader(all) {
		for i, state := range lookup.Producers(ctx, pr.node(id), idsOf(partitions)) {
			h := &partitions[i].backlog.Wait.Hold
			h.Asked = ctx.Err() == nil
			for _, producer := range state.Active {
				if producer.CurrentTxnStartOffset == h.Offset {
					held[producer.ProducerID] = append(held[producer.ProducerID], h)
					producers = append(producers, producer.ProducerID)
				}
			}
		}
	}
	for _, t := range lookup.OpenTransactions(ctx, counted{pr.opts.Client, pr.requests}, producers) {
		for _, h := range held[t.ProducerID] {
			h.Began = instant(t.StartTimestamp)
			h.TransactionalID = t.TransactionalID
		}
	}
}

// evidence returns the cause that the blocker proves, if any. isOverdue says that the segment has waited too long,
// so that a transaction which began in it is no short one.
func (h blocker) evidence(p *Partition, c topicConfig, isOverdue bool) overdue.Evidence {
	now := p.backlog.Seen
	switch {
	case h.By == highWatermark && p.belowMinISR:
		return overdue.Evidence{Cause: overdue.BelowMinISR, Offset: h.Offset, InSync: p.inSync, MinInSync: min(c.minInSync, p.replicas)}
	case h.By == highWatermark && isOverdue:
		return overdue.Evidence{Frozen: true, Offset: h.Offset}
	case h.By == lastStable && h.Began != 0 && (isOverdue || now-h.Began > p.backlog.After):
		return overdue.Evidence{Cause: overdue.OpenTransaction, Offset: h.Offset, For: now.sub(h.Began), TransactionalID: h.TransactionalID}
	case h.By == lastStable && isOverdue:
		return overdue.Evidence{Cause: overdue.OpenTransaction, Offset: h.Offset}
	}
	return overdue.Evidence{}
}
