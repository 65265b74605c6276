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

// startFollower starts the wiped broker, waits until it is in all ISRs, and gives each topic a new row.
func startFollower(ctx context.Context, r round, topics ...*topic) error {
	launched := time.Now()
	if err := topics[0].cluster.Node(wipedNode).Start(ctx); err != nil {
		return err
	}
	row := Row{Follower: r.follower, Policy: r.policy, BrokerStart: time.Since(launched)}
	return forAll(ctx, topics, func(ctx context.Context, t *topic) error {
		t.row = row
		return t.catchUp(ctx, r, launched)
	})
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
	return t.measure()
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
	return elect(spareNode)(ctx, t)
}

// failuresOfAWait is how often a follower must fail before the case ends its wait.
const failuresOfAWait = 3

// endWait returns when the follower is in the ISR, or when it has failed repeatedly and the case
// has removed the cause.
func (t *topic) endWait(ctx context.Context) error {
	var inSync bool
	err := cluster.Poll(ctx, "a follower that is in sync or waits", func(ctx context.Context) error {
		log, err := os.ReadFile(t.cluster.Node(wipedNode).LogPath())
		if err != nil {
			return err
		}
		failures := strings.Count(string(log), "Couldn't build the state from remote store for partition: "+t.name+"-0")
		if inSync, err = t.cluster.InISR(ctx, wipedNode, t.name); err != nil || inSync || failures >= failuresOfAWait {
			return err
		}
		return fmt.Errorf("it is out of the ISR and has logged %d failures", failures)
	})
	if err != nil || inSync {
		return err
	}
	t.row.WaitsFor = t.waitsFor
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

// verify makes the follower the leader. At both isolation levels, it must deliver the whole log, as the old leader did.
func verify(ctx context.Context, t *topic) error {
	delivered, err := t.cluster.ElectAndCompare(ctx, wipedNode, t.name, t.shape.partitions, cluster.ReadUncommitted, cluster.ReadCommitted)
	for level, partitions := range delivered {
		for p, records := range partitions {
			if want := int(t.end - t.start); len(records) != want {
				return fmt.Errorf("partition %d: %d records with %s, want %d", p, len(records), level, want)
			}
		}
	}
	return err
}
