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

// strangerLine is in the mark of such a hold. Without it, a later run that reaches no broker would advise a start as a
// controller, which destroys the metadata too.
const strangerLine = "The cluster knew none of the topics on this disk."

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

// holdsStranger reports whether --protect holds a stranger back. The proof is that the cluster does not know the disk's
// __remote_log_metadata either, which Kafka creates by itself and needs for as long as it has tiered storage.
func (s *site) holdsStranger(ctx context.Context) bool {
	if !s.options.Protect || s.options.acceptsEveryLoss() || !s.hasMetadataTopic() {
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
