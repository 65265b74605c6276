// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
)

// createTopics creates topics with one or two replicas of each partition.
func (c *pair) createTopics(ctx context.Context, replicas int, names ...string) error {
	assignment := [][]int32{[]int32{1, 2}[:replicas], []int32{2, 1}[:replicas]}
	var topics []cluster.Topic
	for _, name := range names {
		topics = append(topics, cluster.Topic{Name: name, Replicas: assignment})
	}
	if err := cluster.Create(ctx, cluster.AtVersion(c.one, 5), topics...); err != nil {
		return err
	}
	return c.restoreLeaders(ctx, names...)
}

// restoreLeaders waits until all replicas of the topics are in sync, and the preferred replicas lead.
func (c *pair) restoreLeaders(ctx context.Context, topics ...string) error {
	return cluster.Together(c.brokers(), func(b *broker) error {
		if !b.Running() {
			return nil
		}
		return cluster.AwaitMetadata(ctx, b, "the preferred leaders", func(metadata *kmsg.MetadataResponse) error {
			all, err := partitionsOf(metadata, topics)
			if err != nil {
				return err
			}
			if slices.ContainsFunc(all, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < len(p.Replicas) }) {
				return errors.New("a replica is not in sync")
			}
			if slices.ContainsFunc(all, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader != p.Replicas[0] }) {
				// Without topics, the request elects the preferred leaders of all partitions.
				_, err := b.Request(ctx, kmsg.NewPtrElectLeadersRequest())
				return errors.Join(errors.New("another replica leads"), err)
			}
			return nil
		})
	})
}

// partitionsOf returns the partitions of the topics, or an error if the broker does not know all of them yet.
func partitionsOf(metadata *kmsg.MetadataResponse, topics []string) ([]kmsg.MetadataResponseTopicPartition, error) {
	var all []kmsg.MetadataResponseTopicPartition
	for _, topic := range metadata.Topics {
		if slices.Contains(topics, *topic.Topic) {
			all = append(all, topic.Partitions...)
		}
	}
	if want := partitions * len(topics); len(all) != want {
		return nil, fmt.Errorf("the broker knows %d of %d partitions", len(all), want)
	}
	return all, nil
}

// emptyNodeTwo reassigns all partitions of the topics to node 1 alone.
func (c *pair) emptyNodeTwo(ctx context.Context, topics ...string) error {
	var request kadm.AlterPartitionAssignmentsReq
	for _, topic := range topics {
		for partition := range int32(partitions) {
			request.Assign(topic, partition, []int32{1})
		}
	}
	if err := cluster.Reassign(ctx, c.Admin(), request); err != nil {
		return fmt.Errorf("reassign the partitions: %w", err)
	}
	return cluster.AwaitMetadata(ctx, c.one, "the reassignment", func(metadata *kmsg.MetadataResponse) error {
		all, err := partitionsOf(metadata, topics)
		if slices.ContainsFunc(all, func(p kmsg.MetadataResponseTopicPartition) bool { return slices.Contains(p.Replicas, 2) }) {
			return errors.New("node 2 still has a replica")
		}
		return err
	})
}

// record identifies a record that a producer has sent.
type record struct {
	producer  string
	partition int32
	number    int
}

// value returns the value of a producer's record. The Java clients build the same text.
func value(producer string, number int) string { return producer + " " + strconv.Itoa(number) }

// readBack returns how often each record is in a topic.
func (c *pair) readBack(ctx context.Context, topic string) (map[record]int, error) {
	ctx, cancel := context.WithTimeout(ctx, kafka.WaitTimeout)
	defer cancel()
	var ends map[string]map[int32]kafka.Position
	err := kafka.Poll(ctx, "the end of "+topic, func(ctx context.Context) (err error) {
		ends, err = c.ListOffsets(ctx, []string{topic}, []int32{0, 1}, -1)
		return err
	})
	if err != nil {
		return nil, err
	}
	client, err := c.Client(kgo.ConsumeTopics(topic))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	found := map[record]int{}
	var next [partitions]int64
	for next[0] < ends[topic][0].Offset || next[1] < ends[topic][1].Offset {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("read %s back: %w", topic, err)
		}
		for r := range fetches.RecordsAll() {
			next[r.Partition] = r.Offset + 1
			producer, text, _ := strings.Cut(strings.TrimSpace(string(r.Value)), " ")
			number, err := strconv.Atoi(text)
			if err != nil {
				return nil, fmt.Errorf("offset %d of %s-%d has a value that no producer sent: %.80q", r.Offset, topic, r.Partition, r.Value)
			}
			found[record{producer, r.Partition, number}]++
		}
	}
	return found, nil
}
