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
	data := b.bytesAt(ctx, p, offset, 1)
	_, isBatch := lookup.ReadBatchHead(data)
	first, highest, ok := lookup.ReadTimestamps(data)
	if !isBatch || !ok {
		return batchTimes{}, false
	}
	return batchTimes{instant(max(first, 0)), instant(max(highest, 0))}, true // Kafka's NO_TIMESTAMP is -1.
}

// readFirstBatch fetches the timestamps of the first pending batch, unless they are known.
func (b *broker) readFirstBatch(ctx context.Context, p *Partition) {
	if s := &p.stall; !s.Fetched && p.Pending() > 0 && b.left() {
		p.backlog.Aged = p.backlog.Seen
		s.FirstBatch, s.Fetched = b.timesAt(ctx, p, s.First)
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
	byTurn := func(a, b *Partition) int { return cmp.Compare(a.backlog.Aged, b.backlog.Aged) }
	for _, p := range slices.SortedStableFunc(slices.Values(partitions), byTurn) {
		if p.Pending() > 0 {
			b.readFirstBatch(ctx, p)
			p.Oldest = p.stall.FirstBatch.First.time()
			b.agesLackBytes = b.agesLackBytes || !p.stall.Fetched && b.lack() == overdue.NoBytes
		}
	}
}
