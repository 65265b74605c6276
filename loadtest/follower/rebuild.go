// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"tiergate/loadtest/rig/cluster"
)

// whileDown is what happens to a topic between the stop and the start of the follower.
func whileDown(ctx context.Context, t *topic) (err error) {
	if t.changesLeader {
		return alter(map[string]string{"leader.replication.throttled.replicas": "*"})(ctx, t)
	}
	if t.stale == nil {
		return nil
	}
	if t.kept, err = t.cluster.LocalLog(wipedNode, t.name, 0); err != nil {
		return err
	}
	t.keptEnd = t.end
	return t.stale(ctx, t)
}

// catchUp waits until the started follower is in the ISR, and fills the topic's row.
func (t *topic) catchUp(ctx context.Context, r round, launched time.Time) error {
	if t.changesLeader {
		if err := t.changeLeader(ctx); err != nil {
			return err
		}
	}
	if t.unblock != nil && r.requests() {
		if err := t.endWait(ctx); err != nil {
			return err
		}
	}
	if err := t.cluster.AwaitISR(ctx, wipedNode, t.name); err != nil {
		return err
	}
	t.row.CaughtUp = time.Since(launched)
	t.row.Case = t.Name
	t.row.LogStart = t.start
	t.row.End = t.end
	return errors.Join(t.measure(), t.readDecisions())
}

// changeLeader elects the spare node when the follower has copied a part of the log.
func (t *topic) changeLeader(ctx context.Context) error {
	err := cluster.Poll(ctx, "the follower's first records", func(context.Context) error {
		log, err := t.cluster.LocalLog(wipedNode, t.name, 0)
		if err == nil && log.Bytes == 0 {
			err = errors.New("its log is empty")
		}
		return err
	})
	if err != nil {
		return err
	}
	inSync, err := t.cluster.InISR(ctx, wipedNode, t.name)
	if err != nil {
		return err
	}
	if inSync {
		return errors.New("the follower was in sync before the leader changed")
	}
	t.row.LeaderChanges++
	return elect(spareNode)(ctx, t)
}

// failuresOfAWait is how often a follower must fail before the case ends its wait.
const failuresOfAWait = 3

// endWait returns when the follower is in the ISR, or when it has failed repeatedly and the case
// has removed the cause.
func (t *topic) endWait(ctx context.Context) error {
	var inSync bool
	var failures int
	err := cluster.Poll(ctx, "a follower that is in sync or waits", func(ctx context.Context) error {
		log, err := os.ReadFile(t.cluster.Node(wipedNode).LogPath())
		if err != nil {
			return err
		}
		failures = strings.Count(string(log), "Couldn't build the state from remote store for partition: "+t.name+"-0")
		if inSync, err = t.cluster.InISR(ctx, wipedNode, t.name); err != nil || inSync || failures >= failuresOfAWait {
			return err
		}
		return fmt.Errorf("it is out of the ISR and has logged %d failures", failures)
	})
	if err != nil || inSync {
		return err
	}
	t.row.WaitsFor, t.row.Waits = t.waitsFor, failures
	return t.unblock(ctx, t)
}

// measure reads from the follower's disk what it has copied. The local retention of every case is
// too large to delete any of it.
func (t *topic) measure() error {
	for p := range t.shape.partitions {
		log, err := t.cluster.LocalLog(wipedNode, t.name, p)
		if err != nil {
			return err
		}
		if t.stale != nil && log.Start == t.kept.Start {
			log = cluster.LocalLog{Start: t.keptEnd, Bytes: log.Bytes - t.kept.Bytes}
		}
		if p > 0 && log.Start != t.row.Start {
			return fmt.Errorf("partition 0 starts at %d, and partition %d at %d", t.row.Start, p, log.Start)
		}
		t.row.Start = log.Start
		t.row.CopiedBytes += log.Bytes
	}
	return nil
}

// readDecisions copies tiergate's decisions about partition 0 from its log.
func (t *topic) readDecisions() error {
	log, err := os.ReadFile(t.cluster.Gate(leaderNode).LogPath())
	t.row.Steps = decisions(string(log), t.name)
	return err
}

// decisions returns the decisions about partition 0 of a topic in a log of tiergate.
func decisions(log, topic string) []string {
	var all []string
	for line := range strings.Lines(log) {
		fields := strings.Fields(line)
		if !strings.Contains(line, `msg="replica bootstrap"`) || !slices.Contains(fields, "topic="+topic) || !slices.Contains(fields, "partition=0") {
			continue
		}
		all = append(all, strings.Join(slices.DeleteFunc(fields, func(field string) bool {
			key, _, _ := strings.Cut(field, "=")
			return key != "outcome" && key != "start" && key != "skipped_records"
		}), " "))
	}
	return slices.Compact(all)
}

// verify makes the follower the leader, and compares what it delivers with the old leader.
func verify(ctx context.Context, t *topic) error {
	before, err := t.read(ctx)
	if err != nil {
		return fmt.Errorf("old leader: %w", err)
	}
	if err := elect(wipedNode)(ctx, t); err != nil {
		return err
	}
	after, err := t.read(ctx)
	if err != nil {
		return fmt.Errorf("rebuilt leader: %w", err)
	}
	for p := range before {
		if !slices.Equal(before[p].Uncommitted, after[p].Uncommitted) || !slices.Equal(before[p].Committed, after[p].Committed) {
			return fmt.Errorf("partition %d: the rebuilt leader delivers other records than the old one", p)
		}
	}
	return nil
}

// readsAtOnce bounds the memory that the responses take in the broker.
const readsAtOnce = 4

// read returns what the leader delivers of every partition, which must be the whole log.
func (t *topic) read(ctx context.Context) ([]cluster.Delivered, error) {
	all := make([]cluster.Delivered, t.shape.partitions)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(readsAtOnce)
	for p := range t.shape.partitions {
		group.Go(func() (err error) {
			if all[p], err = t.cluster.ReadBoth(ctx, t.name, p); err != nil {
				return err
			}
			if u, c, want := len(all[p].Uncommitted), len(all[p].Committed), int(t.end-t.start); u != want || c != want {
				return fmt.Errorf("partition %d: %d records with read_uncommitted and %d with read_committed, want %d", p, u, c, want)
			}
			return nil
		})
	}
	return all, group.Wait()
}
