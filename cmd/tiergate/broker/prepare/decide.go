// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"tiergate/cmd/tiergate/broker/logdir"
	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/internal/program"
	"tiergate/proxy/replica"
	"tiergate/upstream/lookup"
)

// Reasons that only this command has.
const (
	noLeader        policy.Reason = "no_leader"
	leaderDamaged   policy.Reason = "leader_damaged"
	notUploaded     policy.Reason = "not_in_remote_storage"
	divergedSegment policy.Reason = "diverged_segment"
	metadataUnread  policy.Reason = "metadata_unread"
	keptLocal       policy.Reason = "kept_local"
	mayLead         policy.Reason = "eligible_leader"
	hasPartitionDir policy.Reason = "has_folder"
	notWritten      policy.Reason = "not_written"
	noLogDirChoice  policy.Reason = "log_dir_refused"
)

var sentences = map[policy.Reason]string{
	noLeader:        "it has no leader",
	leaderDamaged:   "its leader lacks the leader epochs of the remote log; \"tiergate replicas\" shows the repair",
	keptLocal:       "--keep-local keeps all that it would copy",
	mayLead:         "Kafka may elect this replica, so its log stays",
	hasPartitionDir: "the broker has a directory for it",
	notWritten:      "the run ended before its directory was written",
	noLogDirChoice:  "the broker did not accept a log directory for it",
	notUploaded:     "remote storage lacks records that the leader reports as uploaded; \"tiergate replicas\" shows the repair",
	divergedSegment: "a remote segment has records that an unclean election has lost, and the replica would deliver them",
	metadataUnread:  "__remote_log_metadata could not be read, so it is not known what remote storage has",
	policy.Reason(replica.MetadataDenied.String()):     "__remote_log_metadata cannot be checked; grant READ on it to the principal",
	policy.Reason(replica.AbortedTransaction.String()): "the replica would start inside an aborted transaction",
	policy.Reason(replica.LaggingReplica.String()):     "another replica is down or still copying, so a full copy is the safe choice",
}

func sentence(why policy.Reason) string { return cmp.Or(sentences[why], why.Sentence()) }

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
		c.why = noLeader
	case c.why == policy.NotKnown:
		c.again = true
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
			c.why = keptLocal
		default:
			open, wanted = append(open, c), append(wanted, replica.Wanted{Partition: c.Partition, Latest: c.Pending})
		}
	}
	for i, found := range replica.DecideExact(ctx, d.cluster.Cluster, leader, d.target(), wanted) {
		switch c := open[i]; {
		case errors.Is(found.Err, replica.ErrLeaderLacksEpochs):
			c.why = leaderDamaged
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
	eligible, err := describeEligible(ctx, d.cluster.Client, topicsOf(withLog))
	if err != nil {
		return nil, err
	}
	return func(c *candidate) (err error) {
		c.old = d.dirs.PartitionDir(c.Partition)
		switch {
		case c.old == nil:
		case eligible[c.Partition].has(d.broker.ID):
			c.why = mayLead
		default:
			c.End, c.OwnBytes, err = c.old.Measure()
		}
		return err
	}, nil
}
