// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/kafka"
)

// LongLocalRetention is a local.retention.ms or local.retention.bytes that no test reaches. With it, a topic without
// a retention keeps its records locally, and its replicas may still skip.
const LongLocalRetention = "1000000000000"

// Topic is a topic to create.
type Topic struct {
	Name string
	// Replicas has a list of nodes for each partition. The first node of a list leads.
	Replicas [][]int32
	Configs  map[string]string
}

// Create creates topics, and does not wait for their leaders.
func Create(ctx context.Context, broker kmsg.Requestor, topics ...Topic) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	for _, topic := range topics {
		t := kmsg.CreateTopicsRequestTopic{Topic: topic.Name, NumPartitions: -1, ReplicationFactor: -1}
		for p, replicas := range topic.Replicas {
			assignment := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: replicas}
			t.ReplicaAssignment = append(t.ReplicaAssignment, assignment)
		}
		for name, value := range topic.Configs {
			t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
		}
		req.Topics = append(req.Topics, t)
	}

	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return fmt.Errorf("create topics: %w", err)
	}
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return fmt.Errorf("create topic %s: %w", t.Topic, err)
		}
	}
	return nil
}

// CreateAssigned creates a topic whose partitions all have these replicas; the first one leads.
// It waits until the leaders respond.
func (c *Cluster) CreateAssigned(ctx context.Context, topic string, partitions int32, replicas []int32, configs map[string]string) error {
	t := Topic{Name: topic, Replicas: slices.Repeat([][]int32{replicas}, int(partitions)), Configs: configs}
	if err := Create(ctx, c.client, t); err != nil {
		return err
	}
	return kafka.AwaitLeaders(ctx, c.client, []string{topic}, partitions)
}

// Partitions returns the indexes of a topic with n partitions.
func Partitions(n int32) []int32 { return kafka.Partitions(n) }
