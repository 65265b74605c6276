// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/kafka"
)

// Elect requests an election. It ignores the errors of single partitions, which may need none: look at the leaders.
func Elect(ctx context.Context, broker kmsg.Requestor, how kadm.ElectLeadersHow, partitions kadm.TopicsSet) error {
	if len(partitions) == 0 {
		return nil // A request without topics would concern all partitions.
	}

	req := kmsg.NewPtrElectLeadersRequest()
	req.ElectionType = int8(how)
	for _, t := range partitions.Sorted() {
		req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	_, err := req.RequestWith(ctx, broker)
	return err
}

// Prefer reorders the replicas of partitions, and requests the election of the first ones. Like Elect, it ignores the
// errors of single partitions.
func Prefer(ctx context.Context, admin *kadm.Client, order kadm.AlterPartitionAssignmentsReq) error {
	if _, err := admin.AlterPartitionAssignments(ctx, order); err != nil {
		return err
	}

	var set kadm.TopicsSet
	for topic, partitions := range order {
		set.Add(topic, slices.Collect(maps.Keys(partitions))...)
	}
	_, err := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, set)
	return err
}

// Elect makes a node the leader of every partition of the topics, and waits until it responds.
// The node must be in their ISRs.
func (c *Cluster) Elect(ctx context.Context, node int32, topics ...string) error {
	var all map[string][]kmsg.MetadataResponseTopicPartition
	err := Poll(ctx, fmt.Sprintf("node %d as the leader", node), func(ctx context.Context) (err error) {
		if all, err = c.partitions(ctx, topics); err != nil {
			return err
		}
		return c.requestElection(ctx, node, all)
	})
	for topic, partitions := range all {
		if err == nil {
			err = kafka.AwaitLeaders(ctx, c.client, []string{topic}, int32(len(partitions)))
		}
	}
	return err
}

// requestElection returns nil if the node leads all partitions. Otherwise it makes the node their
// preferred replica and requests an election: Kafka has no request that names a leader.
func (c *Cluster) requestElection(ctx context.Context, node int32, all map[string][]kmsg.MetadataResponseTopicPartition) error {
	var (
		order kadm.AlterPartitionAssignmentsReq
		elect kadm.TopicsSet
	)
	for topic, partitions := range all {
		for _, p := range partitions {
			if p.Leader != node {
				order.Assign(topic, p.Partition, append([]int32{node}, slices.DeleteFunc(p.Replicas, func(id int32) bool { return id == node })...))
				elect.Add(topic, p.Partition)
			}
		}
	}
	if len(elect) == 0 {
		return nil
	}
	return cmp.Or(Prefer(ctx, c.Admin(), order), fmt.Errorf("other nodes lead %v", elect.Sorted()))
}
