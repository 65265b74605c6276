// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/replica"
)

// unknown is an offset or a number of bytes that could not be read.
const unknown = -1

// debuggingReplicaID makes followers respond to ListOffsets. Source: ListOffsetsRequest.java.
const debuggingReplicaID = -2

// numbers has one value for each partition that a broker responded for.
type numbers map[partitionID]int64

func (n numbers) of(p partitionID) int64 {
	if value, ok := n[p]; ok {
		return value
	}
	return unknown
}

// offsets requests one offset of sorted partitions from a node, whether it leads or follows.
func (c *cluster) offsets(ctx context.Context, node int32, partitions []partitionID, timestamp int64) numbers {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = debuggingReplicaID
	for _, p := range partitions {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p.index, CurrentLeaderEpoch: -1, Timestamp: timestamp})
	}
	resp, err := req.RequestWith(ctx, c.client.Broker(int(node)))
	if err != nil {
		return nil
	}
	found := numbers{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.Offset >= 0 {
				found[partitionID{t.Topic, p.Partition}] = p.Offset
			}
		}
	}
	return found
}

// sizes requests the bytes that a node has locally of sorted partitions; nil: of all.
func (c *cluster) sizes(ctx context.Context, node int32, partitions []partitionID) (numbers, error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	for _, p := range partitions {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.topic {
			req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: p.topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p.index)
	}
	resp, err := req.RequestWith(ctx, c.client.Broker(int(node)))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	found := numbers{}
	for _, dir := range resp.Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				if !p.IsFuture {
					found[partitionID{t.Topic, p.Partition}] = p.Size
				}
			}
		}
	}
	return found, nil
}

// eachLeader calls f for all leaders at the same time, with the partitions that they lead.
func eachLeader(replicas []assigned, f func(leader int32, partitions []partitionID)) {
	led := map[int32][]partitionID{}
	for _, a := range replicas {
		if a.leader >= 0 {
			led[a.leader] = append(led[a.leader], a.partitionID)
		}
	}
	var all sync.WaitGroup
	for leader, partitions := range led {
		all.Go(func() { f(leader, partitions) })
	}
	all.Wait()
}

func idsOf(replicas []assigned) []partitionID {
	ids := make([]partitionID, len(replicas))
	for i, a := range replicas {
		ids[i] = a.partitionID
	}
	return ids
}

// logs returns the logs of the broker's replicas and of their leaders. Topic configs are not set.
// A replica of a broker that is not in the view has an unknown end.
func (c *cluster) logs(ctx context.Context, v *view, replicas []assigned) []facts {
	if len(replicas) == 0 {
		return nil
	}
	var ends, own numbers
	if v.lists(c.self) {
		ends = c.offsets(ctx, c.self, idsOf(replicas), codec.LatestTimestamp)
		own, _ = c.sizes(ctx, c.self, idsOf(replicas)) // they stay unknown
	}
	all, places := make([]facts, len(replicas)), map[partitionID]int{}
	for i, a := range replicas {
		places[a.partitionID] = i
		all[i] = facts{assigned: a, leaderBytes: unknown, ownBytes: own.of(a.partitionID), Candidate: replica.Candidate{
			End: ends.of(a.partitionID), LogStart: unknown, LocalStart: unknown, Pending: unknown, LeaderEnd: unknown,
		}}
	}
	eachLeader(replicas, func(leader int32, partitions []partitionID) {
		list := func(timestamp int64) numbers { return c.offsets(ctx, leader, partitions, timestamp) }
		start, local, tiered, end := list(codec.EarliestTimestamp), list(codec.EarliestLocalTimestamp), list(codec.LatestTieredTimestamp), list(codec.LatestTimestamp)
		sizes, _ := c.sizes(ctx, leader, partitions) // they stay unknown
		for _, p := range partitions {
			f := &all[places[p]]
			f.LogStart, f.LocalStart, f.LeaderEnd, f.leaderBytes = start.of(p), local.of(p), end.of(p), sizes.of(p)
			if last, ok := tiered[p]; ok {
				f.Pending = last + 1
			}
		}
	})
	return all
}
