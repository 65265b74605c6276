// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/upstream/lookup"
)

// If most voters lose their disks and start before the others, they form an empty cluster with the old cluster's id. A node
// that then starts with its disk truncates its metadata log, which may be the last one, and its broker drops its partitions.
//
// A hold needs proof of two things. The cluster must be another one, because topics that were deleted on purpose, or that
// an ACL hides, look the same. And it must have most of the voters, because the others can otherwise go on without it.
// A smaller empty cluster is a danger only while its leader runs, so that holds the node back without a mark.

// acceptsMetadataLoss reports whether the node may join an empty cluster. A pattern for topics must not allow that by
// accident, so only the exact name counts.
func (o *Options) acceptsMetadataLoss() bool {
	return o.acceptsEveryLoss() || slices.Contains(o.AcceptLoss, outcome.MetadataLog) || slices.Contains(o.AcceptLoss, outcome.MetadataLog+":0")
}

// findStranger compares the disk with the cluster that has responded. It drops a cluster that is proven to be another
// one, since that says nothing about the logs.
func (r *run) findStranger(ctx context.Context) recovery.Cluster {
	if !r.isStranger() {
		return recovery.OwnCluster
	}
	c := r.takeCensus(ctx)
	defer c.close()
	if r.turnToOwnCluster(c) {
		return recovery.OwnCluster
	}

	isMarked := r.disk.mark == recovery.EmptyClusterMark
	isProven := isMarked || r.provesStranger(ctx)
	// After a restore has begun, the topics are not deleted on purpose.
	isOther := isProven || r.disk.latched
	switch {
	case r.disk.latched && !isProven && r.isAssigned():
		return recovery.OwnCluster // The restore is for those replicas, and the disk has only topics that were deleted before.
	case !isOther && !r.broker.IsController() && !c.hasShorterLog():
		return recovery.OwnCluster // A node that is only a broker often has few topics, and their deletion is no reason for a warning.
	case !isOther, r.options.acceptsMetadataLoss():
		return recovery.DoubtfulCluster
	}

	r.metadata = nil
	// A mark stays if only some of the nodes that it was about still respond.
	if isMarked || c.hasLostMajority() {
		return recovery.EmptyMajority
	}
	if !c.isRead {
		return recovery.EmptyMinority
	}
	r.result.EmptyMinority = c.emptyNodes()
	if c.isLedByVoter() {
		return recovery.EmptyLeader
	}
	return recovery.EmptyMinority
}

// isAssigned reports whether the cluster has replicas on this node. An empty cluster has none, since the node has not
// registered there.
func (s *site) isAssigned() bool {
	return s.metadata != nil && len(s.replicas(func(*partition) bool { return true })) > 0
}

// turnToOwnCluster goes on with the brokers that know the disk's topics, if there are any.
func (s *site) turnToOwnCluster(c *census) bool {
	first := slices.IndexFunc(c.brokers, func(v brokerView) bool { return s.isKnownTo(v.metadata) })
	if first < 0 {
		return false
	}

	var others []string
	for _, view := range c.brokers {
		if !s.isKnownTo(view.metadata) {
			others = append(others, view.address)
		}
	}
	if len(others) > 0 {
		s.display.note(fmt.Sprintf("These brokers know none of the topics on this disk, and may have formed an empty cluster: %s. "+
			"If so, stop them before you start node %d.", output.Listed(others), s.broker.ID))
	}
	// The printed commands must not reach the empty cluster either.
	s.servers = slices.DeleteFunc(slices.Clone(s.options.BootstrapServers), func(address string) bool { return slices.Contains(others, address) })
	s.options.BootstrapServers = s.servers

	if s.cluster != nil {
		s.cluster.Close()
	}
	s.cluster = c.brokers[first].cluster
	s.metadata = c.brokers[first].metadata
	c.brokers = slices.Delete(c.brokers, first, first+1)
	return true
}

