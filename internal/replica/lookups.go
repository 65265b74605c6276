// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

// errOmitted is a response without the partition or topic that was requested.
var errOmitted = errors.New("the response omits what was requested")

// debuggingReplicaID is the replica id for which followers respond to ListOffsets too.
const debuggingReplicaID = -2

// partitionAt is a partition with the leader epoch that its leader must have, or -1.
type partitionAt struct {
	topic              string
	index, leaderEpoch int32
}

// position is an offset with its leader epoch. Either is -1 if the broker has none.
type position struct {
	offset int64
	epoch  int32
}

// leaderLog is what a leader says of a partition: -2, -4, -5 and -1.
type leaderLog struct {
	start, local, tiered, end position
	err                       error
}

// pending returns X, or -1 if the leader knows of no upload.
func (l leaderLog) pending() int64 {
	if l.tiered.offset < 0 {
		return -1
	}
	return l.tiered.offset + 1
}

func (l leaderLog) whollyLocal() bool { return l.local.offset <= l.start.offset }

// at returns the field of a timestamp.
func (l *leaderLog) at(timestamp int64) *position {
	switch timestamp {
	case codec.EarliestTimestamp:
		return &l.start
	case codec.EarliestLocalTimestamp:
		return &l.local
	case codec.LatestTieredTimestamp:
		return &l.tiered
	}
	return &l.end
}

// lookUpLogs sends four requests for all the partitions together. A broker without -5 knows of no upload.
func lookUpLogs(ctx context.Context, leader kmsg.Requestor, replica int32, all []partitionAt) ([]leaderLog, error) {
	logs := make([]leaderLog, len(all))
	for _, timestamp := range []int64{codec.EarliestLocalTimestamp, codec.EarliestTimestamp, codec.LatestTieredTimestamp, codec.LatestTimestamp} {
		rows, err := listOffsets(ctx, leader, replica, all, timestamp)
		if err != nil && !errors.Is(err, errNoLatestTiered) {
			return nil, err
		}
		for i, p := range all {
			row, ok := rows[key{p.topic, p.index}]
			switch {
			case err != nil:
				logs[i].tiered = position{-1, -1}
			case !ok:
				logs[i].err = errOmitted
			default:
				*logs[i].at(timestamp) = position{row.Offset, row.LeaderEpoch}
				logs[i].err = cmp.Or(logs[i].err, kerr.ErrorForCode(row.ErrorCode))
			}
		}
	}
	return logs, nil
}

func listOffsets(ctx context.Context, broker kmsg.Requestor, replica int32, all []partitionAt, timestamp int64) (map[key]kmsg.ListOffsetsResponseTopicPartition, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = codec.ListOffsetsLocal, replica
	if timestamp == codec.LatestTieredTimestamp {
		req.Version = codec.ListOffsetsTiered
	}
	places := map[string]int{}
	for _, p := range all {
		i, ok := places[p.topic]
		if !ok {
			i, places[p.topic] = len(req.Topics), len(req.Topics)
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.topic})
		}
		req.Topics[i].Partitions = append(req.Topics[i].Partitions,
			kmsg.ListOffsetsRequestTopicPartition{Partition: p.index, CurrentLeaderEpoch: p.leaderEpoch, Timestamp: timestamp})
	}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	rows := make(map[key]kmsg.ListOffsetsResponseTopicPartition, len(all))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			rows[key{t.Topic, p.Partition}] = p
		}
	}
	return rows, nil
}

// node is one broker of tiergate's own client or, below 0, any.
type node struct {
	brokers Brokers
	id      int32
}

func (n node) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return n.brokers.Request(ctx, n.id, req)
}

// lookUpReplica returns the log start and end of a follower.
func lookUpReplica(ctx context.Context, brokers Brokers, id int32, topic string, index int32) (start, end int64, err error) {
	offset := func(timestamp int64) (int64, error) {
		rows, err := listOffsets(ctx, node{brokers, id}, debuggingReplicaID, []partitionAt{{topic, index, -1}}, timestamp)
		row, ok := rows[key{topic, index}]
		if err == nil && (!ok || row.ErrorCode == 0 && row.Offset < 0 && timestamp == codec.LatestTimestamp) {
			err = errOmitted
		}
		return row.Offset, cmp.Or(err, kerr.ErrorForCode(row.ErrorCode))
	}
	if start, err = offset(codec.EarliestTimestamp); err == nil {
		end, err = offset(codec.LatestTimestamp)
	}
	return start, end, err
}

// lookUpEpochEnd returns the highest epoch up to the given one, and where it ends.
func lookUpEpochEnd(ctx context.Context, leader kmsg.Requestor, p partitionAt, epoch int32) (position, error) {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.Version, req.ReplicaID = codec.OffsetForLeaderEpochLookup, -1
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{
		Topic:      p.topic,
		Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{Partition: p.index, CurrentLeaderEpoch: p.leaderEpoch, LeaderEpoch: epoch}},
	}}
	resp, err := req.RequestWith(ctx, leader)
	if err != nil {
		return position{}, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return position{}, errOmitted
	}
	row := resp.Topics[0].Partitions[0]
	return position{row.EndOffset, row.LeaderEpoch}, kerr.ErrorForCode(row.ErrorCode)
}

// fetchOneBatch sends a read_committed Fetch outside any fetch session.
func fetchOneBatch(ctx context.Context, leader kmsg.Requestor, topicID [16]byte, p partitionAt, offset int64) (*kmsg.FetchResponseTopicPartition, error) {
	from := kmsg.NewFetchRequestTopicPartition()
	from.Partition, from.CurrentLeaderEpoch, from.FetchOffset, from.PartitionMaxBytes = p.index, p.leaderEpoch, offset, 1
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID, req.IsolationLevel, req.MaxBytes = codec.FetchGuard, -1, 1, 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: p.topic, TopicID: topicID, Partitions: []kmsg.FetchRequestTopicPartition{from}}}
	resp, err := req.RequestWith(ctx, leader)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	// A response that a quota throttles has no topic.
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].Partition != p.index {
		return nil, errOmitted
	}
	got := &resp.Topics[0].Partitions[0]
	return got, kerr.ErrorForCode(got.ErrorCode)
}
