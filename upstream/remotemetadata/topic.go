// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// ErrNoTopic is normal in a cluster whose brokers use another metadata manager.
var ErrNoTopic = errors.New("the cluster has no topic " + codec.RemoteLogMetadata)

// Topic says where the records of __remote_log_metadata are.
type Topic struct {
	ID [16]byte
	// Sources has each partition of the topic at its index.
	Sources []Source
	// SingleReplica is true if a partition has only one replica.
	SingleReplica bool
}

// Source says where one partition of the metadata topic is read.
type Source struct {
	// Leader is a node id; -1: none.
	Leader int32
	// Presumed means that Leader is still a follower, which the controller is expected to elect.
	Presumed bool
	// Local is read instead of a leader, unless it is nil.
	Local *LocalLog
}

// LocalLog is a partition of the metadata topic on this machine's disk. It begins at offset 0.
type LocalLog struct {
	End int64
	// ReadBatches calls f with each batch below end, in order, and stops at the first error.
	ReadBatches func(end int64, f func(batch []byte) error) error
}

// Describe returns the topic as a Metadata response shows it.
func Describe(ctx context.Context, cluster kmsg.Requestor) (Topic, error) {
	resp, err := lookup.Metadata(ctx, cluster, []string{codec.RemoteLogMetadata})
	if err != nil {
		return Topic{}, err
	}
	if len(resp.Topics) != 1 {
		return Topic{}, lookup.ErrOmitted
	}
	described := resp.Topics[0]
	if described.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return Topic{}, ErrNoTopic
	}
	if described.ErrorCode != 0 || len(described.Partitions) == 0 {
		return Topic{}, fmt.Errorf("%s: %w", codec.RemoteLogMetadata, cmp.Or(kerr.ErrorForCode(described.ErrorCode), lookup.ErrOmitted))
	}

	topic := Topic{ID: described.TopicID}
	slices.SortFunc(described.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	for i, p := range described.Partitions {
		if int(p.Partition) != i {
			return Topic{}, fmt.Errorf("%s: %w", codec.RemoteLogMetadata, lookup.ErrOmitted)
		}
		topic.Sources = append(topic.Sources, Source{Leader: p.Leader})
		topic.SingleReplica = topic.SingleReplica || len(p.Replicas) == 1
	}
	return topic, nil
}
