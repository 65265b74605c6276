// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/kafka"
)

// Poll is kafka.Poll with the usual time limit.
func Poll(ctx context.Context, what string, cond func(context.Context) error) error {
	return kafka.PollFor(ctx, kafka.WaitTimeout, what, cond)
}

// AwaitMetadata waits until a broker's metadata of all topics meets a condition.
func AwaitMetadata(ctx context.Context, broker kmsg.Requestor, what string, cond func(*kmsg.MetadataResponse) error) error {
	return Poll(ctx, what, func(ctx context.Context) error {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, AtVersion(broker, 9))
		if err != nil {
			return err
		}
		return cond(resp)
	})
}

// AwaitFenced waits until a broker lists none of the nodes.
func AwaitFenced(ctx context.Context, broker kmsg.Requestor, nodes ...int32) error {
	return AwaitMetadata(ctx, broker, fmt.Sprintf("the nodes %v to be fenced", nodes), func(resp *kmsg.MetadataResponse) error {
		for _, b := range resp.Brokers {
			if slices.Contains(nodes, b.NodeID) {
				return fmt.Errorf("node %d is still listed", b.NodeID)
			}
		}
		return nil
	})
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
