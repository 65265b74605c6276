// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lookup

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

// listOffsetsTimeoutMillis is how long a broker may search remote storage, as with the default of
// remote.list.offsets.request.timeout.ms. kgo adds it to its own wait for the response.
const listOffsetsTimeoutMillis = 30_000

// ErrTooOld is a broker whose ListOffsets lacks the timestamp. It would search for a record of that time.
var ErrTooOld = errors.New("the broker is too old to report this offset")

// Offset is an offset with its leader epoch. Either is -1 if the broker has none.
type Offset struct {
	Offset int64
	Epoch  int32
	// Err is the partition's error code as a *kerr.Error, or ErrOmitted.
	Err error
}

// Known reports whether there is an offset.
func (o Offset) Known() bool { return o.Err == nil && o.Offset >= 0 }

// EpochStart is the first offset of a leader epoch.
type EpochStart struct {
	Epoch  int32
	Offset int64
}

// ListOffsets returns the offset of each row's timestamp, in the order of the rows.
func ListOffsets(ctx context.Context, broker kmsg.Requestor, replica int32, rows []Row) ([]Offset, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = replica
	req.TimeoutMillis = listOffsetsTimeoutMillis
	var needed int16
	for _, topic := range byTopic(rows) {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic[0].Topic}
		for _, row := range topic {
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{
				Partition: row.Index, CurrentLeaderEpoch: row.LeaderEpoch, Timestamp: row.At,
			})
			needed = max(needed, versionFor(row.At))
		}
		req.Topics = append(req.Topics, t)
	}
	req.Version = max(needed, codec.ListOffsetsLocal) // for a Requestor that does not choose one
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	if resp.Version < needed {
		return nil, ErrTooOld
	}
	found := make(map[Partition]Offset, len(rows))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			found[Partition{t.Topic, p.Partition}] = Offset{p.Offset, p.LeaderEpoch, kerr.ErrorForCode(p.ErrorCode)}
		}
	}
	return inOrder(rows, found, Offset{-1, -1, ErrOmitted}), nil
}

func versionFor(timestamp int64) int16 {
	switch timestamp {
	case codec.EarliestLocalTimestamp:
		return codec.ListOffsetsLocal
	case codec.LatestTieredTimestamp:
		return codec.ListOffsetsTiered
	}
	return 0
}

// EpochEnds returns for each row the highest leader epoch up to its own, and the offset at which that ends.
func EpochEnds(ctx context.Context, leader kmsg.Requestor, rows []Row) ([]Offset, error) {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.Version, req.ReplicaID = codec.OffsetForLeaderEpochLookup, Consumer
	for _, topic := range byTopic(rows) {
		t := kmsg.OffsetForLeaderEpochRequestTopic{Topic: topic[0].Topic}
		for _, row := range topic {
			t.Partitions = append(t.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{
				//nolint:gosec // At holds a leader epoch here, which has 32 bits.
				Partition: row.Index, CurrentLeaderEpoch: row.LeaderEpoch, LeaderEpoch: int32(row.At),
			})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, leader)
	if err != nil {
		return nil, err
	}
	found := make(map[Partition]Offset, len(rows))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			found[Partition{t.Topic, p.Partition}] = Offset{p.EndOffset, p.LeaderEpoch, kerr.ErrorForCode(p.ErrorCode)}
		}
	}
	return inOrder(rows, found, Offset{-1, -1, ErrOmitted}), nil
}
