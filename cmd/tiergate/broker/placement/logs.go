// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package placement

import (
	"context"
	"sync"

	"tiergate/upstream/lookup"
)

// Unknown is an offset or a number of bytes that could not be read.
const Unknown = -1

// Numbers has one value for each partition that a broker responded for.
type Numbers map[lookup.Partition]int64

// Of returns the value of a partition, or Unknown.
func (n Numbers) Of(p lookup.Partition) int64 {
	if value, ok := n[p]; ok {
		return value
	}
	return Unknown
}

// Offsets requests one offset of partitions from a node, whether it leads or follows.
func (c *Cluster) Offsets(ctx context.Context, node int32, partitions []lookup.Partition, timestamp int64) Numbers {
	offsets, _ := lookup.ListOffsets(ctx, c.Client.Broker(int(node)), lookup.AnyReplica, lookup.Rows(partitions, timestamp)) // they stay unknown
	found := Numbers{}
	for i, o := range offsets {
		if o.Known() {
			found[partitions[i]] = o.Offset
		}
	}
	return found
}

// Sizes requests the bytes that a node has locally of partitions; nil: of all.
func (c *Cluster) Sizes(ctx context.Context, node int32, partitions []lookup.Partition) (Numbers, error) {
	return lookup.Sizes(ctx, c.Client.Broker(int(node)), partitions)
}

// EachLeader calls f for all leaders at the same time, with the partitions that they lead.
func EachLeader(replicas []Assigned, f func(leader int32, partitions []lookup.Partition)) {
	led := map[int32][]lookup.Partition{}
	for _, a := range replicas {
		if a.Leader >= 0 {
			led[a.Leader] = append(led[a.Leader], a.Partition)
		}
	}
	var all sync.WaitGroup
	for leader, partitions := range led {
		all.Go(func() { f(leader, partitions) })
	}
	all.Wait()
}

// PartitionsOf returns the partitions of replicas.
func PartitionsOf(replicas []Assigned) []lookup.Partition {
	ids := make([]lookup.Partition, len(replicas))
	for i, a := range replicas {
		ids[i] = a.Partition
	}
	return ids
}
