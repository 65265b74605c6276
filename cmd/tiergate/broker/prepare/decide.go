// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"errors"
	"slices"
	"sync"

	"tiergate/cmd/tiergate/broker/logdir"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/internal/program"
	"tiergate/proxy/replica"
	"tiergate/upstream/lookup"
)

// candidate is a replica that may be prepared.
type candidate struct {
	// Facts have the start as Pending.
	policy.Facts
	// old is the partition directory that it would replace, or nil.
	old *logdir.PartitionDir
	// dir is the log directory that it must go to; nil: any.
	dir *logdir.Dir
	// why it is left to Kafka; empty if log is set.
	why policy.Reason
	log logdir.Log
	// again: the reason may pass within seconds.
	again bool
	// partitionDir is set once it is written.
	partitionDir *logdir.PartitionDir
}

func (c *candidate) id() lookup.Partition { return c.Partition }

// decider finds where replicas start. It changes nothing.
type decider struct{ *site }

// decide returns a candidate for each of the sorted partitions.
func (d *decider) decide(ctx context.Context, partitions []*partition, place func(*candidate) error) ([]*candidate, error) {
	limited, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	defer program.Waiting(d.display.stderr, func() string { return "the leaders of " + program.Count(len(partitions), "partition") })()
	v := d.metadata.view(d.broker.ID, partitions)
	facts, configs := policy.Gather(limited, d.cluster, v, v.Replicas), d.cluster.Configs(limited, topicsOf(partitions))
	all, byLeader := make([]*candidate, len(facts)), map[int32][]*candidate{}
	for i, f := range facts {
		f.Config = configs[f.Topic]
		f.End = 0
		f.OwnBytes = 0
		c := &candidate{Facts: f}
		if err := place(c); err != nil {
			return nil, err
		}
		all[i] = c
		if c.why == "" {
			d.applyPolicy(c)
		}
		if c.why == "" {
			byLeader[c.Leader] = append(byLeader[c.Leader], c)
		}
	}
	var leaders sync.WaitGroup
	for leader, led := range byLeader {
		leaders.Go(func() { d.findStarts(limited, leader, led) })
	}
	leaders.Wait()
	d.checkCovered(ctx, all)
	return all, ctx.Err()
}

func (d *decider) applyPolicy(c *candidate) {
	c.why = d.options.policy().Against(&c.Facts)
	switch {
	case c.why == policy.NotKnown && c.Leader < 0:
		c.why = outcome.NoLeader
	case c.why == policy.NotKnown: // The leader may have just died, and the partition must then be judged.
		c.again = true
	case d.options.onlyProtects() && c.why != policy.InSync && c.why != policy.NotTiered:
		c.why = outcome.OnlyProtected
	case c.why == policy.NoUploadKnown: // a leader that has just started knows of none for up to 30 s
		c.again = c.LocalStart > c.LogStart || c.LeaderBytes > c.Config.SegmentBytes
	}
}

// target describes the broker to the safety rule.
func (d *decider) target() replica.Target {
	return replica.Target{
		Node: d.broker.ID, OtherMetadataManager: d.hasOtherMetadataManager(), TrustMetadataManager: d.options.TrustMetadataManager,
	}
}

// findStarts applies --keep-local and the safety rule to the candidates of one leader.
func (d *decider) findStarts(ctx context.Context, leader int32, led []*candidate) {
	d.options.KeepLocal.lower(ctx, d.cluster.Client.Broker(int(leader)), led)
	var open []*candidate
	var wanted []replica.Wanted
	for _, c := range led {
		switch {
		case c.Pending < 0:
			c.why, c.again = policy.NotKnown, true
		case c.Pending <= max(c.LocalStart, c.End):
			c.why = outcome.KeptLocal
		default:
			open, wanted = append(open, c), append(wanted, replica.Wanted{Partition: c.Partition, Latest: c.Pending})
		}
	}
	for i, found := range replica.DecideExact(ctx, d.cluster.Cluster, leader, d.target(), wanted) {
		switch c := open[i]; {
		case errors.Is(found.Err, replica.ErrLeaderLacksEpochs):
			c.why = outcome.LeaderDamaged
		case found.Outcome != replica.Skipped:
			c.why = policy.Reason(found.Outcome.String())
			c.again = found.Outcome == replica.Failed || found.Outcome == replica.Timeout
		default:
			c.Pending = found.Start
			c.log = logdir.Log{Partition: c.Partition, TopicID: found.TopicID, End: found.Start, Epochs: found.Epochs}
			d.applyPolicy(c) // a start that has moved back saves less
		}
	}
}

// placeStopped returns a function that gives a candidate the log that it would replace.
func (d *decider) placeStopped(ctx context.Context, partitions []*partition) (func(*candidate) error, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	withLog := slices.DeleteFunc(slices.Clone(partitions), func(p *partition) bool { return d.dirs.PartitionDir(p.Partition) == nil })
	reserves, err := lookup.Reserves(ctx, d.cluster.Client, topicsOf(withLog))
	if err != nil {
		return nil, err
	}
	return func(c *candidate) (err error) {
		c.old = d.dirs.PartitionDir(c.Partition)
		switch {
		case c.old == nil:
		case reserves[c.Partition].Has(d.broker.ID):
			c.why = outcome.MayLead
		default:
			c.End, c.OwnBytes, err = c.old.Measure()
		}
		return err
	}, nil
}
