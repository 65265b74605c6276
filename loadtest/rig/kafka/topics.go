// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
)

// Position is an offset and the leader epoch of the record there; -1 means none.
type Position struct {
	Offset int64
	Epoch  int32
}

// String is offset/epoch, as in docs/earliest-pending-upload.md.
func (p Position) String() string { return fmt.Sprintf("%d/%d", p.Offset, p.Epoch) }

// NoPosition is what a broker returns if there is no such offset.
var NoPosition = Position{Offset: -1, Epoch: -1}

// CreateTopic creates a topic with that many replicas, and waits until the leader of every
// partition responds.
func (c *Cluster) CreateTopic(ctx context.Context, name string, partitions int32, replicas int16, configs map[string]string) error {
	return c.CreateTopics(ctx, []string{name}, partitions, replicas, configs)
}

// CreateTopics is CreateTopic for several topics in one request.
func (c *Cluster) CreateTopics(ctx context.Context, names []string, partitions int32, replicas int16, configs map[string]string) error {
	return CreateTopics(ctx, c.client, names, partitions, replicas, configs)
}

// CreateTopics is Cluster.CreateTopics through any client.
func CreateTopics(ctx context.Context, client *kgo.Client, names []string, partitions int32, replicas int16, configs map[string]string) error {
	if err := RequestTopics(ctx, client, names, partitions, replicas, configs); err != nil {
		return err
	}
	return AwaitLeaders(ctx, client, names, partitions)
}

// RequestTopics creates topics like CreateTopics, and does not wait for their leaders.
func RequestTopics(ctx context.Context, client *kgo.Client, names []string, partitions int32, replicas int16, configs map[string]string) error {
	values := make(map[string]*string, len(configs))
	for key, value := range configs {
		values[key] = &value
	}
	created, err := newAdmin(client).CreateTopics(ctx, partitions, replicas, values, names...)
	if err != nil {
		return fmt.Errorf("create topics: %w", err)
	}
	for _, t := range created {
		if t.Err != nil {
			return fmt.Errorf("create topic %s: %w (%s)", t.Topic, t.Err, t.ErrMessage)
		}
	}
	return nil
}

// AwaitLeaders waits until the leader of every partition of the topics responds.
func AwaitLeaders(ctx context.Context, client *kgo.Client, names []string, partitions int32) error {
	return PollFor(ctx, WaitTimeout, fmt.Sprintf("leaders of %d topics", len(names)), func(ctx context.Context) error {
		_, err := ListOffsets(ctx, client, names, Partitions(partitions), codec.LatestTimestamp)
		return err
	})
}

// Partitions returns the indexes of a topic with n partitions.
func Partitions(n int32) []int32 {
	ids := make([]int32, n)
	for p := range ids {
		ids[p] = int32(p)
	}
	return ids
}

// ListOffsets requests one timestamp of the given partitions of every topic from the leaders.
// Any error of a partition is an error of the call.
func (c *Cluster) ListOffsets(ctx context.Context, topics []string, partitions []int32, timestamp int64) (map[string]map[int32]Position, error) {
	return ListOffsets(ctx, c.client, topics, partitions, timestamp)
}

// ListOffsetsRequest returns a consumer's request for one timestamp of the given partitions of every topic.
func ListOffsetsRequest(topics []string, partitions []int32, timestamp int64) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.TimeoutMillis = 10_000
	for _, topic := range topics {
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic = topic
		for _, partition := range partitions {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = partition, timestamp
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

// ListOffsets is Cluster.ListOffsets through any client.
func ListOffsets(ctx context.Context, client *kgo.Client, topics []string, partitions []int32, timestamp int64) (map[string]map[int32]Position, error) {
	resp, err := ListOffsetsRequest(topics, partitions, timestamp).RequestWith(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("ListOffsets %d: %w", timestamp, err)
	}
	of := make(map[string]map[int32]Position)
	for _, t := range resp.Topics {
		of[t.Topic] = make(map[int32]Position)
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("ListOffsets %d of %s-%d: %w", timestamp, t.Topic, p.Partition, err)
			}
			of[t.Topic][p.Partition] = Position{Offset: p.Offset, Epoch: p.LeaderEpoch}
		}
	}
	return of, nil
}

// MetadataRequest returns a request for the metadata of one topic.
func MetadataRequest(name string) *kmsg.MetadataRequest {
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = &name
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = append(req.Topics, topic)
	return req
}

