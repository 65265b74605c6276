// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tiergate/cmd/tiergate/internal/broker/logdir"
	"tiergate/cmd/tiergate/internal/broker/recovery"
	"tiergate/codec"
	"tiergate/internal/lookup"
	"tiergate/internal/number"
)

// silencePatience is how long a broker that was just elected or started may take to respond for its replicas.
const silencePatience = 10 * time.Second

// recoverLogs judges the replicas that have not been dealt with yet, and carries out the decisions.
func (r *run) recoverLogs(ctx context.Context) error {
	r.judged = false
	finished := map[lookup.Partition]bool{}
	for _, c := range r.candidates {
		finished[c.Partition] = c.why == ""
	}
	r.judgments = slices.DeleteFunc(r.judgments, func(j *judgment) bool { return !j.done || j.Action != recovery.Restore })
	for _, j := range r.judgments {
		finished[j.Partition] = true
	}
	all, err := r.judgePatiently(ctx, func(p *partition) bool { return !finished[p.Partition] })
	r.judgments = append(r.judgments, all...)
	if err != nil {
		return err
	}
	r.judged = true
	return r.restore(ctx, all)
}

// judgePatiently judges again while the broker is held back for a reason that can pass by itself. After an error it
// returns the last complete judgments.
func (r *run) judgePatiently(ctx context.Context, isOpen func(*partition) bool) ([]*judgment, error) {
	silentUntil := time.Now().Add(min(silencePatience, r.options.Wait))
	mayPass := func(j *judgment) bool {
		if j.Problem == recovery.SilentReplica && time.Now().Before(silentUntil) {
			return true
		}
		return j.Hold && r.isPatient() && (len(j.facts.Stopped()) > 0 || j.refusal == metadataOffline && r.metadataMayReturn())
	}
	var last []*judgment
	for {
		all, err := r.judge(ctx, r.replicas(isOpen))
		if err != nil {
			return last, err
		}
		if !slices.ContainsFunc(all, mayPass) {
			return all, nil
		}
		last = all
		r.display.progress("holding", 0, 1,
			fmt.Sprintf("Node %d cannot start yet. Waiting up to %s for other brokers.", r.broker.ID, number.Duration(r.options.Wait)))
		if err := r.lookAfter(ctx, 4*lookEvery); err != nil {
			return last, err
		}
		r.display.beginStep()
	}
}

// metadataMayReturn reports whether a partition of the metadata topic without a leader has another replica that is down.
func (r *run) metadataMayReturn() bool {
	isDown := func(node int32) bool { return node != r.broker.ID && !r.metadata.lists(node) }
	return len(r.metadata.where(func(p *partition) bool {
		return p.Topic == codec.RemoteLogMetadata && p.leader < 0 && slices.ContainsFunc(p.replicas, isDown)
	})) > 0
}

// restore sets old directories aside, and writes those of the remote logs. A run that is killed between the two leaves no
// directory, so the next run holds the broker back or restores the partition.
func (r *run) restore(ctx context.Context, all []*judgment) error {
	var candidates []*candidate
	var restoring []*judgment
	for _, j := range all {
		if j.Action == recovery.None {
			continue
		}
		if err := r.setAside(j); err != nil {
			return err
		}
		if j.Action == recovery.Restore {
			restoring = append(restoring, j)
			candidates = append(candidates, j.candidate())
		} else {
			j.done = true
		}
	}
	if len(restoring) == 0 {
		return nil
	}
	if err := r.write(ctx, candidates); err != nil {
		return err
	}
	for i, j := range restoring {
		j.done = candidates[i].why == ""
	}
	r.findGroupsAhead(ctx)
	return ctx.Err()
}

func (r *run) setAside(j *judgment) (err error) {
	if j.partitionDir == nil || r.options.DryRun {
		return nil
	}
	if j.keptIn, err = j.partitionDir.SetAside(); err != nil {
		return err
	}
	r.dirs.Forget(j.partitionDir)
	if j.Action == recovery.SetAside {
		return r.dirs.Sync()
	}
	return nil
}

// candidate returns the directory that continues the remote log.
func (j *judgment) candidate() *candidate {
	c := &candidate{log: logdir.Log{Partition: j.Partition, TopicID: j.topicID, End: j.remote.End}}
	c.Partition = j.Partition
	c.Leader = -1
	for _, e := range j.remote.Epochs {
		c.log.Epochs = append(c.log.Epochs, lookup.EpochStart(e))
	}
	if j.partitionDir != nil {
		c.dir = j.partitionDir.Dir
	}
	return c
}
