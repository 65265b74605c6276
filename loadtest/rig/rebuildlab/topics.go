// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuildlab

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/internal/output"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
)

// The sizes of the records that fill a topic, and of their batches at most.
const (
	RecordBytes = 8 << 10
	BatchBytes  = 64 << 10
)

// Topic is a tiered topic.
type Topic struct {
	Name       string
	Partitions int
	// Replicas lead the partitions in turn.
	Replicas []int32
	// Bytes are written to each partition, in segments of SegmentBytes. Default: 1 MiB.
	Bytes, SegmentBytes int
	// LocalBytes is local.retention.bytes. 0: the log stays wholly local.
	LocalBytes int
	Configs    map[string]string
}

// rotated returns the replicas of a partition.
func rotated(replicas []int32, partition int) []int32 {
	first := partition % len(replicas)
	return slices.Concat(replicas[first:], replicas[:first])
}

// Fill creates the topics and writes them. It waits until every closed segment is uploaded, and
// local retention is applied.
func (l *Lab) Fill(ctx context.Context, topics ...Topic) error {
	for _, t := range topics {
		if err := l.create(ctx, t); err != nil {
			return err
		}
	}
	for _, t := range topics {
		for range t.Bytes / RecordBytes {
			for p := range t.Partitions {
				l.produce(ctx, t.Name, int32(p), RecordBytes)
			}
		}
	}
	if err := errors.Join(l.client.Flush(ctx), l.ledger.failure()); err != nil {
		return err
	}
	for _, t := range topics {
		if err := l.awaitUploads(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

func (l *Lab) create(ctx context.Context, t Topic) error {
	configs := map[string]string{
		"remote.storage.enable": "true", "min.insync.replicas": "2", "segment.index.bytes": "65536",
		"segment.bytes": strconv.Itoa(cmp.Or(t.SegmentBytes, 1<<20)), "local.retention.bytes": cluster.LongLocalRetention,
	}
	if t.LocalBytes > 0 {
		configs["local.retention.bytes"] = strconv.Itoa(t.LocalBytes)
	}
	maps.Copy(configs, t.Configs)
	topic := cluster.Topic{Name: t.Name, Configs: configs}
	for p := range t.Partitions {
		topic.Replicas = append(topic.Replicas, rotated(t.Replicas, p))
	}

	if err := cluster.Create(ctx, l.client, topic); err != nil {
		return err
	}
	return kafka.AwaitLeaders(ctx, l.client, []string{t.Name}, int32(t.Partitions))
}

func (l *Lab) produce(ctx context.Context, topic string, partition int32, size int) {
	value := make([]byte, size)
	_, _ = rand.Read(value[:16]) // enough to tell records apart; it never fails
	l.client.Produce(ctx, &kgo.Record{Topic: topic, Partition: partition, Value: value}, l.ledger.add)
}

func (l *Lab) awaitUploads(ctx context.Context, t Topic) error {
	if t.Bytes == 0 {
		return nil
	}
	return cluster.Poll(ctx, "the uploads of "+t.Name, func(ctx context.Context) error {
		all, err := kafka.LookUp(ctx, l.client, t.Name, t.Partitions)
		for p, at := range all {
			pending, local := int(at.Last.Offset-at.Tiered.Offset-1)*RecordBytes, int(at.Last.Offset-at.Local.Offset)*RecordBytes
			if segment := cmp.Or(t.SegmentBytes, 1<<20); pending >= segment || t.LocalBytes > 0 && local > t.LocalBytes+segment {
				return fmt.Errorf("partition %d has %v", p, at)
			}
		}
		return err
	})
}

// Pending returns for each partition of a topic the first offset that is not uploaded. It waits
// until the leaders know it.
func (l *Lab) Pending(ctx context.Context, t Topic) (first []int64, err error) {
	err = cluster.Poll(ctx, "what is uploaded of "+t.Name, func(ctx context.Context) error {
		all, err := kafka.LookUp(ctx, l.client, t.Name, t.Partitions)
		first = nil
		for p, at := range all {
			first = append(first, at.Tiered.Offset+1)
			if at.Tiered.Offset < 0 {
				return fmt.Errorf("partition %d has %v", p, at)
			}
		}
		return err
	})
	return first, err
}

// Reassign gives all partitions of the topics these replicas. Those of the topic come first, and stay leaders.
func (l *Lab) Reassign(ctx context.Context, added []int32, topics ...Topic) error {
	var order kadm.AlterPartitionAssignmentsReq
	for _, t := range topics {
		for p := range t.Partitions {
			order.Assign(t.Name, int32(p), append(rotated(t.Replicas, p), added...))
		}
	}
	return cluster.Reassign(ctx, l.Admin(), order)
}

// ElectPreferred returns the topics to the leaders that they were created with.
func (l *Lab) ElectPreferred(ctx context.Context, topics ...Topic) error {
	return cluster.Poll(ctx, "the preferred leaders", func(ctx context.Context) error {
		var wrong kadm.TopicsSet
		for _, t := range topics {
			described, err := kafka.TopicMetadata(ctx, l.client, t.Name)
			if err != nil {
				return err
			}
			for _, p := range described.Partitions {
				if p.Leader != p.Replicas[0] {
					wrong.Add(t.Name, p.Partition)
				}
			}
		}
		if len(wrong) == 0 {
			return nil
		}
		_, err := l.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, wrong)
		return cmp.Or(err, fmt.Errorf("other nodes lead %v", wrong.Sorted()))
	})
}

// Names returns the names of topics.
func Names(topics ...Topic) []string {
	return output.Texts(topics, func(t Topic) string { return t.Name })
}