// TopicMetadata requests the metadata of a topic from a broker. Unlike kadm, it never uses a cache.
func TopicMetadata(ctx context.Context, broker kmsg.Requestor, name string) (kmsg.MetadataResponseTopic, error) {
	resp, err := MetadataRequest(name).RequestWith(ctx, broker)
	if err == nil && len(resp.Topics) != 1 {
		err = fmt.Errorf("%d topics in the response", len(resp.Topics))
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		return kmsg.MetadataResponseTopic{}, fmt.Errorf("metadata of %s: %w", name, err)
	}
	return resp.Topics[0], nil
}

// Versions requests the versions of an API that a broker offers.
func Versions(ctx context.Context, broker kmsg.Requestor, key int16) (oldest, newest int16, err error) {
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, broker)
	if err != nil {
		return 0, 0, err
	}
	for _, k := range resp.ApiKeys {
		if k.ApiKey == key {
			return k.MinVersion, k.MaxVersion, nil
		}
	}
	return 0, 0, fmt.Errorf("the broker does not offer %s", kmsg.NameForKey(key))
}

// LeaderEpoch returns the current leader epoch of partition 0 of a topic, and the leader.
func (c *Cluster) LeaderEpoch(ctx context.Context, topic string) (epoch, leader int32, err error) {
	t, err := TopicMetadata(ctx, c.client, topic)
	if err != nil {
		return 0, 0, err
	}
	for _, p := range t.Partitions {
		if p.Partition == 0 && p.ErrorCode == 0 && p.Leader >= 0 {
			return p.LeaderEpoch, p.Leader, nil
		}
	}
	return 0, 0, fmt.Errorf("%s-0 has no leader", topic)
}

// AlterTopicConfigs sets configs of a topic and leaves the others alone.
func (c *Cluster) AlterTopicConfigs(ctx context.Context, topic string, configs map[string]string) error {
	var changes []kadm.AlterConfig
	for key, value := range configs {
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: &value})
	}
	altered, err := c.admin.AlterTopicConfigs(ctx, changes, topic)
	response, missing := altered.On(topic, nil)
	if err := cmp.Or(err, missing, response.Err); err != nil {
		return fmt.Errorf("configs of %s: %w %s", topic, err, response.ErrMessage)
	}
	return nil
}

// DeleteRecords deletes the records of partition 0 before an offset.
func (c *Cluster) DeleteRecords(ctx context.Context, topic string, before int64) error {
	until := make(kadm.Offsets)
	until.AddOffset(topic, 0, before, -1)
	deleted, err := DeleteRecords(ctx, c.admin, until)
	p, missing := deleted.On(topic, 0, nil)
	if err := cmp.Or(err, missing); err != nil {
		return fmt.Errorf("delete records of %s before %d: %w", topic, before, err)
	}
	if p.LowWatermark != before {
		return fmt.Errorf("delete records of %s before %d: the log now starts at %d", topic, before, p.LowWatermark)
	}
	return nil
}

// Lookups are the four offsets that -6 is computed from.
type Lookups struct{ Start, Local, Tiered, Last Position }

// String names the timestamps, as docs/earliest-pending-upload.md does.
func (k Lookups) String() string {
	return fmt.Sprintf("-2: %v, -4: %v, -5: %v, -1: %v", k.Start, k.Local, k.Tiered, k.Last)
}

// LookUp looks the offsets of a topic's partitions up at their leaders, in the order in which -6 is
// computed.
func LookUp(ctx context.Context, client *kgo.Client, topic string, partitions int) ([]Lookups, error) {
	all := make([]Lookups, partitions)
	for _, timestamp := range []int64{codec.EarliestLocalTimestamp, codec.EarliestTimestamp, codec.LatestTieredTimestamp, codec.LatestTimestamp} {
		found, err := ListOffsets(ctx, client, []string{topic}, Partitions(int32(partitions)), timestamp)
		if err != nil {
			return nil, err
		}
		if n := len(found[topic]); n != partitions {
			return nil, fmt.Errorf("ListOffsets %d of %s: %d of %d partitions in the responses", timestamp, topic, n, partitions)
		}
		for p, at := range found[topic] {
			k := &all[p]
			*map[int64]*Position{
				codec.EarliestLocalTimestamp: &k.Local, codec.EarliestTimestamp: &k.Start, codec.LatestTieredTimestamp: &k.Tiered, codec.LatestTimestamp: &k.Last,
			}[timestamp] = at
		}
	}
	return all, nil
}
