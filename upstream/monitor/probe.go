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
	"tiergate/upstream/lookup"
)

// futureLocalReplica is the replica id of a Fetch that reads up to the log end with a consumer's ACLs. Source:
// FetchIsolation.of and FetchParams.
const futureLocalReplica = -3

var (
	errBudget    = errors.New("the leader's budget is used up")
	errThrottled = errors.New("a quota has throttled the response")
)

// horizon is the offset up to which a request sees a log, like Kafka's FetchIsolation.
type horizon uint8

const (
	logEnd horizon = iota
	highWatermark
	lastStable
)

// question asks whether the segment of an offset ends before a horizon.
type question struct {
	*Partition
	offset int64
	// answer is called once, unless the question stays open.
	answer func(ended bool)
	// likely begins a run of questions whose segments have probably ended.
	likely bool
}

// fetched is the response to a Fetch.
type fetched struct {
	// waited is the time until its first byte, and transfer the time from then until its last.
	waited, transfer time.Duration
	// records are those of the first partition that has any.
	records []byte
	// recordsOf has the records of each partition that has any. moreBytes counts those that are not in records.
	recordsOf map[*Partition][]byte
	moreBytes int
	// failed are the partitions that the broker has not read from its log. It does not wait if there is one.
	failed map[*Partition]error
}

// segments is what the monitor can read of a leader's segments.
type segments interface {
	// fetch requests up to limit bytes at each offset, and at least one batch. With a wait, it is a probe.
	fetch(ctx context.Context, questions []question, to horizon, limit int32, wait time.Duration) (fetched, error)
	// ends returns the log end or the last stable offset of each partition.
	ends(ctx context.Context, partitions []*Partition, of horizon) ([]lookup.Offset, error)
	// metadataLogs returns the partitions of __remote_log_metadata that the broker leads.
	metadataLogs(ctx context.Context) ([]*Partition, error)
}

// spend is segments.fetch within the budget. An error ends the current part of the round.
func (b *broker) spend(ctx context.Context, questions []question, to horizon, limit int32, wait time.Duration) (fetched, error) {
	if !b.left() && !b.promised {
		return fetched{}, errBudget
	}
	b.promised = false
	got, err := b.segments.fetch(ctx, questions, to, limit, wait)
	b.fetches--
	b.spent += int64(len(got.records) + got.moreBytes)
	b.throttled = errors.Is(err, errThrottled)
	if b.throttled { // Applications may share the quota.
		b.spent = max(b.spent, b.limit)
	}
	b.broken = err != nil
	for _, q := range questions {
		denied := errors.Is(got.failed[q.Partition], kerr.TopicAuthorizationFailed)
		switch {
		case q.Topic == codec.RemoteLogMetadata && denied:
			b.metadataAfter = b.round + deniedFor
		case err == nil:
			b.denied.Note(q.Topic, denied)
		}
	}
	if head, ok := lookup.ReadBatchHead(got.records); ok && int64(len(got.records)) > head.Size {
		b.belowFetchMax = max(b.belowFetchMax, len(got.records)-1)
	}
	return got, err
}

// bytesAt returns up to limit bytes of a segment, beginning with the batch of an offset, and at least that batch. It returns
// nil if they cannot be read now.
func (b *broker) bytesAt(ctx context.Context, p *Partition, offset, limit int64) []byte {
	if b.isDenied(p.Topic) {
		return nil
	}
	// A consumer's Fetch would read from remote storage if the segment has just been uploaded and deleted.
	got, _ := b.spend(ctx, []question{{Partition: p, offset: offset}}, logEnd, int32(min(limit, math.MaxInt32)), 0) //nolint:gosec // bounded
	return got.records
}

// fetch implements segments. A probe has a MinBytes that cannot be reached within its partitions' limits. The broker delays
// such a response for the whole wait, unless an offset is in an older segment than the horizon (DelayedFetch.tryComplete).
// That holds whatever the topic's config is or was.
func (b *broker) fetch(ctx context.Context, questions []question, to horizon, limit int32, wait time.Duration) (fetched, error) {
	req := fetchOf(questions, to, limit)
	if wait > 0 {
		req.MinBytes = math.MaxInt32
		req.MaxWaitMillis = int32(wait.Milliseconds()) //nolint:gosec // some seconds
	}
	began := time.Now() // not Options.Now: the broker's timer runs in real time
	resp, err := req.RequestWith(ctx, b.node)
	var got fetched
	got.waited, got.transfer = b.node.clock.Split(began)
	switch {
	case err != nil:
		return got, err
	case resp.ThrottleMillis > 0: // Kafka then leaves out all partitions, and other servers delay the response.
		return got, errThrottled
	}
	got.read(questions, resp)
	return got, kerr.ErrorForCode(resp.ErrorCode)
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

// read takes the records and the errors from a response.
func (f *fetched) read(questions []question, resp *kmsg.FetchResponse) {
	type result struct {
		records []byte
		err     error
	}
	results := make(map[identity]result, len(questions))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err := kerr.ErrorForCode(p.ErrorCode)
			if err == nil && p.PreferredReadReplica >= 0 {
				err = errNoRecord
			}
			results[identity{t.Topic, t.TopicID, p.Partition}] = result{p.RecordBatches, err}
			if len(f.records) == 0 {
				f.records = p.RecordBatches
			} else {
				f.moreBytes += len(p.RecordBatches)
			}
		}
	}
	f.failed = map[*Partition]error{}
	f.recordsOf = map[*Partition][]byte{}
	for _, q := range questions {
		// A response has either names or ids.
		got, found := results[identity{topicID: q.topicID, partition: q.Partition.Partition}]
		if !found {
			got, found = results[identity{topic: q.Topic, partition: q.Partition.Partition}]
		}
		switch {
		case !found:
			f.failed[q.Partition] = lookup.ErrOmitted
		case got.err != nil:
			f.failed[q.Partition] = got.err
		case len(got.records) > 0:
			f.recordsOf[q.Partition] = got.records
		}
	}
}

func (b *broker) ends(ctx context.Context, partitions []*Partition, of horizon) ([]lookup.Offset, error) {
	if len(partitions) == 0 {
		return nil, nil
	}
	rows := lookup.Rows(idsOf(partitions), codec.LatestTimestamp)
	if of == lastStable {
		return lookup.ListOffsets(ctx, readCommitted{b.node}, lookup.Consumer, rows)
	}
	return lookup.ListOffsets(ctx, b.node, lookup.AnyReplica, rows)
}

// readCommitted makes ListOffsets return the last stable offset as the end.
type readCommitted struct{ kmsg.Requestor }

func (r readCommitted) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if list, ok := req.(*kmsg.ListOffsetsRequest); ok {
		list.IsolationLevel = 1
	}
	return r.Requestor.Request(ctx, req)
}
