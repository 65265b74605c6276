// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
)

// Isolation is a consumer's isolation.level.
type Isolation string

// The isolation levels.
const (
	ReadUncommitted Isolation = "read_uncommitted"
	ReadCommitted   Isolation = "read_committed"
)

// Record is a record that a consumer received. It has a checksum in place of key and value, so that
// large logs fit in memory.
type Record struct {
	Offset int64
	Epoch  int32
	CRC    uint32
}

// Delivered is what the leader of a partition delivers at each isolation level.
type Delivered struct{ Uncommitted, Committed []Record }

// ReadBoth is Read at both isolation levels.
func (c *Cluster) ReadBoth(ctx context.Context, topic string, partition int32) (d Delivered, err error) {
	if d.Uncommitted, err = c.Read(ctx, topic, partition, ReadUncommitted); err == nil {
		d.Committed, err = c.Read(ctx, topic, partition, ReadCommitted)
	}
	return d, err
}

// Read returns what the leader delivers from the log start to the high watermark or, with
// ReadCommitted, to the last stable offset. It sends its own Fetch requests, because a consumer
// does not report that it has passed an aborted end of the log.
func (c *Cluster) Read(ctx context.Context, topic string, partition int32, level Isolation) ([]Record, error) {
	r := reader{cluster: c, topic: topic, partition: partition, level: level, next: -1}
	// A new leader responds with errors until it has read the metadata of the remote segments.
	err := Poll(ctx, fmt.Sprintf("the records of %s-%d", topic, partition), r.resume)
	return r.records, err
}

// ElectAndCompare makes a node the leader of a topic, and returns what it delivers of each partition at each of the levels.
// It is an error if the leaders before it delivered other records.
func (c *Cluster) ElectAndCompare(ctx context.Context, node int32, topic string, partitions int32, levels ...Isolation) (map[Isolation][][]Record, error) {
	before, err := c.readAll(ctx, topic, partitions, levels)
	if err != nil {
		return nil, fmt.Errorf("old leader: %w", err)
	}
	if err := c.Elect(ctx, node, topic); err != nil {
		return nil, err
	}
	after, err := c.readAll(ctx, topic, partitions, levels)
	if err != nil {
		return nil, fmt.Errorf("new leader: %w", err)
	}
	for _, level := range levels {
		for p, got := range after[level] {
			if want := before[level][p]; !slices.Equal(got, want) {
				return nil, fmt.Errorf("%s-%d: node %d delivers %d records with %s, which differ from the %d of the leader before it",
					topic, p, node, len(got), level, len(want))
			}
		}
	}
	return after, nil
}

// readsAtOnce bounds the memory that the responses take in the broker.
const readsAtOnce = 4

func (c *Cluster) readAll(ctx context.Context, topic string, partitions int32, levels []Isolation) (map[Isolation][][]Record, error) {
	all := map[Isolation][][]Record{}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(readsAtOnce)
	for _, level := range levels {
		records := make([][]Record, partitions)
		all[level] = records
		for p := range partitions {
			group.Go(func() (err error) {
				records[p], err = c.Read(ctx, topic, p, level)
				return err
			})
		}
	}
	return all, group.Wait()
}

// reader reads one partition.
type reader struct {
	cluster   *Cluster
	topic     string
	partition int32
	level     Isolation
	next      int64 // -1: the log start
	records   []Record
}

// resume finds the leader and reads from it until the end or an error.
func (r *reader) resume(ctx context.Context) error {
	client := r.cluster.client
	metadata, err := kafka.TopicMetadata(ctx, client, r.topic)
	if err != nil {
		return err
	}
	leader := -1
	for _, p := range metadata.Partitions {
		if p.Partition == r.partition {
			leader = int(p.Leader)
		}
	}
	if r.next < 0 {
		start, err := kafka.ListOffsets(ctx, client, []string{r.topic}, []int32{r.partition}, codec.EarliestTimestamp)
		if err != nil {
			return err
		}
		r.next = start[r.topic][r.partition].Offset
	}
	for {
		from := r.next
		end, err := r.fetch(ctx, client.Broker(leader), metadata.TopicID)
		if err != nil || r.next >= end {
			return err
		}
		if r.next == from {
			return fmt.Errorf("no records at offset %d of %d", from, end)
		}
	}
}

// fetch sends one Fetch, and returns the offset up to which the leader delivers.
func (r *reader) fetch(ctx context.Context, leader kmsg.Requestor, topicID [16]byte) (end int64, err error) {
	req := FetchRequest(r.topic, r.partition, r.next, 4<<20)
	req.MaxWaitMillis = 5000 // for remote storage; with MinBytes 0 a local read does not wait
	req.Topics[0].TopicID = topicID
	options := kgo.ProcessFetchPartitionOpts{Offset: r.next, Topic: r.topic, Partition: r.partition}
	if r.level == ReadCommitted {
		req.IsolationLevel, options.IsolationLevel = 1, kgo.ReadCommitted()
	}
	got, err := Fetch(ctx, leader, req)
	if err != nil {
		return 0, fmt.Errorf("fetch at offset %d: %w", r.next, err)
	}
	fetched, next := kgo.ProcessFetchPartition(options, got, kgo.DefaultDecompressor(), nil)
	for _, record := range fetched.Records {
		crc := crc32.Update(crc32.ChecksumIEEE(record.Key), crc32.IEEETable, record.Value)
		r.records = append(r.records, Record{Offset: record.Offset, Epoch: record.LeaderEpoch, CRC: crc})
	}
	r.next = next
	if r.level == ReadCommitted {
		return got.LastStableOffset, fetched.Err
	}
	return got.HighWatermark, fetched.Err
}

// FetchRequest returns a consumer's request for one partition. From version 13 on, the caller must add the topic's id.
func FetchRequest(topic string, partition int32, offset int64, maxBytes int32) *kmsg.FetchRequest {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = partition
	p.FetchOffset = offset
	p.PartitionMaxBytes = maxBytes
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

// Fetch sends a request for one partition. If that partition has an error code, Fetch returns both.
func Fetch(ctx context.Context, to kmsg.Requestor, req *kmsg.FetchRequest) (*kmsg.FetchResponseTopicPartition, error) {
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, fmt.Errorf("no partition in the Fetch response (error code %d)", resp.ErrorCode)
	}
	got := &resp.Topics[0].Partitions[0]
	return got, kerr.ErrorForCode(got.ErrorCode)
}
