// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/kafka"
)

// Poll is kafka.Poll with the usual time limit.
func Poll(ctx context.Context, what string, cond func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, kafka.WaitTimeout)
	defer cancel()
	return kafka.Poll(ctx, what, cond)
}

// CreateAssigned creates a topic whose partitions all have these replicas; the first one leads.
// It waits until the leaders respond.
func (c *Cluster) CreateAssigned(ctx context.Context, topic string, partitions int32, replicas []int32, configs map[string]string) error {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = topic
	t.NumPartitions = -1
	t.ReplicationFactor = -1
	for p := range partitions {
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: replicas})
	}
	for name, value := range configs {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, c.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	return kafka.AwaitLeaders(ctx, c.client, []string{topic}, partitions)
}

// partitions returns the metadata of all partitions of the topics, by topic.
func (c *Cluster) partitions(ctx context.Context, topics []string) (map[string][]kmsg.MetadataResponseTopicPartition, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	// Always the same broker: another one may still report an earlier ISR.
	running := slices.IndexFunc(c.Brokers(), (*kafka.Node).Running)
	if running < 0 {
		return nil, errors.New("no broker is running")
	}
	resp, err := req.RequestWith(ctx, c.client.Broker(int(c.Brokers()[running].NodeID())))
	if err != nil {
		return nil, err
	}
	all := make(map[string][]kmsg.MetadataResponseTopicPartition)
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return nil, fmt.Errorf("metadata of %s: %w", *t.Topic, err)
		}
		all[*t.Topic] = t.Partitions
	}
	return all, nil
}

// await waits until ok is true for every partition of the topics.
func (c *Cluster) await(ctx context.Context, what string, topics []string, ok func(kmsg.MetadataResponseTopicPartition) bool) error {
	return Poll(ctx, what, func(ctx context.Context) error {
		all, err := c.partitions(ctx, topics)
		for topic, partitions := range all {
			for _, p := range partitions {
				if !ok(p) {
					return fmt.Errorf("%s-%d has leader %d and ISR %v", topic, p.Partition, p.Leader, p.ISR)
				}
			}
		}
		return err
	})
}

// InISR reports whether a node is in the ISR of every partition of the topics.
func (c *Cluster) InISR(ctx context.Context, node int32, topics ...string) (bool, error) {
	all, err := c.partitions(ctx, topics)
	for _, partitions := range all {
		if slices.ContainsFunc(partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return !slices.Contains(p.ISR, node) }) {
			return false, nil
		}
	}
	return err == nil, err
}

// AwaitISR waits until a node is in the ISR of every partition of the topics.
func (c *Cluster) AwaitISR(ctx context.Context, node int32, topics ...string) error {
	return c.await(ctx, fmt.Sprintf("node %d in the ISR", node), topics, func(p kmsg.MetadataResponseTopicPartition) bool {
		return slices.Contains(p.ISR, node)
	})
}

// AwaitOutOfISR waits until a node is in the ISR of no partition of the topics.
func (c *Cluster) AwaitOutOfISR(ctx context.Context, node int32, topics ...string) error {
	return c.await(ctx, fmt.Sprintf("node %d out of the ISR", node), topics, func(p kmsg.MetadataResponseTopicPartition) bool {
		return !slices.Contains(p.ISR, node)
	})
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
	if _, err := c.Admin().AlterPartitionAssignments(ctx, order); err != nil {
		return err
	}
	_, err := c.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, elect)
	return cmp.Or(err, fmt.Errorf("other nodes lead %v", elect.Sorted()))
}

// WipeTopics stops a node and deletes its replicas of the topics. Node.Start starts it again.
func (c *Cluster) WipeTopics(ctx context.Context, node int32, topics ...string) error {
	if err := c.stop(ctx, node, topics); err != nil {
		return err
	}
	entries, err := os.ReadDir(c.Node(node).DataDir())
	for _, e := range entries {
		if dash := strings.LastIndexByte(e.Name(), '-'); dash > 0 && slices.Contains(topics, e.Name()[:dash]) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(c.Node(node).DataDir(), e.Name())))
		}
	}
	return err
}

// WipeDisk stops a node, waits until it has left the ISRs of the topics, and replaces its whole log
// directory by an empty one. Node.Start starts it again.
func (c *Cluster) WipeDisk(ctx context.Context, node int32, topics ...string) error {
	if err := c.stop(ctx, node, topics); err != nil {
		return err
	}
	return c.Node(node).Wipe(ctx)
}

// stop waits for the ISRs, so that a later AwaitISR cannot see the membership from before.
func (c *Cluster) stop(ctx context.Context, node int32, topics []string) error {
	if err := c.Node(node).Stop(ctx); err != nil || len(topics) == 0 {
		return err
	}
	return c.AwaitOutOfISR(ctx, node, topics...)
}

// LocalLog is a replica's segment files.
type LocalLog struct {
	// Start is the base offset of the first segment.
	Start int64
	// Bytes is the size of all segments.
	Bytes int64
}

// LocalLog returns what a node has of a partition on its disk.
func (c *Cluster) LocalLog(node int32, topic string, partition int32) (LocalLog, error) {
	folder := filepath.Join(c.Node(node).DataDir(), fmt.Sprintf("%s-%d", topic, partition))
	entries, err := os.ReadDir(folder) // sorted by name, and so by base offset
	if err != nil {
		return LocalLog{}, err
	}
	log := LocalLog{Start: -1}
	for _, e := range entries {
		base, err := strconv.ParseInt(strings.TrimSuffix(e.Name(), ".log"), 10, 64)
		if err != nil {
			continue // not a segment
		}
		info, err := e.Info()
		if err != nil {
			continue // retention has just deleted it
		}
		log.Bytes += info.Size()
		if log.Start < 0 {
			log.Start = base
		}
	}
	if log.Start < 0 {
		return log, fmt.Errorf("%s has no segment", folder)
	}
	return log, nil
}
