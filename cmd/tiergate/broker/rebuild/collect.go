// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/proxy/replica"
	"tiergate/upstream/lookup"
	"tiergate/upstream/survey"
)

const (
	// lastLookTimeout bounds the lookups after the redirect has ended.
	lastLookTimeout = 20 * time.Second
	// lastSurveys is how often a replica is surveyed then that Kafka is building.
	lastSurveys = 3
)

// collectResult finds out what has become of the replicas. Without findings it makes a last survey.
func (r *run) collectResult(ctx context.Context, found *findings, unfinished []replica.Status, counts map[int32]traffic) *result {
	ctx, cancel := context.WithTimeout(ctx, lastLookTimeout)
	defer cancel()
	res := &result{Event: "result", Node: r.broker.ID, Skipped: []skip{}, Copied: []copied{}, current: found != nil}
	v, histories := r.view.Load(), r.mover.snapshot()
	if found == nil {
		if last, err := r.cluster.Describe(ctx, r.cluster.Client, nil); err == nil {
			v, res.current = last, true
		}
		// Of a broker that is down, only what tiergate has touched is in doubt.
		found = r.lastSurvey(ctx, slices.DeleteFunc(slices.Clone(v.Replicas), func(a placement.Assigned) bool {
			return !a.InSync && !v.Lists(r.broker.ID) && !histories[a.Partition].chosen
		}))
	}
	res.Replicas = len(v.Replicas)
	res.InSync = len(v.Replicas) - len(v.Behind())
	res.Read = found.read
	res.Doubts = r.doubts(v, found, unfinished)
	for _, n := range v.Brokers {
		res.bootstrap = cmp.Or(res.bootstrap, n.Address())
	}
	configs := r.cluster.Configs(ctx, placement.TopicsOf(v.Replicas))
	for _, a := range v.Replicas {
		h := histories[a.Partition]
		res.SavedBytes += h.saved
		if h.start > 0 {
			res.Skipped = append(res.Skipped, skip{a.Topic, a.Index, h.start})
		} else if _, ok := r.wasBehind[a.Partition]; ok {
			res.Copied = append(res.Copied, copied{a.Topic, a.Index, r.whyCopied(a, h, configs[a.Topic], counts)})
		}
	}
	return res
}

// lastSurvey leaves out the replicas that Kafka was just building, and has finished a moment later.
func (r *run) lastSurvey(ctx context.Context, replicas []placement.Assigned) *findings {
	found := r.survey(ctx, replicas)
	isBuilding := func(d doubt) bool { return d.State == string(survey.Building) }
	for range lastSurveys - 1 {
		var building []placement.Assigned
		for _, d := range found.open {
			if i, ok := slices.BinarySearchFunc(replicas, d.partition(), placement.Assigned.Compare); ok && isBuilding(d) {
				building = append(building, replicas[i])
			}
		}
		if len(building) == 0 || !r.clock.sleep(ctx, lookEvery) {
			break
		}
		again := r.survey(ctx, building)
		found.open = append(slices.DeleteFunc(found.open, isBuilding), again.open...)
		found.damaged = append(found.damaged, again.damaged...)
	}
	return found
}

// doubts returns the worst that is known of each replica, sorted.
func (r *run) doubts(v *placement.View, found *findings, unfinished []replica.Status) []doubt {
	doubts := map[lookup.Partition]doubt{}
	for _, d := range found.open {
		doubts[d.partition()] = d
	}
	for _, s := range unfinished {
		// The proxy may have missed how a replica went on. The survey has checked one that is in sync, but not its start.
		d := doubt{s.Topic, s.Partition, s.Reason.String()}
		i, has := slices.BinarySearchFunc(v.Replicas, d.partition(), placement.Assigned.Compare)
		if has && (!v.Replicas[i].InSync || s.Reason == replica.UncheckedStart) {
			doubts[d.partition()] = d
		}
	}
	for _, d := range found.damaged {
		doubts[d.partition()] = d
	}
	for _, a := range v.Replicas {
		if loss, ok := r.lost[a.Partition]; ok && (loss == lossConfirmed || a.Leader == r.broker.ID && v.Lists(r.broker.ID)) {
			doubts[a.Partition] = doubt{a.Topic, a.Index, stateLost}
		}
	}
	all := []doubt{}
	for _, p := range slices.SortedFunc(maps.Keys(doubts), lookup.Partition.Compare) {
		all = append(all, doubts[p])
	}
	return all
}

// whyCopied returns the reason for a replica that was out of sync, and has not skipped.
func (r *run) whyCopied(a placement.Assigned, h history, config placement.TopicConfig, counts map[int32]traffic) policy.Reason {
	switch {
	case a.Offline:
		return policy.Offline
	case r.lost.has(a.Partition):
		return policy.OnlyReplica
	case config.Err == nil && !config.Tiered:
		return policy.NotTiered
	case h.why != "":
		return h.why
	case !r.policy.Chosen(a.Topic):
		return policy.NotChosen
	case r.mover.wasDenied():
		return policy.Reason(replica.Denied.String())
	case a.InSync && (counts[a.Leader].fetches > 0 || a.Leader == r.broker.ID):
		return policy.InSync // the mover sees each replica that lacks records
	}
	return policy.NotSeen
}
