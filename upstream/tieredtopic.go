// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
)

var errNoMetadataTopic = errors.New("there is no topic " + codec.RemoteLogMetadata)

// metadataTopic is the topic __remote_log_metadata as a broker describes it.
type metadataTopic struct {
	id         [16]byte
	partitions int
	// byLeader has the partitions of each leader. Those without a leader are under -1.
	byLeader map[int32][]lookup.Partition
}

func newMetadataTopic(described kmsg.MetadataResponseTopic) metadataTopic {
	m := metadataTopic{id: described.TopicID, partitions: len(described.Partitions), byLeader: map[int32][]lookup.Partition{}}
	for _, p := range described.Partitions {
		if p.Partition >= 0 && int(p.Partition) < m.partitions { // The reader uses the number as an index.
			m.byLeader[p.Leader] = append(m.byLeader[p.Leader], lookup.Partition{Topic: codec.RemoteLogMetadata, Index: p.Partition})
		}
	}
	return m
}

// describeMetadataTopic sends its request to any broker. It needs DESCRIBE on the topic, which READ implies.
func (c *Cluster) describeMetadataTopic(ctx context.Context, client *kgo.Client) (metadataTopic, error) {
	resp, err := lookup.MetadataRequest([]string{codec.RemoteLogMetadata}).RequestWith(ctx, client)
	if err != nil {
		return metadataTopic{}, fmt.Errorf("topic %s: %w", codec.RemoteLogMetadata, err)
	}
	// Another cluster's topic knows none of our partitions, so they would all seem to have no upload.
	if !c.client.isOurs(resp) {
		c.avoidServers(*resp.ClusterID)
		return metadataTopic{}, errForeign
	}
	for _, t := range resp.Topics {
		if t.Topic == nil || *t.Topic != codec.RemoteLogMetadata {
			continue
		}
		if t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
			return metadataTopic{}, errNoMetadataTopic
		}
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return metadataTopic{}, fmt.Errorf("topic %s: %w", codec.RemoteLogMetadata, err)
		}
		if described := newMetadataTopic(t); len(described.byLeader) > 0 {
			return described, nil
		}
	}
	return metadataTopic{}, fmt.Errorf("topic %s: the Metadata response describes no partition of it", codec.RemoteLogMetadata)
}

// anyLeader returns the leader of some partition, or -1 if no partition has one.
func (m metadataTopic) anyLeader() int32 { return slices.Max(slices.Collect(maps.Keys(m.byLeader))) }

// starts returns the first offset of each partition, by partition. The result lacks the partitions whose leader
// returned no offset.
func (m metadataTopic) starts(ctx context.Context, client *kgo.Client) (map[int32]int64, error) {
	return metadataOffsets(ctx, client, slices.Concat(slices.Collect(maps.Values(m.byLeader))...), codec.EarliestTimestamp)
}

// ends is like starts, but leaves out the partitions of a leader that fails. Each leader gets one request of its own.
// kgo would dial a dead leader again and again, and hold back the responses of the others until ctx ends.
func (m metadataTopic) ends(ctx context.Context, client *kgo.Client) map[int32]int64 {
	var (
		mu         sync.Mutex
		ends       = make(map[int32]int64, m.partitions)
		requesting sync.WaitGroup
	)
	for leader, partitions := range m.byLeader {
		if leader < 0 {
			continue
		}
		requesting.Go(func() {
			got, _ := metadataOffsets(ctx, client.Broker(int(leader)), partitions, codec.LatestTimestamp)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(ends, got)
		})
	}
	requesting.Wait()
	return ends
}

func metadataOffsets(ctx context.Context, from kmsg.Requestor, partitions []lookup.Partition, timestamp int64) (map[int32]int64, error) {
	got, err := lookup.ListOffsets(ctx, from, lookup.Consumer, lookup.Rows(partitions, timestamp))
	if err != nil {
		return nil, fmt.Errorf("offsets of %s: %w", codec.RemoteLogMetadata, err)
	}
	offsets := make(map[int32]int64, len(got))
	for i, offset := range got {
		if offset.Known() {
			offsets[partitions[i].Index] = offset.Offset
		}
	}
	return offsets, nil
}