// releaseStranger ends a hold for an empty cluster at the operator's request. An earlier hold stays in force.
func (r *run) releaseStranger() {
	if r.disk.mark != recovery.EmptyClusterMark || r.dirs.Running || !r.options.acceptsMetadataLoss() {
		return
	}
	hold, _ := r.dirs.HeldBack()
	r.disk.mark = recovery.NoMark
	if hold.Earlier {
		r.disk.mark = recovery.HeldMark
	}

	var err error
	switch {
	case r.options.DryRun:
	case hold.Earlier:
		hold.EmptyCluster = false
		hold.Earlier = false
		err = r.dirs.MarkHeldBack(hold)
	default:
		err = r.dirs.ClearHeldBack()
	}
	if err != nil {
		r.display.note(fmt.Sprintf("The log directory still records that the node is kept out of an empty cluster: %v", err))
	}
}

// findsNewCluster asks the controllers if an intact node has found no broker. After the controllers have lost their
// disks, no broker may have started yet.
func (s *site) findsNewCluster(ctx context.Context, connectErr error) bool {
	mayLoseLog := !s.dirs.Running && s.dirs.HasMetadataLog() && s.hasMetadataTopic() && !s.options.acceptsMetadataLoss()
	if !errors.Is(connectErr, placement.ErrNoBroker) || !mayLoseLog || s.hasOtherMetadataManager() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, ordinaryDialTimeout)
	defer cancel()
	q := s.describeQuorum(ctx)
	if q.History != placement.NewCluster {
		return false
	}
	s.quorum = &q
	return true
}

// markStranger records that the node must stay out of the cluster.
func (r *run) markStranger() error {
	hold, held := r.dirs.HeldBack()
	switch {
	case r.options.Protect:
		hold.OlderVariables = r.options.stale
		hold.ByHand = false
	case hold.EmptyCluster:
		return nil
	case !held:
		hold.ByHand = true
	}
	hold.Earlier = hold.Earlier || held && !hold.EmptyCluster
	hold.EmptyCluster = true
	return r.dirs.MarkHeldBack(hold)
}

// isStranger reports whether the node's disk has topics, none of which the first response has.
func (s *site) isStranger() bool {
	if s.dirs.Running || !s.dirs.HasMetadataLog() {
		return false
	}
	if s.metadata == nil && s.clusterState() != outcome.ClusterNew {
		return false // Nobody has said what the cluster has.
	}
	if s.metadata != nil && s.isKnownTo(s.metadata) {
		return false
	}
	for pd := range s.dirs.PartitionDirs() {
		if pd.HasTopicID() {
			return true
		}
	}
	return false
}

// isKnownTo reports whether a cluster has any of the topics on the disk.
func (s *site) isKnownTo(m *metadata) bool {
	for pd := range s.dirs.PartitionDirs() {
		if p := m.partitions[pd.Partition]; p != nil && pd.HasTopic(p.topicID) {
			return true
		}
	}
	return false
}

// provesStranger reports whether a stranger's cluster is another one. The proof is that it does not know the disk's
// __remote_log_metadata either, which Kafka creates by itself and needs for as long as it has tiered storage.
func (s *site) provesStranger(ctx context.Context) bool {
	if !s.hasMetadataTopic() {
		return false
	}
	if s.metadata == nil {
		return true // The controllers have shown it.
	}

	// Only a request by name tells a hidden topic from a missing one.
	ctx, cancel := context.WithTimeout(ctx, placement.RequestTimeout)
	defer cancel()
	resp, err := lookup.Metadata(ctx, s.cluster.Client, []string{codec.RemoteLogMetadata})
	return err == nil && !slices.ContainsFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return t.ErrorCode == kerr.TopicAuthorizationFailed.Code
	})
}

func (s *site) hasMetadataTopic() bool {
	for pd := range s.dirs.PartitionDirs() {
		if pd.Topic == codec.RemoteLogMetadata && pd.HasTopicID() {
			return true
		}
	}
	return false
}
