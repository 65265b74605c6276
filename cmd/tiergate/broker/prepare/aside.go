// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/proxy/replica"
)

// This file sets aside the logs that their leaders would empty. Until the new copy is in sync, such a replica depends on
// its leader, so that is the last thing that a run does. Package recovery has the reasons for the exceptions.

// isEndangered reports whether a log is to be set aside only because its leader would empty it.
func (j *judgment) isEndangered() bool {
	f := j.facts
	isPartOfRestore := f.Restore && (f.DiscardLocal || f.Local.FirstRecord >= f.Local.End)
	return j.leader >= 0 && j.Action == recovery.SetAside && !isPartOfRestore
}

// setAsideEndangered also works after the end of --timeout, since --protect then starts the broker.
func (r *run) setAsideEndangered(ctx context.Context) error {
	all := r.judgments.where((*judgment).isEndangered)
	if len(all) == 0 {
		return nil
	}
	ctx = context.WithoutCancel(ctx)
	r.gatherer.findExceptions(ctx, all)
	r.gatherer.confirmLeaders(ctx, all.where((*judgment).isEndangered))
	all = all.where((*judgment).isEndangered)
	for _, j := range all {
		j.postponed = false
	}
	return r.writer.restore(ctx, all)
}

// leaveToKafka takes a set-aside back. why is empty if the log needs none any more.
func (j *judgment) leaveToKafka(why policy.Reason) {
	j.Action = recovery.None
	j.unprotected = why
}

// findExceptions leaves the logs to Kafka that a set-aside could harm more than a truncation.
func (g *gatherer) findExceptions(ctx context.Context, all judgments) {
	ctx, cancel := context.WithTimeout(ctx, routineTimeout)
	defer cancel()
	// Kafka alone would not have a directory that tiergate has just written.
	all = all.where(func(j *judgment) bool { return !j.partitionDir.Prepared() })
	if len(all) == 0 {
		return
	}
	configs := g.cluster.Configs(ctx, topicsOf(all))
	byLeader := map[int32]judgments{}
	for _, j := range all {
		if why := j.exception(configs[j.Topic]); why != "" {
			j.leaveToKafka(why)
		} else if hasRecords(j.partitionDir) {
			byLeader[j.leader] = append(byLeader[j.leader], j)
		}
	}

	leaderSizes := map[int32]placement.Numbers{}
	for leader, led := range byLeader {
		leaderSizes[leader], _ = g.cluster.Sizes(ctx, leader, partitionsOf(led)) // The old log's size is an estimate too.
	}
	planned := map[uint64]int64{}
	for _, j := range all.where(func(j *judgment) bool { return j.isEndangered() && hasRecords(j.partitionDir) }) {
		if !j.reserveRoom(leaderSizes[j.leader].Of(j.Partition), planned) {
			j.leaveToKafka(outcome.NoRoom)
		}
	}
}

// exception returns why the topic's config leaves the log to Kafka, or "".
func (j *judgment) exception(config placement.TopicConfig) policy.Reason {
	switch {
	case config.Err != nil:
		return policy.NotKnown
	case config.Unclean:
		return policy.Unclean
	case j.facts.Local.FirstRecord > j.facts.Local.LogStart:
		return "" // The log lacks its oldest records, so the settings have allowed a skip at some time.
	case config.Refusal == replica.FullLocalRetention, config.Refusal == replica.CopyDisabled:
		return policy.Reason(config.Refusal.String())
	}
	return ""
}

// reserveRoom adds the replica that Kafka builds beside the kept log to the planned bytes of its device, and reports whether
// it fits. Even if the leader has little now, the same retention lets the replica grow as large as the old log. The planned
// bytes may take half of the free space, since the broker's other logs must catch up too.
func (j *judgment) reserveRoom(leaderSize int64, planned map[uint64]int64) bool {
	ownSize, sizeErr := j.partitionDir.Size()
	free, device, freeErr := j.partitionDir.Dir.Free()
	size := max(ownSize, leaderSize)
	if sizeErr != nil || freeErr != nil || size > free/2-planned[device] {
		return false
	}
	planned[device] += size
	return true
}

// confirmLeaders repeats the comparison, because the run may have waited since. Without a leader, the log may be the best.
func (g *gatherer) confirmLeaders(ctx context.Context, all judgments) {
	limited, cancel := context.WithTimeout(ctx, routineTimeout)
	defer cancel()
	_ = g.look(limited) // If the old metadata names the wrong leader, that broker refuses the request below.

	for _, j := range all {
		j.leaderSays = leaderResponse{}
		if p := g.metadata.partitions[j.Partition]; p != nil && p.topicID == j.topicID && p.leader >= 0 {
			j.partition = p
			j.Nodes = []int32{p.leader}
		} else {
			j.leaveToKafka(outcome.NoLeader)
		}
	}
	all = all.where((*judgment).isEndangered)
	g.askLeaders(ctx, all)
	for _, j := range all {
		if j.leaderSays.leader == nil {
			j.leaveToKafka(outcome.NoLeader)
		} else if !j.isTruncatedFully() {
			j.leaveToKafka("")
		}
	}
}
