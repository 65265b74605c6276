// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/upstream/lookup"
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
	// A log that was set aside or replaced is not found again, but its records are still dropped.
	moved := r.judgments.where(func(j *judgment) bool { return j.Action == recovery.SetAside && j.done || finished[j.Partition] })
	r.earlierDrops = append(r.earlierDrops, moved.dropped()...)
	r.judgments = slices.DeleteFunc(r.judgments, func(j *judgment) bool { return !j.done || j.Action == recovery.SetAside })
	for _, j := range r.judgments {
		finished[j.Partition] = true
	}
	all, err := r.judgePatiently(ctx, func(p *partition) bool { return !finished[p.Partition] })
	r.judgments = append(r.judgments, all...)
	if err != nil {
		return err
	}
	r.judged = true

	if err := r.carryOut(ctx, all); err != nil {
		return err
	}
	if slices.ContainsFunc(all, (*judgment).concernsGroups) {
		r.findGroupsAhead(ctx)
	}
	return ctx.Err()
}

// carryOut changes the logs, unless a later run must do that. It leaves the endangered logs to the end of the run.
func (r *run) carryOut(ctx context.Context, all judgments) error {
	r.postponed = r.startFacts(recovery.WorkComplete).MustPostpone()
	for _, j := range all {
		j.postponed = r.postponed || j.isEndangered()
	}
	if r.postponed {
		return nil
	}
	r.gatherer.findDrops(ctx, all)
	if err := r.latchForWriting(all); err != nil {
		return err
	}
	return r.writer.restore(ctx, all)
}

// findGroupsAhead waits for coordinators that have just moved, as those of a lost broker have. A run that holds the broker
// back does not wait, since another run will follow.
func (r *run) findGroupsAhead(ctx context.Context) {
	deadline := time.Now().Add(r.options.Wait)
	if r.options.Protect {
		deadline = r.began.Add(r.options.Wait)
	}
	for {
		r.groups, r.result.GroupsErr = r.gatherer.groupsAhead(ctx, r.judgments)
		if !isLoading(r.result.GroupsErr) || r.postponed || !time.Now().Before(deadline) {
			return
		}
		r.display.progress("groups", 0, 1,
			fmt.Sprintf("Waiting up to %s for the group coordinators to load their offsets.", output.Duration(r.options.Wait)))
		if r.lookAfter(ctx, lookEvery) != nil {
			return
		}
	}
}

// judgePatiently judges again while the broker is held back for a reason that can pass by itself. After an error it
// returns the last complete judgments.
func (r *run) judgePatiently(ctx context.Context, isOpen func(*partition) bool) ([]*judgment, error) {
	silentUntil := time.Now().Add(min(silencePatience, r.options.Wait))
	mayPass := func(j *judgment) bool {
		if j.Problem == recovery.SilentReplica && time.Now().Before(silentUntil) {
			return true
		}
		othersMayHelp := len(j.facts.Stopped()) > 0 || j.refusal == outcome.MetadataOffline && r.metadataMayReturn()
		return j.Hold && othersMayHelp && r.waitsFor(r.options.Wait)
	}
	var last []*judgment
	for {
		all, err := r.gatherer.judge(ctx, r.replicas(isOpen))
		if err != nil {
			return last, err
		}
		last = all

		elected, err := r.electLongest(ctx, all)
		if err != nil {
			return last, fmt.Errorf("--elect: %w", err)
		}
		if elected {
			silentUntil = time.Now().Add(min(silencePatience, r.options.Wait))
		} else if !slices.ContainsFunc(all, mayPass) {
			return all, nil
		}

		r.display.progress("holding", 0, 1,
			fmt.Sprintf("Node %d cannot start yet. Waiting up to %s for other brokers.", r.broker.ID, output.Duration(r.options.Wait)))
		if err := r.lookAfter(ctx, 4*lookEvery); err != nil {
			return last, err
		}
		r.display.beginStep()
	}
}

// electLongest carries out --elect, once for each partition, and reports whether any has got a leader.
func (r *run) electLongest(ctx context.Context, all judgments) (bool, error) {
	open := all.holding(outcome.LongerReplica).where(func(j *judgment) bool {
		return !slices.Contains(r.result.Elected, outcome.NameOf(j.Partition))
	})
	if !r.options.Elect || r.options.DryRun || len(open) == 0 || r.lacksLeader(r.quorum) {
		return false, nil
	}
	elected, err := r.writer.elect(ctx, open)
	r.result.Elected = append(r.result.Elected, elected...)
	return len(elected) > 0, err
}

// metadataMayReturn reports whether a partition of the metadata topic without a leader has another replica that is down.
func (r *run) metadataMayReturn() bool {
	isDown := func(node int32) bool { return node != r.broker.ID && !r.metadata.lists(node) }
	return len(r.metadata.where(func(p *partition) bool {
		return p.Topic == codec.RemoteLogMetadata && p.leader < 0 && slices.ContainsFunc(p.replicas, isDown)
	})) > 0
}
