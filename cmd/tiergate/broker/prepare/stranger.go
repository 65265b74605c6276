// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// If most voters lose their disks and start before the others, they form an empty cluster with the old cluster's id. A voter
// that then starts with its disk truncates its metadata log, which may be the last one, and its broker drops its partitions.
// Topics that were deleted on purpose, or that an ACL hides, look the same. So every run warns, but a hold needs more proof.

// These lines are in the mark of a hold.
const (
	// strangerLine gives its reason. Without it, a later run that reaches no broker would advise a start as a controller,
	// which destroys the metadata too. So every kind of run writes and reads it.
	strangerLine = "The cluster knew none of the topics on this disk."
	// byHandLine means that no run with --protect has recorded which variables are older than the hold.
	byHandLine = "A run without --protect has written this."
)

// findStranger compares the disk with the cluster that has responded.
func (r *run) findStranger(ctx context.Context) {
	r.result.IsStranger = r.isStranger()
	// A latch holds the node back anyway, so it needs no proof.
	r.keptOut = r.result.IsStranger && !r.options.acceptsEveryLoss() && (r.latched || r.provesStranger(ctx))
	r.result.HeldBack = r.keptOut && r.options.Protect
}

// recallStranger goes by the mark if no cluster has responded.
func (r *run) recallStranger() {
	if r.result == nil && r.disk.stranger {
		r.keptOut = !r.dirs.Running && !r.options.acceptsEveryLoss()
	}
}

// markStranger records that the node must stay out of the cluster.
func (r *run) markStranger() error {
	lines, held := r.dirs.HeldBack()
	switch {
	case r.options.Protect:
		lines = r.options.stale
	case r.disk.stranger:
		return nil
	case !held:
		lines = []string{byHandLine}
	}
	return r.dirs.MarkHeldBack(append([]string{strangerLine}, lines...))
}

// isStranger reports whether the node is a controller whose disk has topics, none of which the cluster knows.
func (s *site) isStranger() bool {
	if s.dirs.Running || !s.broker.IsController() || !s.dirs.HasMetadataLog() {
		return false
	}
	if s.metadata == nil && s.clusterState() != outcome.ClusterNew {
		return false // Nobody has said what the cluster has.
	}

	hasTopics := false
	for pd := range s.dirs.PartitionDirs() {
		if s.metadata != nil {
			if p := s.metadata.partitions[pd.Partition]; p != nil && pd.HasTopic(p.topicID) {
				return false
			}
		}
		hasTopics = hasTopics || pd.HasTopicID()
	}
	return hasTopics
}

// provesStranger reports whether a stranger's cluster is another one. The proof is that it does not know the disk's
// __remote_log_metadata either, which Kafka creates by itself and needs for as long as it has tiered storage.
func (s *site) provesStranger(ctx context.Context) bool {
	if !s.hasMetadataTopic() {
		return false
	}
	if s.disk.stranger || s.metadata == nil {
		return true // An earlier run or the controllers have shown it.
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
