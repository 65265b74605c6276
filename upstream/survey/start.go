// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"slices"
	"strconv"
	"time"

	"tiergate/upstream/lookup"
)

// explainStarts decides about followers whose log start is above the leader's.
//
// That is harmless if the records between are deleted or past retention: the last leader had raised
// the log start and the new one has not caught up, or the follower had applied retention by itself
// before remote storage was enabled. It is damage if the follower was truncated there, which is
// where a leader epoch of the leader begins. A follower that shows neither stays Suspect.
func (s *survey) explainStarts(ctx context.Context, all []*Partition) {
	partitions := having(all, func(r *Replica) bool { return r.State == Suspect })
	if len(partitions) == 0 {
		return
	}
	configs := s.configs(ctx, partitions, "retention.ms", "retention.bytes")
	limit := func(p *Partition, name string) (int64, bool) {
		n, err := strconv.ParseInt(configs[p.Topic].Values[name], 10, 64)
		return n, err == nil && n >= 0
	}
	oldest, sized := make([]*query, len(partitions)), []*Partition(nil)
	for i, p := range partitions {
		oldest[i] = &query{partition: p, replica: p.Replica(p.Leader)}
		if ms, ok := limit(p, "retention.ms"); ok {
			oldest[i].timestamp = max(time.Now().UnixMilli()-ms, 0)
		}
		if _, ok := limit(p, "retention.bytes"); ok {
			sized = append(sized, p)
		}
	}
	s.lookUp(ctx, oldest)
	sizes := s.sizesOfSuspects(ctx, sized)
	for i, p := range partitions {
		most, limited := limit(p, "retention.bytes")
		for _, r := range p.Replicas {
			size, known := sizes[r.Node][p.id()]
			switch {
			case r.State != Suspect:
			case limited && known && size >= most: // its local log alone fills the retention
				r.State, r.Reason = Intact, ""
			case oldest[i].got.Err != nil:
				r.Err = oldest[i].got.Err
			case oldest[i].got.Offset >= r.LogStart:
				r.State, r.Reason = Intact, ""
			case s.startsEpoch(ctx, p, r):
				r.State = Damaged
			}
		}
	}
}

// sizesOfSuspects returns their local bytes by node. It has none without DESCRIBE on the cluster.
func (s *survey) sizesOfSuspects(ctx context.Context, partitions []*Partition) map[int32]map[lookup.Partition]int64 {
	wanted := map[int32][]lookup.Partition{}
	for _, p := range partitions {
		for _, r := range p.Replicas {
			if r.State == Suspect {
				wanted[r.Node] = append(wanted[r.Node], p.id())
			}
		}
	}
	sizes := map[int32]map[lookup.Partition]int64{}
	for id, of := range wanted {
		sizes[id], _ = lookup.Sizes(ctx, s.nodes[id], of)
	}
	return sizes
}

// startsEpoch reports whether a leader epoch of the leader begins at the log start of a follower.
func (s *survey) startsEpoch(ctx context.Context, p *Partition, r *Replica) bool {
	epoch := r.startEpoch
	if epoch < 0 { // it has no records since the election
		epoch = p.LeaderEpoch
	}
	ends, err := lookup.EpochEnds(ctx, s.nodes[p.Leader], []lookup.Row{p.row(int64(epoch - 1))})
	if err == nil {
		err = ends[0].Err
	}
	r.Err = err
	return err == nil && ends[0].Offset == r.LogStart
}

// requireRemoteStorage decides about replicas without epochs in partitions that are entirely local. Callers
// pass topics whose config they cannot read, and without remote storage that state is harmless.
func (s *survey) requireRemoteStorage(ctx context.Context, all []*Partition) {
	lacksEpochs := func(r *Replica) bool { return r.State == Damaged && r.Reason == NoEpochs }
	partitions := slices.DeleteFunc(having(all, lacksEpochs), func(p *Partition) bool {
		return slices.ContainsFunc(p.Replicas, func(r *Replica) bool { return r.LocalStart > r.LogStart })
	})
	configs := s.configs(ctx, partitions, remoteStorageEnable)
	for _, p := range partitions {
		for _, r := range p.Replicas {
			switch config := configs[p.Topic]; {
			case !lacksEpochs(r):
			case config.Err != nil:
				r.State = Unknown
				r.Reason = NoConfig
				r.Err = config.Err
			case config.Values[remoteStorageEnable] != "true":
				r.State, r.Reason = Intact, ""
			}
		}
	}
}

func (s *survey) configs(ctx context.Context, partitions []*Partition, names ...string) map[string]lookup.Config {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	configs, _ := lookup.TopicConfigs(ctx, s.cluster, topicsOf(partitions), names...) // each topic has the error too
	return configs
}

// having returns the partitions that have such a replica.
func having(all []*Partition, such func(*Replica) bool) []*Partition {
	return slices.DeleteFunc(slices.Clone(all), func(p *Partition) bool { return !slices.ContainsFunc(p.Replicas, such) })
}
