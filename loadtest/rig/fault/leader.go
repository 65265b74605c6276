// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package fault

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/kafka"
)

// leaderMove makes the next in-sync replica the leader. It moves that replica to the front of the replica list, which
// makes it the preferred leader, and requests a preferred election.
type leaderMove struct {
	client *kgo.Client
	admin  *kadm.Client
	topic  string
	// before are the replicas of each moved partition, in their original order.
	before map[int32][]int32
	moved  int
}

// NewLeaderMove returns a fault that moves the leadership of every partition of a topic that has a second replica in
// sync. It reorders the replicas and runs a preferred election, and reverts both at its end. If no partition has such a
// replica yet, as after a restart, it waits for one. The caller must close the client.
func NewLeaderMove(client *kgo.Client, topic string) Fault {
	l := &leaderMove{client: client, admin: kadm.NewClient(client), topic: topic}
	return Fault{KindLeaderMove, l.begin, l.end, l.text}
}

func (l *leaderMove) text() string {
	if l.moved == 0 {
		return "leaders of " + l.topic + " moved"
	}
	return fmt.Sprintf("leaders of %d partitions of %s moved", l.moved, l.topic)
}

// awaitSecondReplica returns the partitions when one of them has a second replica in sync. It does not wait
// if none has a second replica at all.
func (l *leaderMove) awaitSecondReplica(ctx context.Context) (map[int32]kmsg.MetadataResponseTopicPartition, error) {
	var partitions map[int32]kmsg.MetadataResponseTopicPartition
	var failed error
	err := kafka.Poll(ctx, "a second replica in sync", func(ctx context.Context) (waits error) {
		partitions, failed = l.partitions(ctx)
		for id, p := range partitions {
			if _, ok := nextLeader(p.Leader, p.ISR); ok {
				return nil
			}
			if len(p.Replicas) > 1 {
				waits = fmt.Errorf("partition %d has the ISR %v", id, p.ISR)
			}
		}
		return waits
	})
	return partitions, cmp.Or(err, failed)
}

// begin moves the leaders.
func (l *leaderMove) begin(ctx context.Context) error {
	partitions, err := l.awaitSecondReplica(ctx)
	if err != nil {
		return fmt.Errorf("move leaders of %s: %w", l.topic, err)
	}
	l.before, l.moved = map[int32][]int32{}, 0
	after := map[int32][]int32{}
	for id, p := range partitions {
		if next, ok := nextLeader(p.Leader, p.ISR); ok {
			l.before[id] = p.Replicas
			others := slices.DeleteFunc(slices.Clone(p.Replicas), func(replica int32) bool { return replica == next })
			after[id] = append([]int32{next}, others...)
		}
	}
	if len(after) == 0 {
		return fmt.Errorf("move leaders of %s: no partition has a second replica in sync", l.topic)
	}
	l.moved = len(after)
	return l.lead(ctx, after)
}

// end moves them back and waits until the old leaders are in sync.
func (l *leaderMove) end(ctx context.Context) error {
	before := l.before
	l.before = nil
	if len(before) == 0 {
		return nil
	}
	return l.lead(ctx, before)
}

// nextLeader returns the replica in sync with the next id after the leader's.
func nextLeader(leader int32, inSync []int32) (int32, bool) {
	inSync = slices.Sorted(slices.Values(inSync))
	for _, id := range inSync {
		if id > leader {
			return id, true
		}
	}
	if len(inSync) > 0 && inSync[0] != leader {
		return inSync[0], true
	}
	return 0, false
}

// partitions requests the state of the partitions, by id.
func (l *leaderMove) partitions(ctx context.Context) (map[int32]kmsg.MetadataResponseTopicPartition, error) {
	topic, err := kafka.TopicMetadata(ctx, l.client, l.topic)
	partitions := map[int32]kmsg.MetadataResponseTopicPartition{}
	for _, p := range topic.Partitions {
		partitions[p.Partition] = p
	}
	return partitions, err
}

// lead sets the order of the replicas and waits until the first of each is the leader.
func (l *leaderMove) lead(ctx context.Context, replicas map[int32][]int32) error {
	var assignments kadm.AlterPartitionAssignmentsReq
	elected := kadm.TopicsSet{}
	for partition, order := range replicas {
		assignments.Assign(l.topic, partition, order)
		elected.Add(l.topic, partition)
	}
	responses, err := l.admin.AlterPartitionAssignments(ctx, assignments)
	if err := cmp.Or(err, responses.Error()); err != nil {
		return fmt.Errorf("move leaders of %s: %w", l.topic, err)
	}
	if err = kafka.Poll(ctx, "the election", func(ctx context.Context) error { return l.elect(ctx, elected) }); err == nil {
		err = kafka.Poll(ctx, "the leaders", func(ctx context.Context) error { return l.led(ctx, replicas) })
	}
	if err != nil {
		return fmt.Errorf("move leaders of %s: %w", l.topic, err)
	}
	return nil
}

// elect requests the election of the preferred leaders. ELECTION_NOT_NEEDED is not an error.
func (l *leaderMove) elect(ctx context.Context, partitions kadm.TopicsSet) error {
	results, err := l.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, partitions)
	if err != nil {
		return err
	}
	for _, r := range results[l.topic] {
		if r.Err != nil && !errors.Is(r.Err, kerr.ElectionNotNeeded) {
			return fmt.Errorf("partition %d: %w", r.Partition, r.Err)
		}
	}
	return nil
}

// led returns an error unless the first replica of each partition is its leader.
func (l *leaderMove) led(ctx context.Context, replicas map[int32][]int32) error {
	partitions, err := l.partitions(ctx)
	if err != nil {
		return err
	}
	for partition, order := range replicas {
		if leader := partitions[partition].Leader; leader != order[0] {
			return fmt.Errorf("the leader of partition %d is %d, want %d", partition, leader, order[0])
		}
	}
	return nil
}
