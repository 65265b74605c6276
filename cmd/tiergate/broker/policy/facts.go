// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"context"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/codec"
	"tiergate/proxy/replica"
	"tiergate/upstream/lookup"
)

// Facts are what is known of one replica. Each number may be unknown.
type Facts struct {
	placement.Assigned
	// End is that of the replica's log. The others are the leader's; Pending is the offset after its last upload.
	End, LogStart, LocalStart, Pending, LeaderEnd int64
	Config                                        placement.TopicConfig
	// LeaderBytes and OwnBytes are the sizes of the local logs.
	LeaderBytes, OwnBytes int64
	// Starting: the broker fetches, but is not in the broker list yet.
	Starting bool
}

// from is the first offset that Kafka alone would copy.
func (f *Facts) from() int64 { return max(f.End, f.LocalStart) }

// bytes estimates the size of the offsets between two others, from the leader's average.
func (f *Facts) bytes(from, to int64) int64 {
	switch {
	case min(f.End, f.LocalStart, f.LeaderEnd, f.LeaderBytes) < 0:
		return placement.Unknown
	case to <= from || f.LeaderEnd <= f.LocalStart:
		return 0
	}
	return int64(float64(to-from) / float64(f.LeaderEnd-f.LocalStart) * float64(f.LeaderBytes))
}

// ToGo estimates what Kafka alone would copy.
func (f *Facts) ToGo() int64 { return f.bytes(f.from(), f.LeaderEnd) }

// Saved estimates what a skip saves.
func (f *Facts) Saved() int64 { return f.bytes(f.from(), f.Pending) }

// Downloads reports whether Kafka alone would build the replica from remote storage.
func (f *Facts) Downloads() bool {
	return replica.Candidate{End: f.End, LogStart: f.LogStart, LocalStart: f.LocalStart}.Downloads()
}

// KeepsLog reports whether the replica has records that Kafka alone would keep.
func (f *Facts) KeepsLog() bool { return f.End >= f.LocalStart && f.End > f.LogStart }

// Dropped returns what a skip deletes of the replica's log. Without its size, it has every offset.
func (f *Facts) Dropped() int64 {
	switch {
	case !f.KeepsLog():
		return 0
	case f.OwnBytes >= 0:
		return f.OwnBytes
	}
	return f.bytes(f.LogStart, f.End)
}

// Gather returns the logs of the broker's replicas and of their leaders. Topic configs are not set.
// A replica of a broker that is not in the view has an unknown end.
func Gather(ctx context.Context, c *placement.Cluster, v *placement.View, replicas []placement.Assigned) []Facts {
	if len(replicas) == 0 {
		return nil
	}
	var ends, own placement.Numbers
	if v.Lists(c.Self) {
		ends = c.Offsets(ctx, c.Self, placement.PartitionsOf(replicas), codec.LatestTimestamp)
		own, _ = c.Sizes(ctx, c.Self, placement.PartitionsOf(replicas)) // they stay unknown
	}
	all, places := make([]Facts, len(replicas)), map[lookup.Partition]int{}
	for i, a := range replicas {
		places[a.Partition] = i
		all[i] = Facts{
			Assigned: a, LeaderBytes: placement.Unknown, OwnBytes: own.Of(a.Partition),
			End:      ends.Of(a.Partition),
			LogStart: placement.Unknown, LocalStart: placement.Unknown, Pending: placement.Unknown, LeaderEnd: placement.Unknown,
		}
	}
	placement.EachLeader(replicas, func(leader int32, partitions []lookup.Partition) {
		list := func(timestamp int64) placement.Numbers { return c.Offsets(ctx, leader, partitions, timestamp) }
		start := list(codec.EarliestTimestamp)
		local := list(codec.EarliestLocalTimestamp)
		tiered := list(codec.LatestTieredTimestamp)
		end := list(codec.LatestTimestamp)
		sizes, _ := c.Sizes(ctx, leader, partitions) // they stay unknown
		for _, p := range partitions {
			f := &all[places[p]]
			f.LogStart = start.Of(p)
			f.LocalStart = local.Of(p)
			f.LeaderEnd = end.Of(p)
			f.LeaderBytes = sizes.Of(p)
			if last, ok := tiered[p]; ok {
				f.Pending = last + 1
			}
		}
	})
	return all
}
