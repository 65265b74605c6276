// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"slices"
	"time"
)

const (
	// probesPerRound bounds the requests to one leader that find and date closed segments.
	probesPerRound = 300
	// waitsPerRound bounds how long a round waits for probes of one leader, in units of one wait.
	waitsPerRound = 10
	// patientWaits is the wait that confirms a surprising result: a slow broker looks like an active segment.
	patientWaits = 4
	// Every sweepEvery, up to sweepSize partitions are probed although their configs suggest no closed segment.
	// Brokers also close a segment because of local retention, a full index, or an earlier config.
	sweepEvery = 25 * time.Second
	sweepSize  = 500
	// clockTolerance is how much older than its arrival the timestamp of a live record may be.
	clockTolerance = 5 * time.Minute
)

// segments is what the monitor can read of a leader's segments.
type segments interface {
	// anyClosed reports whether any of the partitions has its first pending record in a closed segment. A negative
	// result takes a fraction of a second, multiplied by waits. closed is meaningless if failed is not empty or err
	// is set.
	anyClosed(ctx context.Context, partitions []*Partition, waits int) (closed bool, failed []*Partition, err error)
	// batchAt returns the timestamps of the batch with an offset.
	batchAt(ctx context.Context, p *Partition, offset int64) (batchTimes, error)
	// firstAfter returns the first record with a later timestamp. offset -1: there is none.
	firstAfter(ctx context.Context, p *Partition, after instant) (offset int64, stamp instant, err error)
}

// inquiry is the search of one round for the closed segments of one leader.
type inquiry struct {
	*broker
	requests, waits int // that are left
}

// overdue decides since when uploads of partitions have been due.
func (b *broker) overdue(ctx context.Context, partitions []*Partition, now time.Time) {
	var likely, others []*Partition
	for _, p := range partitions {
		if p.Err != nil {
			continue
		}
		l, c := &p.backlog, b.configs[p.Topic]
		l.estimate(c, p.recordBytes())
		_, denied := b.denied[p.Topic]
		switch {
		case l.First == l.End || l.Proved != 0 || c.segmentMs == 0 || c.copyDisabled:
		case denied: // an append applies the config, so it proves what the config suggests
			if l.GrewAfter >= c.since && p.stall.fillsSegment(c) {
				l.prove()
				l.Dated = true
			}
		case l.needsProof():
			likely = append(likely, p)
		case l.Closed == 0 && (l.Arrived < l.Seen || l.First < l.Unseen):
			others = append(others, p)
		}
	}
	q := inquiry{broker: b, requests: probesPerRound, waits: waitsPerRound}
	q.probeLikely(ctx, likely)
	if now.Sub(b.swept) >= sweepEvery && len(others) > 0 {
		b.swept = now
		q.sweep(ctx, others)
	}
	for _, p := range partitions {
		if p.Err == nil {
			q.date(ctx, p)
			p.decide(b.configs[p.Topic])
		}
	}
}

// decide sets overdue. It is unknown without the config, and while a segment is only probably closed.
func (p *Partition) decide(c topicConfig) {
	l := &p.backlog
	l.decide(c, p.recordBytes())
	switch {
	case l.Due != 0:
		p.overdue = value{l.Seen.since(l.Due), true}
	case l.First == l.End || c.copyDisabled || c.segmentMs > 0 && !l.needsProof():
		p.overdue = value{0, true}
	}
}

// probeLikely probes partitions one at a time, the oldest first, for as long as their segments turn out to be
// closed. A probe of a closed segment returns at once. After the first other result, the remaining partitions are
// probed together.
func (q *inquiry) probeLikely(ctx context.Context, partitions []*Partition) {
	slices.SortStableFunc(partitions, func(a, b *Partition) int {
		return cmp.Compare(cmp.Or(a.backlog.Closed, a.backlog.Seen), cmp.Or(b.backlog.Closed, b.backlog.Seen))
	})
	for i, p := range partitions {
		if q.bisect(ctx, partitions[i:i+1]) == 0 {
			return
		}
		q.date(ctx, p)
		if p.backlog.Proved == 0 {
			q.bisect(ctx, partitions[i+1:min(len(partitions), i+1+sweepSize)])
			return
		}
	}
}

