// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// errNoRecord is a response to Fetch without the record, for example because it was deleted.
var errNoRecord = errors.New("the broker returned no record at the offset")

// TimeOfRecord returns the timestamp of the record at an offset, from the leader. The broker
// reads and sends one batch. It needs READ on the topic. The time is zero if the record has no
// timestamp.
func TimeOfRecord(
	ctx context.Context, leader *kgo.Broker, topic string, topicID [16]byte, partition int32, offset int64,
) (time.Time, error) {
	times, err := timesOfBatch(ctx, leader, topic, topicID, partition, offset)
	return times.first(), err
}

// batchTimes holds the timestamp of a record, and the highest timestamp from that record to the end of its batch. A
// missing timestamp is 0.
type batchTimes struct{ First, Highest instant }

func (t batchTimes) first() time.Time {
	if t.First == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(t.First))
}

func timesOf(records []*kgo.Record) (times batchTimes) {
	for i, r := range records {
		if r.Timestamp.UnixMilli() <= 0 { // Kafka's NO_TIMESTAMP is -1; some producers send 0
			continue
		}
		if i == 0 {
			times.First = instantOf(r.Timestamp)
		}
		times.Highest = max(times.Highest, instantOf(r.Timestamp))
	}
	return times
}

func timesOfBatch(
	ctx context.Context, leader *kgo.Broker, topic string, topicID [16]byte, partition int32, offset int64,
) (batchTimes, error) {
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes = 1 // the first batch comes whole all the same (KIP-74)
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = topic, topicID
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = partition
	p.FetchOffset = offset
	p.PartitionMaxBytes = 1
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, leader)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return batchTimes{}, err
	}
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			got, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{
				KeepControlRecords: true, Offset: offset, Topic: topic, Partition: partition,
			}, &resp.Topics[i].Partitions[j], kgo.DefaultDecompressor(), nil)
			switch {
			case got.Err != nil:
				return batchTimes{}, got.Err
			case len(got.Records) > 0:
				return timesOf(got.Records), nil
			}
		}
	}
	return batchTimes{}, errNoRecord
}

// timestamps fetches the timestamp of the first pending record for each partition that does not have it yet.
func (b *broker) timestamps(ctx context.Context, partitions []*Partition, now time.Time) {
	fetches := 0
	denied := map[string]time.Time{} // without topics that are gone
	fetch := func(p *Partition, offset int64) (times batchTimes, ok bool) {
		if at, was := b.denied[p.Topic]; was && denied[p.Topic].IsZero() {
			denied[p.Topic] = at
		}
		if now.Sub(denied[p.Topic]) < readDeniedFor || fetches == fetchesPerRound || ctx.Err() != nil {
			return times, false
		}
		fetches++
		b.lastFetched = topicPartition{p.Topic, p.Partition}
		times, err := b.segments.batchAt(ctx, p, offset)
		if errors.Is(err, kerr.TopicAuthorizationFailed) {
			denied[p.Topic] = now
		} else if err == nil {
			delete(denied, p.Topic)
			delete(b.denied, p.Topic)
		}
		return times, err == nil
	}
	first := 1 + slices.IndexFunc(partitions, func(p *Partition) bool { return b.lastFetched == topicPartition{p.Topic, p.Partition} })
	for _, p := range slices.Concat(partitions[first:], partitions[:first]) {
		if p.Pending() == 0 {
			continue
		}
		s := &p.stall
		if !s.Fetched {
			s.FirstBatch, s.Fetched = fetch(p, s.First)
		}
		p.Oldest = s.FirstBatch.first()
	}
	b.denied = denied
}
