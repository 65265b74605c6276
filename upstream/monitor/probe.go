// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/lookup"
)

// futureLocalReplica is the replica id of a Fetch that reads up to the log end with a consumer's ACLs. Source:
// FetchIsolation.of and FetchParams.
const futureLocalReplica = -3

var errInconclusive = errors.New("the broker responded early because of a quota")

// horizon is the offset up to which a request sees a log, like Kafka's FetchIsolation.
type horizon uint8

const (
	logEnd horizon = iota
	highWatermark
	lastStable
)

// timing is when the response to a probe came.
type timing uint8

const (
	// early proves that an offset is in a segment that ends before the horizon.
	early timing = iota
	// punctual shows that none is.
	punctual
	// late shows nothing: the broker is so slow that an early response could have looked punctual.
	late
)

// question asks whether the segment of an offset ends before a horizon.
type question struct {
	*Partition
	offset int64
	// answer is called once, unless the question stays open.
	answer func(ended bool)
}

// segments is what the monitor can read of a leader's segments.
type segments interface {
	// probe asks all questions at once. The timing means nothing if a partition has failed.
	probe(ctx context.Context, questions []question, to horizon, wait time.Duration) (_ timing, failed map[*Partition]error, _ error)
	// ends returns the log end or the last stable offset of each partition.
	ends(ctx context.Context, partitions []*Partition, of horizon) ([]lookup.Offset, error)
	// batchAt returns the timestamps of the batch with an offset.
	batchAt(ctx context.Context, p *Partition, offset int64) (batchTimes, error)
	// bytesAt returns up to limit bytes of a segment, beginning with the batch of an offset, and at least that batch.
	bytesAt(ctx context.Context, p *Partition, offset int64, limit int32) ([]byte, error)
}

// probe sends a Fetch whose MinBytes cannot be reached within its partitions' limits. The broker delays such a response for
// the whole wait, unless an offset is in an older segment than the horizon (DelayedFetch.tryComplete). That holds whatever
// the topic's config is or was. The response carries only one batch.
func (b *broker) probe(ctx context.Context, questions []question, to horizon, wait time.Duration) (timing, map[*Partition]error, error) {
	req := fetchOf(questions, to, 1)
	req.MinBytes = math.MaxInt32
	req.MaxWaitMillis = int32(wait.Milliseconds()) //nolint:gosec // some seconds
	began := time.Now()                            // not Options.Now: the broker's timer runs in real time
	resp, err := b.fetch(ctx, req)
	took := time.Since(began)
	switch {
	case err != nil:
		return late, nil, err
	case took > wait*3/2:
		return late, unread(questions, resp), nil
	case took >= wait*9/10:
		return punctual, unread(questions, resp), nil
	case resp.ThrottleMillis > 0:
		return late, nil, errInconclusive
	}
	return early, unread(questions, resp), nil
}

// fetchOf returns a request for up to limit bytes at each offset. It does not wait.
func fetchOf(questions []question, to horizon, limit int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes = math.MaxInt32
	switch to {
	case logEnd:
		req.ReplicaID = futureLocalReplica
		req.ReplicaState.ID = futureLocalReplica
	case lastStable:
		req.IsolationLevel = 1
	case highWatermark:
	}
	for _, q := range questions {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != q.Topic {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: q.Topic, TopicID: q.topicID})
		}
		one := kmsg.NewFetchRequestTopicPartition()
		one.Partition = q.Partition.Partition
		one.FetchOffset = q.offset
		one.PartitionMaxBytes = limit
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, one)
	}
	return req
}

func (b *broker) fetch(ctx context.Context, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	b.requests.Inc()
	resp, err := req.RequestWith(ctx, b.node)
	if err == nil {
		b.throttled = resp.ThrottleMillis > 0
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	return resp, err
}

// unread returns the partitions that a broker has not read from its log: it responds early for those too.
func unread(questions []question, resp *kmsg.FetchResponse) map[*Partition]error {
	results := make(map[identity]error, len(questions))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err := kerr.ErrorForCode(p.ErrorCode)
			if err == nil && p.PreferredReadReplica >= 0 {
				err = errNoRecord
			}
			results[identity{t.Topic, t.TopicID, p.Partition}] = err
		}
	}
	failed := map[*Partition]error{}
	for _, q := range questions {
		// A response has either names or ids.
		err, found := results[identity{topicID: q.topicID, partition: q.Partition.Partition}]
		if !found {
			err, found = results[identity{topic: q.Topic, partition: q.Partition.Partition}]
		}
		if !found {
			err = lookup.ErrOmitted
		}
		if err != nil {
			failed[q.Partition] = err
		}
	}
	return failed
}

func (b *broker) ends(ctx context.Context, partitions []*Partition, of horizon) ([]lookup.Offset, error) {
	leader, rows := counted{b.node, b.requests}, lookup.Rows(idsOf(partitions), codec.LatestTimestamp)
	if of == lastStable {
		return lookup.ListOffsets(ctx, readCommitted{leader}, lookup.Consumer, rows)
	}
	return lookup.ListOffsets(ctx, leader, lookup.AnyReplica, rows)
}

// readCommitted makes ListOffsets return the last stable offset as the end.
type readCommitted struct{ kmsg.Requestor }

func (r readCommitted) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if list, ok := req.(*kmsg.ListOffsetsRequest); ok {
		list.IsolationLevel = 1
	}
	return r.Requestor.Request(ctx, req)
}

func (b *broker) batchAt(ctx context.Context, p *Partition, offset int64) (batchTimes, error) {
	b.requests.Inc()
	return timesOfBatch(ctx, b.node, p.Topic, p.topicID, p.Partition, offset)
}

func (b *broker) bytesAt(ctx context.Context, p *Partition, offset int64, limit int32) ([]byte, error) {
	questions := []question{{Partition: p, offset: offset}}
	resp, err := b.fetch(ctx, fetchOf(questions, logEnd, limit))
	if err == nil {
		err = unread(questions, resp)[p]
	}
	if err != nil {
		return nil, err
	}
	return resp.Topics[0].Partitions[0].RecordBatches, nil
}
