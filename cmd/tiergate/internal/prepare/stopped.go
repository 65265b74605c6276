// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/lookup"
	"tiergate/internal/number"
)

// stopped prepares the replicas of a broker that does not run.
func (r *run) stopped(ctx context.Context) error {
	o, self := r.options, r.broker.ID
	if err := r.removeLeftovers(ctx); err != nil {
		return err
	}
	if r.dirs.Running {
		return fmt.Errorf("node %d is running. Give --plan before a reassignment, or use \"tiergate rebuild\" for a copy that is under way", self)
	}
	open := func(p *partition) bool {
		if !p.isOn(self) {
			return false
		}
		f := r.dirs.Folder(p.Partition)
		return f == nil || o.Replace && r.replaceable(p) || o.Restore && p.leader < 0 && f.Unused()
	}
	r.result.Replicas = len(r.metadata.where(func(p *partition) bool { return p.isOn(self) }))
	partitions := r.metadata.where(open)
	if len(partitions) == 0 && r.result.Replicas > 0 {
		return nil
	}
	// Without any replica in sight, this finds topics that the principal may not see.
	if err := r.checkCluster(ctx, partitions); err != nil || len(partitions) == 0 {
		return err
	}
	if err := r.awaitFenced(ctx); err != nil {
		return err
	}
	led := r.metadata.where(func(p *partition) bool { return open(p) && p.leader >= 0 })
	place, err := r.placeStopped(ctx, led)
	if err == nil {
		err = r.prepareAll(ctx, led, place)
	}
	if err != nil {
		return err
	}
	// A leader may have died meanwhile.
	r.candidates = slices.DeleteFunc(r.candidates, func(c *candidate) bool { return c.why == noLeader && c.old == nil })
	prepared := map[lookup.Partition]bool{}
	for _, c := range r.candidates {
		prepared[c.Partition] = c.why == ""
	}
	return r.leaderless(ctx, r.metadata.where(func(p *partition) bool { return open(p) && p.leader < 0 && !prepared[p.Partition] }))
}

// replaceable reports whether a replica's folder may be given up. Whether Kafka may elect it is checked later.
func (r *run) replaceable(p *partition) bool {
	f := r.dirs.Folder(p.Partition)
	return p.leader >= 0 && !slices.Contains(p.isr, r.broker.ID) && !f.Moving && f.HasTopic(p.topicID)
}

// awaitFenced waits until the cluster has noticed that the broker is down. Until then it leads, and is in sync.
func (r *run) awaitFenced(ctx context.Context) error {
	for deadline := time.Now().Add(r.options.Wait); r.metadata.lists(r.broker.ID); {
		if !time.Now().Before(deadline) {
			return fmt.Errorf("node %d is still in the broker list after %s, but no process has locked %s. "+
				"If it runs, these are not its log folders. If it has just died, run this again, or raise --wait",
				r.broker.ID, number.Duration(r.options.Wait), terminal.Listed(r.broker.LogDirs))
		}
		r.display.progress("fencing", 0, 1, fmt.Sprintf("Waiting for the cluster to notice that node %d is down.", r.broker.ID))
		if err := cmp.Or(sleep(ctx, lookEvery), r.look(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// placeStopped returns what gives a candidate the log that it would replace.
func (r *run) placeStopped(ctx context.Context, partitions []*partition) (func(*candidate) error, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	withFolder := slices.DeleteFunc(slices.Clone(partitions), func(p *partition) bool { return r.dirs.Folder(p.Partition) == nil })
	electable, err := eligible(ctx, r.cluster.Client, r.broker.ID, topicsOf(withFolder))
	return func(c *candidate) (err error) {
		switch c.old = r.dirs.Folder(c.Partition); {
		case c.old == nil:
		case electable[c.Partition]:
			c.why = mayLead
		default:
			c.End, c.OwnBytes, err = c.old.Measure()
		}
		return err
	}, err
}
