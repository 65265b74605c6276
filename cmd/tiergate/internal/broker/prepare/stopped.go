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
	"tiergate/internal/number"
)

// stopped prepares the replicas of a broker that does not run, and finds out whether the broker may start.
func (r *run) stopped(ctx context.Context) error {
	if err := r.removeLeftovers(ctx); err != nil {
		return err
	}
	if r.dirs.Running {
		return fmt.Errorf("node %d is running. Give --plan before a reassignment, or use \"tiergate rebuild\" for a copy that is under way",
			r.broker.ID)
	}
	r.result.Replicas = len(r.replicas(func(*partition) bool { return true }))
	lacking := r.replicas(r.lacksLog)
	var unfit error
	// Without any replica in sight, the check finds topics that the principal may not see.
	if len(lacking) > 0 || r.result.Replicas == 0 {
		unfit = r.checkCluster(ctx, lacking)
	}
	if unfit != nil && !r.options.Protect {
		return unfit
	}
	if len(lacking) > 0 || r.options.Restore || len(r.replicas(r.leadsWithoutLog)) > 0 {
		if err := r.awaitFenced(ctx); err != nil {
			return err
		}
	}
	// This comes first, so that a timeout while replicas are prepared cannot leave the start unchecked.
	if err := r.recoverLogs(ctx); err != nil || unfit != nil {
		return cmp.Or(err, unfit)
	}
	return r.prepareFollowers(ctx)
}

// prepareFollowers prepares the replicas that have a leader.
func (r *run) prepareFollowers(ctx context.Context) error {
	led := r.replicas(func(p *partition) bool { return p.leader >= 0 && r.lacksLog(p) })
	place, err := r.placeStopped(ctx, led)
	if err != nil {
		return err
	}
	if err := r.prepareAll(ctx, led, place); err != nil {
		return err
	}
	// If a leader has died meanwhile, its partitions are judged too.
	before := len(r.candidates)
	r.candidates = slices.DeleteFunc(r.candidates, func(c *candidate) bool { return c.why == noLeader && c.old == nil })
	if len(r.candidates) == before {
		return nil
	}
	return r.recoverLogs(ctx)
}

// replicas returns the partitions of the broker for which keep is true, sorted.
func (r *run) replicas(keep func(*partition) bool) []*partition {
	return r.metadata.where(func(p *partition) bool { return p.isOn(r.broker.ID) && keep(p) })
}

// lacksLog reports whether a replica has no directory, or one that --replace may give up. Whether Kafka may elect the
// replica is checked later.
func (r *run) lacksLog(p *partition) bool {
	pd := r.dirs.PartitionDir(p.Partition)
	if pd == nil {
		return true
	}
	return r.options.Replace && p.leader >= 0 && !slices.Contains(p.isr, r.broker.ID) && !pd.Moving && pd.HasTopic(p.topicID)
}

// leadsWithoutLog reports whether the cluster still takes the broker for the leader of a partition whose log may be lost.
func (r *run) leadsWithoutLog(p *partition) bool {
	pd := r.dirs.PartitionDir(p.Partition)
	if p.leader != r.broker.ID || pd == nil || pd.Moving {
		return false
	}
	end, recordless := pd.Recordless()
	return recordless && end == 0 || !pd.HasTopic(p.topicID)
}

// awaitFenced waits until the cluster has noticed that the broker is down. Until then it leads, and is in sync.
func (r *run) awaitFenced(ctx context.Context) error {
	deadline := time.Now().Add(r.options.Wait)
	for r.metadata.lists(r.broker.ID) {
		if !time.Now().Before(deadline) {
			return fmt.Errorf("node %d is still in the broker list after %s, but no process has locked %s. "+
				"If it runs, these are not its log directories. If it has just died, run this again, or raise --wait",
				r.broker.ID, number.Duration(r.options.Wait), terminal.Listed(r.broker.LogDirs))
		}
		r.display.progress("fencing", 0, 1, fmt.Sprintf("Waiting for the cluster to notice that node %d is down.", r.broker.ID))
		if err := r.lookAfter(ctx, lookEvery); err != nil {
			return err
		}
	}
	return nil
}

// placeStopped returns a function that gives a candidate the log that it would replace.
func (r *run) placeStopped(ctx context.Context, partitions []*partition) (func(*candidate) error, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	withLog := slices.DeleteFunc(slices.Clone(partitions), func(p *partition) bool { return r.dirs.PartitionDir(p.Partition) == nil })
	eligible, err := describeEligible(ctx, r.cluster.Client, topicsOf(withLog))
	if err != nil {
		return nil, err
	}
	return func(c *candidate) (err error) {
		c.old = r.dirs.PartitionDir(c.Partition)
		switch {
		case c.old == nil:
		case eligible[c.Partition].has(r.broker.ID):
			c.why = mayLead
		default:
			c.End, c.OwnBytes, err = c.old.Measure()
		}
		return err
	}, nil
}
