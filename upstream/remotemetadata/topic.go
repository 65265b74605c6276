// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// ErrNoTopic is normal in a cluster whose brokers use another metadata manager.
var ErrNoTopic = errors.New("the cluster has no topic " + codec.RemoteLogMetadata)

// Topic says where the records of __remote_log_metadata are.
type Topic struct {
	ID [16]byte
	// Sources has each partition of the topic at its index.
	Sources []Source
}

// Source says where one partition of the metadata topic is read.
type Source struct {
	// Leader is a node id; -1: none.
	Leader int32
	// Replicas counts its replicas, or is 0 if that is not known.
	Replicas int
	// Presumed means that Leader is still a follower, which the controller is expected to elect.
	Presumed bool
	// Local is read instead of a leader, unless it is nil.
	Local *LocalLog
}

// LocalLog is a partition of the metadata topic on this machine's disk. It begins at offset 0.
type LocalLog struct {
	End int64
	// ReadBatches calls f with each batch below end, in order, and stops at the first error.
	ReadBatches func(end int64, f func(batch []byte) error) error
}

// Describe returns the topic as a Metadata response shows it.
func Describe(ctx context.Context, cluster kmsg.Requestor) (Topic, error) {
	resp, err := lookup.Metadata(ctx, cluster, []string{codec.RemoteLogMetadata})
	if err != nil {
		return Topic{}, err
	}
	topic, err := TopicIn(resp)
	if err != nil && !errors.Is(err, ErrNoTopic) {
		err = fmt.Errorf("%s: %w", codec.RemoteLogMetadata, err)
	}
	return topic, err
}

// TopicIn returns the topic in the response to a Metadata request for it alone. Only ErrNoTopic names the topic.
func TopicIn(resp *kmsg.MetadataResponse) (Topic, error) {
	if len(resp.Topics) != 1 {
		return Topic{}, lookup.ErrOmitted
	}
	described := resp.Topics[0]
	if described.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return Topic{}, ErrNoTopic
	}
	if described.ErrorCode != 0 || len(described.Partitions) == 0 {
		return Topic{}, cmp.Or(kerr.ErrorForCode(described.ErrorCode), lookup.ErrOmitted)
	}

	topic := Topic{ID: described.TopicID}
	slices.SortFunc(described.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	for i, p := range described.Partitions {
		if int(p.Partition) != i {
			return Topic{}, lookup.ErrOmitted
		}
		topic.Sources = append(topic.Sources, Source{Leader: p.Leader, Replicas: len(p.Replicas)})
	}
	return topic, nil
}

// SourceOf returns the index of the source that has the records of a partition.
func (t Topic) SourceOf(id ID) int32 {
	return tiered.MetadataPartition(id.Topic, id.Partition, len(t.Sources))
}

// isSame reports whether the topic has neither been created anew nor got more partitions.
func (t Topic) isSame(before Topic) bool {
	return t.ID == before.ID && len(t.Sources) == len(before.Sources)
}

// partitions returns each partition of the topic at its index.
func (t Topic) partitions() []lookup.Partition {
	all := make([]lookup.Partition, len(t.Sources))
	for i := range all {
		all[i] = lookup.Partition{Topic: codec.RemoteLogMetadata, Index: int32(i)}
	}
	return all
}

// byLeader returns the partitions of each leader. Those without a leader are under -1.
func (t Topic) byLeader() map[int32][]lookup.Partition {
	led := map[int32][]lookup.Partition{}
	for i, p := range t.partitions() {
		led[t.Sources[i].Leader] = append(led[t.Sources[i].Leader], p)
	}
	return led
}

// ends returns the end offset of each partition whose leader has returned one. Each leader gets one request of its own.
// kgo would dial a dead leader again and again, and hold back the responses of the others until ctx ends.
func (t Topic) ends(ctx context.Context, client *kgo.Client) map[int32]int64 {
	var (
		mu         sync.Mutex
		ends       = make(map[int32]int64, len(t.Sources))
		requesting sync.WaitGroup
	)
	for leader, partitions := range t.byLeader() {
		if leader < 0 {
			continue
		}
		requesting.Go(func() {
			got, _ := lookup.ListOffsets(ctx, client.Broker(int(leader)), lookup.Consumer, lookup.Rows(partitions, codec.LatestTimestamp))
			mu.Lock()
			defer mu.Unlock()
			for i, end := range got {
				if end.Known() {
					ends[partitions[i].Index] = end.Offset
				}
			}
		})
	}
	requesting.Wait()
	return ends
}
