// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/upstream/lookup"
)

const (
	// Facts are looked up again after factsRefresh, and are not used after factsTTL: a copy changes the sizes.
	factsRefresh = 2 * time.Second
	factsTTL     = 5 * time.Second
	// factsPatience is how long a Fetch waits for them. It is also that of the replicas in the ISR.
	factsPatience = 500 * time.Millisecond
)

// factSource looks facts up beside the follower's requests, so that a slow broker holds none of these up.
type factSource struct {
	lookUp   func(context.Context, []*policy.Facts)
	patience time.Duration
	// found gets the facts of each lookup, also if no Fetch waits for them any longer.
	found func([]*policy.Facts)

	mu    sync.Mutex
	known map[lookup.Partition]*knownFacts
}

type knownFacts struct {
	policy.Facts
	at time.Time
	// pending is closed when the lookup that is under way ends; nil without one.
	pending chan struct{}
}

// fill completes facts that have only their offsets, and returns those that it could not complete in time.
func (s *factSource) fill(ctx context.Context, all []*policy.Facts) (late map[lookup.Partition]bool) {
	limited, cancel := context.WithTimeout(ctx, s.patience)
	defer cancel()
	for _, done := range s.refresh(ctx, all) {
		select {
		case <-done:
		case <-limited.Done():
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	late = map[lookup.Partition]bool{}
	for _, f := range all {
		if k := s.known[f.Partition]; k != nil && time.Since(k.at) < factsTTL {
			f.Assigned = k.Assigned
			f.Config = k.Config
			f.LeaderBytes = k.LeaderBytes
			f.Starting = k.Starting
		} else {
			late[f.Partition] = true
		}
	}
	return late
}

// refresh begins one lookup for the facts that are due, and returns the lookups that the caller needs.
func (s *factSource) refresh(ctx context.Context, all []*policy.Facts) (needed []chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.known, func(_ lookup.Partition, k *knownFacts) bool { return k.pending == nil && time.Since(k.at) >= factsTTL })
	var due []*policy.Facts
	done := make(chan struct{})
	for _, f := range all {
		k := cmp.Or(s.known[f.Partition], &knownFacts{})
		s.known[f.Partition] = k
		if k.pending == nil && time.Since(k.at) >= factsRefresh {
			k.pending, due = done, append(due, new(*f))
		}
		if k.pending != nil && time.Since(k.at) >= factsTTL-factsPatience {
			needed = append(needed, k.pending)
		}
	}
	if len(due) > 0 {
		go func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), placement.RequestTimeout)
			defer cancel()
			s.lookUp(ctx, due)
			s.found(due)
			s.mu.Lock()
			defer s.mu.Unlock()
			for _, f := range due {
				s.known[f.Partition] = &knownFacts{Facts: *f, at: time.Now()}
			}
			close(done)
		}()
	}
	return needed
}

// complete adds the ISR, the topic's config and the leader's size to facts.
func complete(ctx context.Context, c *placement.Cluster, all []*policy.Facts) {
	byID, topics := map[lookup.Partition]*policy.Facts{}, map[string]bool{}
	for _, f := range all {
		f.LeaderBytes = placement.Unknown
		byID[f.Partition] = f
		topics[f.Topic] = true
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
	for _, a := range replicas {
		byID[a.Partition].Assigned = a
	}
	placement.EachLeader(replicas, func(leader int32, partitions []lookup.Partition) {
		sizes, _ := c.Sizes(ctx, leader, partitions) // they stay unknown
		for _, p := range partitions {
			byID[p].LeaderBytes = sizes.Of(p)
		}
	})
}
