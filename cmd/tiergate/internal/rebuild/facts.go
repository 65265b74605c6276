// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"context"
	"maps"
	"slices"
	"time"

	"tiergate/cmd/tiergate/internal/placement"
	"tiergate/cmd/tiergate/internal/policy"
	"tiergate/internal/lookup"
)

// complete adds the ISR, the topic's config and the sizes to facts. Nothing is cached: the follower's
// retries are a second apart, and a copy changes the sizes.
func complete(ctx context.Context, c *placement.Cluster, all []*policy.Facts) {
	byID, topics := map[lookup.Partition]*policy.Facts{}, map[string]bool{}
	for _, f := range all {
		f.LeaderBytes, f.OwnBytes, byID[f.Partition], topics[f.Topic] = placement.Unknown, placement.Unknown, f, true
	}
	names := slices.Sorted(maps.Keys(topics))
	configs := c.Configs(ctx, names)
	for _, f := range all {
		f.Config = configs[f.Topic]
	}
	v, err := c.Describe(ctx, c.Client, names)
	if err != nil {
		return
	}
	for _, f := range all {
		f.Starting = !v.Lists(c.Self)
	}
	replicas := slices.DeleteFunc(v.Replicas, func(a placement.Assigned) bool { return byID[a.Partition] == nil })
	var kept []lookup.Partition
	for _, a := range replicas {
		if byID[a.Partition].Assigned = a; byID[a.Partition].KeepsLog() {
			kept = append(kept, a.Partition)
		}
	}
	placement.EachLeader(replicas, func(leader int32, partitions []lookup.Partition) {
		sizes, _ := c.Sizes(ctx, leader, partitions) // they stay unknown
		for _, p := range partitions {
			byID[p].LeaderBytes = sizes.Of(p)
		}
	})
	if len(kept) > 0 && v.Lists(c.Self) {
		ctx, cancel := context.WithTimeout(ctx, time.Second) // the Fetch waits, and dropped has an estimate
		defer cancel()
		sizes, _ := c.Sizes(ctx, c.Self, kept)
		for _, p := range kept {
			byID[p].OwnBytes = sizes.Of(p)
		}
	}
}