// sweep probes the partitions after those of the last sweep.
func (q *inquiry) sweep(ctx context.Context, partitions []*Partition) {
	first, _ := slices.BinarySearchFunc(partitions, q.sweptBelow, func(p *Partition, id topicPartition) int {
		return cmp.Or(cmp.Compare(p.Topic, id.topic), cmp.Compare(p.Partition, id.partition))
	})
	partitions = slices.Concat(partitions[first:], partitions[:first])
	if n := q.bisect(ctx, partitions[:min(len(partitions), sweepSize)]); n > 0 {
		q.sweptBelow = topicPartition{partitions[n-1].Topic, partitions[n-1].Partition + 1}
	}
}

// bisect proves or refutes that partitions have a closed segment, in their order and as far as the
// limits allow. It returns how many it has handled.
func (q *inquiry) bisect(ctx context.Context, partitions []*Partition) int {
	closed, asked, ok := q.probe(ctx, partitions, 1)
	if ok && !closed && slices.ContainsFunc(asked, func(p *Partition) bool { return p.backlog.hasAge() }) {
		closed, asked, ok = q.probe(ctx, asked, patientWaits)
	}
	switch {
	case !ok:
		return 0
	case !closed:
		for _, p := range asked {
			p.backlog.refute()
		}
	case len(asked) == 1:
		asked[0].backlog.prove()
	default:
		half := len(partitions) / 2
		if n := q.bisect(ctx, partitions[:half]); n < half {
			return n
		}
		return half + q.bisect(ctx, partitions[half:])
	}
	return len(partitions)
}

// probe is anyClosed within the limits. It leaves out partitions that fail, and returns the others.
func (q *inquiry) probe(ctx context.Context, partitions []*Partition, waits int) (closed bool, asked []*Partition, ok bool) {
	for len(partitions) > 0 {
		if q.waits <= 0 || !q.take(ctx) {
			return false, nil, false
		}
		closed, failed, err := q.segments.anyClosed(ctx, partitions, waits)
		if err != nil {
			q.requests = 0
			return false, nil, false
		}
		if len(failed) == 0 {
			if !closed {
				q.waits -= waits
			}
			return closed, partitions, true
		}
		partitions = slices.DeleteFunc(slices.Clone(partitions), func(p *Partition) bool { return slices.Contains(failed, p) })
	}
	return false, nil, true
}

// take reports whether one more request may be sent.
func (q *inquiry) take(ctx context.Context) bool {
	q.requests--
	return q.requests >= 0 && ctx.Err() == nil
}

// date looks for the record that closed a segment, by the rules of LogSegment.shouldRoll. If it
// arrived before the first round, its timestamp counts, unless new records have old timestamps.
func (q *inquiry) date(ctx context.Context, p *Partition) {
	l := &p.backlog
	if l.Proved != 0 && !l.Dated {
		l.Dated = q.findNext(ctx, p)
	}
	if l.Stamped != 0 && l.Clock == clockUnchecked && l.End > l.Unseen && q.take(ctx) {
		if last, err := q.segments.batchAt(ctx, p, l.End-1); err == nil {
			l.Clock = clockRight
			if l.GrewAfter.exceeds(last.Highest, clockTolerance.Milliseconds()) {
				l.Clock = clockBehind
			}
		}
	}
}

// findNext returns false if it has to be repeated.
func (q *inquiry) findNext(ctx context.Context, p *Partition) bool {
	l, c := &p.backlog, q.configs[p.Topic]
	next, stamp := l.beyond(c.segmentBytes, p.recordBytes()), instant(0)
	complete := p.stall.Fetched && p.stall.First == l.First
	// A segment.ms that does not fit a timestamp has closed no segment.
	if limit := p.stall.FirstBatch.Highest + instant(c.segmentMs); complete && p.stall.FirstBatch.Highest != 0 && limit+1 > 0 {
		if !q.take(ctx) {
			return false
		}
		offset, at, err := q.segments.firstAfter(ctx, p, limit)
		if complete = err == nil; complete && offset > l.First && offset < next {
			next, stamp = offset, at
		}
	}
	if next >= l.End {
		return complete
	}
	l.date(next)
	if next >= l.Unseen || l.Open != 0 || l.Clock == clockBehind {
		return complete
	}
	if stamp == 0 {
		if !q.take(ctx) {
			return false
		}
		times, err := q.segments.batchAt(ctx, p, next)
		stamp, complete = times.Highest, complete && err == nil
	}
	l.Stamped = stamp
	return complete
}
