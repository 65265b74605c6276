// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// fetchLimit bounds one response.
const fetchLimit = 1 << 20

// These errors mean that __remote_log_metadata cannot say what remote storage has.
var (
	ErrUnreadable = errors.New("a record cannot be read")
	ErrHeadLost   = errors.New("its first records are deleted")
)

// requestBounds returns the offsets from which and up to which a partition of __remote_log_metadata must be read.
//
// For a consumer, the end is the high watermark. No broker has acted on the records above it, since they were not acknowledged.
// A new leader's high watermark can be lower than that, but the leader then returns OFFSET_NOT_AVAILABLE to consumers.
func requestBounds(ctx context.Context, broker kmsg.Requestor, replicaID int32, source lookup.Partition) (start, end int64, err error) {
	start, err = requestOffset(ctx, broker, replicaID, source, codec.EarliestTimestamp)
	if err != nil {
		return 0, 0, err
	}
	end, err = requestOffset(ctx, broker, replicaID, source, codec.LatestTimestamp)
	return start, end, err
}

func requestOffset(ctx context.Context, broker kmsg.Requestor, replicaID int32, source lookup.Partition, timestamp int64) (int64, error) {
	found, err := lookup.ListOffsets(ctx, broker, replicaID, lookup.Rows([]lookup.Partition{source}, timestamp))
	if err != nil {
		return 0, err
	}
	if !found[0].Known() {
		return 0, cmp.Or(found[0].Err, lookup.ErrOmitted)
	}
	return found[0].Offset, nil
}

// applier takes the values of records, in order.
type applier interface{ Apply(value []byte) error }

// fetch applies the records of one response, and returns the offset after them.
func fetch(
	ctx context.Context, leader kmsg.Requestor, source lookup.Partition, topicID [16]byte, from int64, to applier,
) (int64, error) {
	rows := lookup.Rows([]lookup.Partition{source}, from)
	fetched, err := lookup.Fetch(ctx, leader, func(string) [16]byte { return topicID }, rows, fetchLimit)
	if err == nil {
		err = fetched[0].Err
	}
	if err != nil {
		return from, err
	}
	next, err := apply(fetched[0].RecordBatches, from, to)
	if err == nil && next <= from {
		err = fmt.Errorf("its leader delivers nothing from offset %d on", from)
	}
	return max(next, from), err
}

// toLogEnd makes a Fetch go beyond the high watermark. A follower learns of that one Fetch late, so after its leader's
// death it would withhold the last upload for as long as no controller elects it.
type toLogEnd struct{ kmsg.Requestor }

func (l toLogEnd) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	// Any replica serves this id up to its log end, and with a consumer's ACLs. Source: FetchIsolation.of, FetchParams.
	const futureLocalReplica = -3
	if fetch, isFetch := req.(*kmsg.FetchRequest); isFetch {
		fetch.ReplicaID = futureLocalReplica
		fetch.ReplicaState.ID = futureLocalReplica
	}
	return l.Requestor.Request(ctx, req)
}

// apply applies the records of some batches from an offset on, and returns the offset after them.
func apply(batches []byte, from int64, to applier) (int64, error) {
	fetched := &kmsg.FetchResponseTopicPartition{RecordBatches: batches}
	got, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: from}, fetched, kgo.DefaultDecompressor(), nil)
	if got.Err != nil {
		return from, fmt.Errorf("%w at offset %d: %w", ErrUnreadable, next, got.Err)
	}
	for _, record := range got.Records {
		switch err := to.Apply(record.Value); {
		case errors.Is(err, tiered.ErrFull):
			return from, err
		case err != nil:
			return from, fmt.Errorf("%w at offset %d: %w", ErrUnreadable, record.Offset, err)
		}
	}
	return next, nil
}
