// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
)

// errNoRecord is a response to Fetch without the record, for example because it was deleted.
var errNoRecord = errors.New("the broker returned no record at the offset")

// batchTimes holds the first and the highest timestamp of a batch. A missing timestamp is 0.
type batchTimes struct{ First, Highest instant }

// timesAt returns the timestamps in the header of the batch with an offset.
func (b *broker) timesAt(ctx context.Context, p *Partition, offset int64) (_ batchTimes, ok bool) {
	return timesOf(b.bytesAt(ctx, p, offset, 1))
}

// timesOf returns the timestamps in the header of the batch with which data begins.
func timesOf(data []byte) (_ batchTimes, ok bool) {
	_, isBatch := lookup.ReadBatchHead(data)
	first, highest, ok := lookup.ReadTimestamps(data)
	if !isBatch || !ok {
		return batchTimes{}, false
	}
	return batchTimes{instant(max(first, 0)), instant(max(highest, 0))}, true // Kafka's NO_TIMESTAMP is -1.
}

func (p *Partition) lacksAge() bool { return !p.stall.Fetched && p.Pending() > 0 }

// setFirstBatch takes the timestamps of the first pending batch, with which data begins unless it could not be fetched.
func (p *Partition) setFirstBatch(data []byte) {
	p.backlog.Aged = p.backlog.Seen
	p.stall.FirstBatch, p.stall.Fetched = timesOf(data)
}

// readFirstBatch fetches the first pending batch, unless its timestamps are known. It returns the bytes that it has fetched.
func (b *broker) readFirstBatch(ctx context.Context, p *Partition) int {
	if !p.lacksAge() || !b.left() {
		return 0
	}
	data := b.bytesAt(ctx, p, p.stall.First, 1)
	p.setFirstBatch(data)
	return len(data)
}

// readSmallBatches fetches the first pending batches of many partitions in each request, because a request costs a broker
// far more than a further partition in it. The broker leaves out the batches that are above limit.
func (b *broker) readSmallBatches(ctx context.Context, partitions []*Partition, limit int) {
	for group := range slices.Chunk(partitions, bytesPerAges/limit) {
		var questions []question
		for _, p := range where(group, func(p *Partition) bool { return !b.isDenied(p.Topic) }) {
			questions = append(questions, question{Partition: p, offset: p.stall.First})
		}
		if len(questions) < 2 || b.spent+int64(len(questions)*limit) > b.bytes {
			return
		}
		got, err := b.spend(ctx, questions, logEnd, int32(limit), 0) //nolint:gosec // The batches are small.
		if err != nil {
			return
		}
		for p, data := range got.recordsOf {
			p.setFirstBatch(data)
		}
	}
}

// readAges sets the timestamp of each partition's first pending record. Partitions take turns at the budget. They leave half
// of it to the verdicts, or an eighth if those have a pilot.
func (b *broker) readAges(ctx context.Context, partitions []*Partition) {
	left := b.limit / 2
	if b.pilot != nil {
		left = b.limit / 8
	}
	b.allow(ctx, agesPerRound, b.limit-left, agesTime)
	wanted := where(partitions, func(p *Partition) bool { return p.lacksAge() && !b.isDenied(p.Topic) })
	slices.SortStableFunc(wanted, func(a, b *Partition) int { return cmp.Compare(a.backlog.Aged, b.backlog.Aged) })
	wanted = wanted[:min(len(wanted), agesPerRound)]
	for i, p := range wanted {
		size := b.readFirstBatch(ctx, p)
		if i == 0 && 0 < size && size <= smallBatch { // The others are probably alike.
			b.readSmallBatches(ctx, wanted[1:], 2*size)
		}
		b.agesLackBytes = b.agesLackBytes || !p.stall.Fetched && b.lack() == overdue.NoBytes
	}
	for _, p := range partitions {
		if p.Pending() > 0 {
			p.Oldest = p.stall.FirstBatch.First.time()
		}
	}
}
