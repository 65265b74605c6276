// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// topic is what a leader's metadata says of a topic. Its methods look more up once, for all partitions.
type topic struct {
	name       string
	id         [16]byte
	partitions map[int32]kmsg.MetadataResponseTopicPartition
	// brokers are those that are not fenced.
	brokers []int32
	err     error

	config   *lookup.Config
	removed  map[int32][]int32
	metadata *metadataTopic
}

// describe returns the topics in the order of wanted, which has names or ids.
func describe(ctx context.Context, leader kmsg.Requestor, wanted []kmsg.MetadataRequestTopic) ([]*topic, error) {
	req := &kmsg.MetadataRequest{Version: codec.MetadataTopicIDs, Topics: wanted}
	resp, err := req.RequestWith(ctx, leader)
	if err != nil {
		return nil, err
	}
	var brokers []int32
	for _, b := range resp.Brokers {
		brokers = append(brokers, b.NodeID)
	}
	byName, byID := map[string]*topic{}, map[[16]byte]*topic{}
	for _, got := range resp.Topics {
		t := &topic{
			id: got.TopicID, partitions: map[int32]kmsg.MetadataResponseTopicPartition{}, brokers: brokers, err: kerr.ErrorForCode(got.ErrorCode),
		}
		if got.Topic != nil {
			t.name = *got.Topic
		}
		for _, p := range got.Partitions {
			t.partitions[p.Partition] = p
		}
		byName[t.name], byID[t.id] = t, t
	}
	topics := make([]*topic, len(wanted))
	for i, w := range wanted {
		topics[i] = byID[w.TopicID]
		if w.Topic != nil {
			topics[i] = byName[*w.Topic]
		}
		if topics[i] == nil {
			topics[i] = &topic{err: lookup.ErrOmitted}
		}
	}
	return topics, nil
}

// partition returns the metadata of a partition, if it is of that leader epoch. -1 accepts any.
func (t *topic) partition(index, leaderEpoch int32) (kmsg.MetadataResponseTopicPartition, error) {
	p, ok := t.partitions[index]
	switch {
	case t.err != nil:
		return p, t.err
	case !ok:
		return p, kerr.UnknownTopicOrPartition
	case leaderEpoch >= 0 && p.LeaderEpoch != leaderEpoch:
		return p, kerr.UnknownLeaderEpoch
	}
	return p, nil
}

// removing returns the replicas of a partition that a reassignment is known to remove.
func (t *topic) removing(ctx context.Context, brokers Brokers, index int32) []int32 {
	if t.removed != nil {
		return t.removed[index]
	}
	t.removed = map[int32][]int32{}
	wanted := kmsg.ListPartitionReassignmentsRequestTopic{Topic: t.name}
	for index := range t.partitions {
		wanted.Partitions = append(wanted.Partitions, index)
	}
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.Topics = append(req.Topics, wanted)
	if resp, err := req.RequestWith(ctx, node{brokers, -1}); err == nil && len(resp.Topics) == 1 {
		for _, p := range resp.Topics[0].Partitions {
			t.removed[p.Partition] = p.RemovingReplicas
		}
	}
	return t.removed[index]
}
