// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// metadataTopic is __remote_log_metadata, which says where the remote segments of each partition are.
// It has no partitions if the cluster uses another metadata manager, or if it may not be described.
type metadataTopic struct {
	partitions map[int32]kmsg.MetadataResponseTopicPartition
	// denied is set if neither client may describe the topic. Kafka then does not say whether the topic exists.
	denied bool
}

// describeMetadataTopic asks the leader. If the leader denies the request, it tries tiergate's own client, which may be nil.
func describeMetadataTopic(ctx context.Context, leader kmsg.Requestor, brokers Brokers) (*metadataTopic, error) {
	wanted := []kmsg.MetadataRequestTopic{{Topic: new(codec.RemoteLogMetadata)}}
	topics, err := describe(ctx, leader, wanted)
	if err == nil && denied(topics[0].err) && brokers != nil {
		topics, err = describe(ctx, node{brokers, -1}, wanted)
	}
	if err != nil {
		return nil, err
	}
	switch t := topics[0]; {
	case denied(t.err):
		return &metadataTopic{denied: true}, nil
	case errors.Is(t.err, kerr.UnknownTopicOrPartition), errors.Is(t.err, lookup.ErrOmitted):
		return &metadataTopic{}, nil
	default:
		return &metadataTopic{partitions: t.partitions}, t.err
	}
}

// byMetadata has the conditions on the metadata of a partition's remote segments. It returns Undecided if they hold.
// The disk of the replica that is being built does not count as a copy, since it may have just been replaced.
func (q Question) byMetadata(m *metadataTopic, topicID [16]byte) Outcome {
	switch {
	case m.denied:
		return MetadataDenied
	case len(m.partitions) == 0 && q.TrustMetadataManager:
		return Undecided
	case len(m.partitions) == 0:
		return OtherMetadataManager
	}
	p := m.partitions[tiered.MetadataPartition(topicID, q.Partition, len(m.partitions))]
	inSyncElsewhere := slices.ContainsFunc(p.ISR, func(id int32) bool { return id != q.Replica })
	if len(p.Replicas) < 2 || p.Leader < 0 || !inSyncElsewhere {
		return MetadataAtRisk
	}
	return Undecided
}

// checkMetadata is byMetadata with one lookup for all partitions of the topic.
func (q Question) checkMetadata(ctx context.Context, t *topic) (Outcome, error) {
	if t.metadata == nil {
		metadata, err := describeMetadataTopic(ctx, q.Leader, q.Brokers)
		if err != nil {
			return Failed, err
		}
		t.metadata = metadata
	}
	return q.byMetadata(t.metadata, t.id), nil
}
