// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// explainStarts decides about followers whose log start is above the leader's.
//
// That is harmless if the last leader had raised it and the new one has not caught up: the records
// between are then deleted or expired. It is damage if the follower was truncated there, which
// is where a leader epoch of the leader begins. A follower that shows neither stays Suspect.
func (s *survey) explainStarts(ctx context.Context, all []*Partition) {
	partitions := slices.DeleteFunc(slices.Clone(all), func(p *Partition) bool {
		return !slices.ContainsFunc(p.Replicas, func(r *Replica) bool { return r.State == Suspect })
	})
	if len(partitions) == 0 {
		return
	}
	limited, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	retention, _ := readConfig(limited, s.cluster, topicsOf(partitions), "retention.ms", s.opts.OnRequest)
	oldest := make([]*lookup, len(partitions))
	for i, p := range partitions {
		oldest[i] = &lookup{partition: p, replica: p.Replica(p.Leader)}
		if ms, err := strconv.ParseInt(retention[p.Topic], 10, 64); err == nil && ms >= 0 {
			oldest[i].timestamp = max(time.Now().UnixMilli()-ms, 0)
		}
	}
	s.lookUp(ctx, oldest)
	for i, p := range partitions {
		for _, r := range p.Replicas {
			switch {
			case r.State != Suspect:
			case oldest[i].err != nil:
				r.Err = oldest[i].err
			case oldest[i].offset >= r.LogStart:
				r.State, r.Reason = Intact, ""
			case s.startsEpoch(ctx, p, r):
				r.State = Damaged
			}
		}
	}
}

// startsEpoch reports whether a leader epoch of the leader begins at the log start of a follower.
func (s *survey) startsEpoch(ctx context.Context, p *Partition, r *Replica) bool {
	epoch := r.startEpoch
	if epoch < 0 { // it has no records since the election
		epoch = p.LeaderEpoch
	}
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: p.Topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
		{Partition: p.Partition, CurrentLeaderEpoch: p.LeaderEpoch, LeaderEpoch: epoch - 1},
	}}}
	resp, err := s.nodes[p.Leader].request(ctx, req)
	if r.Err = err; err != nil {
		return false
	}
	return slices.ContainsFunc(resp.(*kmsg.OffsetForLeaderEpochResponse).Topics, func(t kmsg.OffsetForLeaderEpochResponseTopic) bool {
		return len(t.Partitions) == 1 && t.Partitions[0].ErrorCode == 0 && t.Partitions[0].EndOffset == r.LogStart
	})
}
