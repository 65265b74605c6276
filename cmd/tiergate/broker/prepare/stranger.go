// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"

	"tiergate/cmd/tiergate/shell"
)

// If most voters lose their disks and start before the others, they form an empty cluster with the old cluster's id. A voter
// that then starts with its disk truncates its metadata log, which may be the last one, and its broker drops its partitions.
// Topics that were deleted on purpose look the same, so the run warns, and holds nothing back.

// isStranger reports whether the node is a controller whose disk has topics, none of which the cluster knows.
func (s *site) isStranger() bool {
	if s.dirs.Running || !s.broker.IsController() || !s.dirs.HasMetadataLog() {
		return false
	}
	if s.metadata == nil && s.clusterState() != clusterNew {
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

func (r *report) strangerText() string {
	if !r.result.isStranger {
		return ""
	}
	return fmt.Sprintf("THE CLUSTER KNOWS NONE OF THE TOPICS ON THE DISK OF NODE %d. Voters with new disks may have formed an empty cluster. "+
		"This disk may then have the last copy of the cluster's metadata, which a start destroys.\n", r.result.Node)
}

func (r *report) strangerSteps() []shell.Step {
	return []shell.Step{{Do: shell.Fix, Text: "Before the broker starts, copy its metadata directory and its log directories to another place. " +
		`Start it only if its topics were deleted on purpose. Otherwise see "If wiped nodes have formed an empty cluster" in docs/quorum.md.`}}
}
