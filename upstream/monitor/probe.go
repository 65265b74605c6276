// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// minWait is the shortest wait of a probe. The time of a round's requests is added, up to maxWait.
const minWait, maxWait = 250 * time.Millisecond, time.Second

var errInconclusive = errors.New("the broker responded early because of a quota")

// anyClosed sends a Fetch whose MinBytes cannot be reached within its partitions' limits. The broker delays such a
// response for the whole wait, unless an offset is in a closed segment (DelayedFetch.tryComplete). So an early
// response proves a closed segment, whatever the topic's config is or was. The response carries only one batch.
func (b *broker) anyClosed(ctx context.Context, partitions []*Partition, waits int) (closed bool, failed []*Partition, err error) {
	wait := time.Duration(waits) * min(minWait+b.latency, maxWait)
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes = math.MaxInt32
	req.MaxBytes = math.MaxInt32
	req.MaxWaitMillis = int32(wait.Milliseconds()) //nolint:gosec // some seconds
	for _, p := range partitions {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.Topic {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: p.Topic, TopicID: p.topicID})
		}
		one := kmsg.NewFetchRequestTopicPartition()
		one.Partition = p.Partition
		one.FetchOffset = p.backlog.First
		one.PartitionMaxBytes = 1
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, one)
	}
	b.requests.Inc()
	began := time.Now() // not Options.Now: the broker's timer runs in real time
	resp, err := req.RequestWith(ctx, b.node)
	early := time.Since(began) < wait*9/10
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return false, nil, err
	}
	if early && resp.ThrottleMillis > 0 {
		return false, nil, errInconclusive
	}
	return early, unread(partitions, resp), nil
}

// unread returns the partitions that a broker has not read from its log: it responds early for those too.
func unread(partitions []*Partition, resp *kmsg.FetchResponse) []*Partition {
	read := make(map[identity]bool, len(partitions))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			read[identity{t.Topic, t.TopicID, p.Partition}] = p.ErrorCode == 0 && p.PreferredReadReplica < 0
		}
	}
	return slices.DeleteFunc(slices.Clone(partitions), func(p *Partition) bool { // a response has either names or ids
		return read[identity{topic: p.Topic, partition: p.Partition}] || read[identity{topicID: p.topicID, partition: p.Partition}]
	})
}

func (b *broker) batchAt(ctx context.Context, p *Partition, offset int64) (batchTimes, error) {
	b.requests.Inc()
	return timesOfBatch(ctx, b.node, p.Topic, p.topicID, p.Partition, offset)
}

func (b *broker) firstAfter(ctx context.Context, p *Partition, after instant) (offset int64, stamp instant, err error) {
	b.requests.Inc()
	resp, err := requestOf([]*Partition{p}, int64(after+1)).RequestWith(ctx, b.node)
	if err != nil {
		return -1, 0, err
	}
	for _, t := range resp.Topics {
		for _, got := range t.Partitions {
			return got.Offset, instant(max(got.Timestamp, 0)), kerr.ErrorForCode(got.ErrorCode)
		}
	}
	return -1, 0, errNoRecord
}
