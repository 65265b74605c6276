// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
)

// errNoRecord is a response to Fetch without the record, for example because it was deleted.
var errNoRecord = errors.New("the broker returned no record at the offset")

// TimeOfRecord returns the timestamp of the record at an offset, from the leader. The broker
// reads and sends one batch. It needs READ on the topic. The time is zero if the record has no
// timestamp.
//
// It decompresses the batch, which can take any amount of memory. The monitor reads only the batch's header instead.
func TimeOfRecord(
	ctx context.Context, leader *kgo.Broker, topic string, topicID [16]byte, partition int32, offset int64,
) (time.Time, error) {
	record := question{Partition: &Partition{Topic: topic, topicID: topicID, Partition: partition}, offset: offset}
	resp, err := fetchOf([]question{record}, highWatermark, 1).RequestWith(ctx, leader)
	if err != nil {
		return time.Time{}, err
	}
	if resp.ErrorCode != 0 || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return time.Time{}, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errNoRecord)
	}
	opts := kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, Offset: offset, Topic: topic, Partition: partition}
	got, _ := kgo.ProcessFetchPartition(opts, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	if got.Err != nil || len(got.Records) == 0 {
		return time.Time{}, cmp.Or(got.Err, errNoRecord)
	}
	return instantOf(got.Records[0].Timestamp).time(), nil
}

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
