// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/cluster"
)

// This file has requests about many partitions at once.

// partition names a partition. Its fields are those of tiergate's JSON.
type partition struct {
	Topic string `json:"topic"`
	Index int32  `json:"partition"`
}

func (p partition) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Index) }

// view is one Metadata response of the survivor.
type view struct {
	brokers    []int32
	topicIDs   map[string][16]byte
	partitions map[partition]kmsg.MetadataResponseTopicPartition
}

func (v view) leader(p partition) int32 { return v.partitions[p].Leader }

// byLeader groups partitions by their leader and then by their topic. It leaves out those without a leader.
func (v view) byLeader(partitions []partition) map[int32]map[string][]int32 {
	groups := map[int32]map[string][]int32{}
	for _, p := range partitions {
		leader := v.leader(p)
		if leader <= 0 {
			continue
		}
		if groups[leader] == nil {
			groups[leader] = map[string][]int32{}
		}
		groups[leader][p.Topic] = append(groups[leader][p.Topic], p.Index)
	}
	return groups
}

func (c *lossLab) view() view {
	var resp *kmsg.MetadataResponse
	c.Await("metadata", func(context.Context) (err error) {
		resp, err = kmsg.NewPtrMetadataRequest().RequestWith(c.Ctx, broker(c.client, survivor))
		return err
	})
	v := view{topicIDs: map[string][16]byte{}, partitions: map[partition]kmsg.MetadataResponseTopicPartition{}}
	for _, b := range resp.Brokers {
		v.brokers = append(v.brokers, b.NodeID)
	}
	for _, t := range resp.Topics {
		v.topicIDs[*t.Topic] = t.TopicID
		for _, p := range t.Partitions {
			v.partitions[partition{*t.Topic, p.Partition}] = p
		}
	}
	return v
}

func (c *lossLab) awaitFenced(node int32) {
	c.Await(fmt.Sprintf("node %d to be fenced", node), func(context.Context) error {
		if brokers := c.view().brokers; slices.Contains(brokers, node) {
			return fmt.Errorf("the brokers are %v", brokers)
		}
		return nil
	})
}

// createTopic creates a topic with one partition for each assignment.
func (c *lossLab) createTopic(name string, configs map[string]string, assignments ...[]int32) {
	topic := cluster.Topic{Name: name, Replicas: assignments, Configs: configs}
	c.Must(cluster.Create(c.Ctx, broker(c.client, survivor), topic))
}

// reassign requests new lists of replicas.
func (c *lossLab) reassign(assignments map[partition][]int32) error {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	topics := map[string][]kmsg.AlterPartitionAssignmentsRequestTopicPartition{}
	for p, replicas := range assignments {
		topics[p.Topic] = append(topics[p.Topic], kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: p.Index, Replicas: replicas})
	}
	for topic, partitions := range topics {
		req.Topics = append(req.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: topic, Partitions: partitions})
	}
	resp, err := req.RequestWith(c.Ctx, broker(c.client, survivor))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

// move makes a node the only replica of a partition.
func (c *lossLab) move(p partition, node int32) {
	c.Must(c.reassign(map[partition][]int32{p: {node}}))
	c.Await(fmt.Sprintf("%s on node %d", p, node), func(context.Context) error {
		if got := c.view().partitions[p]; len(got.Replicas) != 1 || got.Leader != node {
			return fmt.Errorf("node %d leads the replicas %v", got.Leader, got.Replicas)
		}
		return nil
	})
}

// requestElections does not return the result for each partition. The caller looks at the leaders.
func (c *lossLab) requestElections(how kadm.ElectLeadersHow, partitions []partition) error {
	var set kadm.TopicsSet
	for _, p := range partitions {
		set.Add(p.Topic, p.Index)
	}
	return cluster.Elect(c.Ctx, broker(c.client, survivor), how, set)
}

// passLeadership makes the next replica of each partition its leader. If that replica is not in the ISR, the one after
// it leads. A partition whose ISR has only the leader stays as it is.
func (c *lossLab) passLeadership(partitions []partition) {
	v := c.view()
	assignments := map[partition][]int32{}
	for _, p := range partitions {
		now := v.partitions[p]
		at := slices.Index(now.Replicas, now.Leader)
		for step := 1; at >= 0 && step < len(now.Replicas); step++ {
			next := (at + step) % len(now.Replicas)
			if slices.Contains(now.ISR, now.Replicas[next]) {
				assignments[p] = slices.Concat(now.Replicas[next:], now.Replicas[:next])
				break
			}
		}
	}
	c.Must(c.reassign(assignments))
	c.Await("new leaders", func(context.Context) error {
		v = c.view()
		var waiting []partition
		for p, replicas := range assignments {
			if v.leader(p) != replicas[0] && slices.Contains(v.partitions[p].ISR, replicas[0]) {
				waiting = append(waiting, p)
			}
		}
		if len(waiting) == 0 {
			return nil
		}
		return cmp.Or(c.requestElections(kadm.ElectPreferredReplica, waiting), fmt.Errorf("other nodes lead %v", waiting))
	})
}

// listOffsets returns the offsets at a timestamp. A partition whose leader returns an error is not in the result.
func (c *lossLab) listOffsets(v view, partitions []partition, timestamp int64) map[partition]int64 {
	offsets := map[partition]int64{}
	for leader, topics := range v.byLeader(partitions) {
		req := kmsg.NewPtrListOffsetsRequest()
		for topic, indexes := range topics {
			t := kmsg.ListOffsetsRequestTopic{Topic: topic}
			for _, index := range indexes {
				epoch := v.partitions[partition{topic, index}].LeaderEpoch
				t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{
					Partition: index, CurrentLeaderEpoch: epoch, Timestamp: timestamp,
				})
			}
			req.Topics = append(req.Topics, t)
		}
		resp, err := req.RequestWith(c.Ctx, broker(c.client, leader))
		if err != nil {
			continue
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					offsets[partition{t.Topic, p.Partition}] = p.Offset
				}
			}
		}
	}
	return offsets
}

// produce writes the same record to each partition with acks=all, and returns the offsets of those that were acknowledged.
func (c *lossLab) produce(v view, partitions []partition, value []byte) map[partition]int64 {
	// A write is never repeated, so it must not use a connection that ended with a broker's restart.
	client := c.newClient()
	defer client.Close()

	batch := cluster.Batch(cluster.BatchHeader(time.Now()), kmsg.Record{Value: value})
	offsets := map[partition]int64{}
	for leader, topics := range v.byLeader(partitions) {
		req := kmsg.NewPtrProduceRequest()
		req.Acks = -1
		req.TimeoutMillis = 60_000
		names := map[[16]byte]string{}
		for topic, indexes := range topics {
			t := kmsg.ProduceRequestTopic{Topic: topic, TopicID: v.topicIDs[topic]}
			for _, index := range indexes {
				t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: index, Records: batch})
			}
			req.Topics = append(req.Topics, t)
			names[t.TopicID] = topic
		}
		resp, err := req.RequestWith(c.Ctx, broker(client, leader))
		if err != nil {
			c.T.Logf("Produce to node %d: %v", leader, err)
			continue
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					offsets[partition{cmp.Or(t.Topic, names[t.TopicID]), p.Partition}] = p.BaseOffset
				}
			}
		}
	}
	return offsets
}
