// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// partition is what a test has written to a partition. One goroutine uses it at a time.
type partition struct {
	topic      string
	index      int32
	leader     int32
	start, end int64
	records    []written
}

// record is a record as a consumer receives it. The key is unique in its partition.
type record struct {
	offset int64
	key    string
	size   int
}

type written struct {
	record
	transaction *transaction // nil outside of one
}

func (p *partition) String() string { return fmt.Sprintf("%s-%d", p.topic, p.index) }

// isolation is the isolation level of a Fetch request.
type isolation int8

const (
	readUncommitted isolation = 0
	readCommitted   isolation = 1
)

func (i isolation) String() string { return [...]string{"read_uncommitted", "read_committed"}[i] }

// want returns the records that a consumer must receive.
func (p *partition) want(level isolation) []record {
	var records []record
	for _, w := range p.records {
		if w.offset >= p.start && (level == readUncommitted || w.transaction == nil || !w.transaction.aborted) {
			records = append(records, w.record)
		}
	}
	return records
}

// segmentBytes is the topic config for the size of segments. Unlike segment.bytes, it accepts less than 1 MiB.
const segmentBytes = "internal.segment.bytes"

// createTopic creates a tiered topic that keeps everything locally. The first replica is the
// leader. The topic is deleted when the test ends.
func (c *proxiedLab) createTopic(name string, partitions int32, segment int, replicas ...int32) []*partition {
	c.T.Helper()
	size := c.SegmentKey()
	if segment >= 1<<20 {
		size = "segment.bytes"
	}
	configs := stand.TieredConfigs(stand.SegmentConfigs(size, segment))
	topic := cluster.Topic{Name: name, Replicas: slices.Repeat([][]int32{replicas}, int(partitions)), Configs: configs}
	c.Must(cluster.Create(c.Ctx, c.client, topic))
	c.Must(kafka.AwaitLeaders(c.Ctx, c.client, []string{name}, partitions))

	var all []*partition
	for i := range partitions {
		all = append(all, &partition{topic: name, index: i, leader: replicas[0]})
	}
	c.T.Cleanup(func() {
		if !c.T.Failed() && !c.keepsTopics {
			_, err := c.Admin().DeleteTopic(c.Ctx, name)
			c.Must(err)
		}
	})
	return all
}

// deleteBefore deletes the first records of partition 0. It retries, because the client may look for the leader at a broker
// that has not heard of a new topic yet.
func (c *proxiedLab) deleteBefore(topic string, offset int64) {
	c.T.Helper()
	c.Await("the deletion of records", func(ctx context.Context) error { return c.DeleteRecords(ctx, topic, offset) })
}

// A segment of smallSegment bytes holds three batches of smallBatch records of smallRecord bytes.
const smallSegment, smallBatch, smallRecord = 4096, 10, 100

// partlyLocal returns a partition with one replica whose 40 records are remote only.
func (c *proxiedLab) partlyLocal(topic string, leader int32) *partition {
	c.T.Helper()
	all := c.createTopic(topic, 1, smallSegment, leader)
	c.fill(all[0], 4, smallBatch, smallRecord)
	c.deleteLocally(all, leader)
	return all[0]
}

// each calls f for many partitions at the same time.
func each[T any](c *proxiedLab, all []T, f func(T) error) {
	c.T.Helper()
	var group errgroup.Group
	group.SetLimit(32)
	for _, one := range all {
		group.Go(func() error { return f(one) })
	}
	c.Must(group.Wait())
}

// configure sets a topic config and waits until every running broker has applied it.
func (c *proxiedLab) configure(topic, key, value string) {
	c.T.Helper()
	// A broker describes a change before its logs have it, but it applies changes in order. So a
	// second change without an effect shows that the first one is applied.
	for _, change := range [][2]string{{key, value}, {"delete.retention.ms", strconv.FormatInt(serial.Add(1), 10)}} {
		c.Must(c.AlterTopicConfigs(c.Ctx, topic, map[string]string{change[0]: change[1]}))
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: change[:1]}}
		for _, n := range c.Brokers() {
			id := n.NodeID()
			if !n.Running() {
				continue
			}
			c.Await(change[0]+" of "+topic, func(ctx context.Context) error {
				resp, err := req.RequestWith(ctx, c.client.Broker(int(id)))
				if err != nil {
					return err
				}
				if got := resp.Resources[0].Configs; len(got) != 1 || got[0].Value == nil || *got[0].Value != change[1] {
					return fmt.Errorf("broker %d does not have the value %s", id, change[1])
				}
				return nil
			})
		}
	}
}

// offset requests an offset from a broker's own listener. Followers respond too, because of the
// replica id for debugging.
func (c *proxiedLab) offset(ctx context.Context, id int32, p *partition, timestamp int64) (int64, error) {
	req := kafka.ListOffsetsRequest([]string{p.topic}, []int32{p.index}, timestamp)
	if id != p.leader {
		req.ReplicaID = -2
	}
	got, err := cluster.Offset(ctx, c.client.Broker(int(id)), req)
	return got.Offset, err
}

// reaches waits until a broker's offset for a timestamp is at least want.
func (c *proxiedLab) reaches(id int32, p *partition, timestamp, want int64) error {
	return c.Poll(fmt.Sprintf("offset %d of %v on broker %d to reach %d", timestamp, p, id, want), func(ctx context.Context) error {
		got, err := c.offset(ctx, id, p, timestamp)
		if err == nil && got < want {
			err = fmt.Errorf("it is %d", got)
		}
		return err
	})
}

// deleteLocally has the replicas delete all local records once they are uploaded, and keep all later
// ones. So the earliest local offset is the present end of each partition. No transaction may be open.
func (c *proxiedLab) deleteLocally(all []*partition, replicas ...int32) {
	c.T.Helper()
	c.configure(all[0].topic, "local.retention.ms", "1")
	for _, id := range replicas {
		each(c, all, func(p *partition) error { return c.reaches(id, p, codec.EarliestLocalTimestamp, p.end) })
	}
	c.configure(all[0].topic, "local.retention.ms", cluster.LongLocalRetention)
}

// awaitUploads waits until all segments but the active one are uploaded, and returns the active
// segment's base offset.
func (c *proxiedLab) awaitUploads(p *partition) int64 {
	c.T.Helper()
	active := slices.Max(c.segments(p.leader, p))
	c.Must(c.reaches(p.leader, p, codec.LatestTieredTimestamp, active-1))
	return active
}

// settle waits until a new leader has looked at the remote log. It sets its log start from that before it knows -5.
func (c *proxiedLab) settle(p *partition) (logStart int64) {
	c.T.Helper()
	c.fill(p, 4, smallBatch, smallRecord)
	c.awaitUploads(p)
	c.Await("the log start", func(ctx context.Context) (err error) {
		logStart, err = c.offset(ctx, p.leader, p, codec.EarliestTimestamp)
		return err
	})
	return logStart
}

// state checks a topic's partitions as a broker sees them.
func (c *proxiedLab) state(ctx context.Context, id int32, all []*partition, check func(*partition, kmsg.MetadataResponseTopicPartition) bool) error {
	topic, err := kafka.TopicMetadata(ctx, c.client.Broker(int(id)), all[0].topic)
	if err != nil {
		return err
	}
	byIndex := map[int32]kmsg.MetadataResponseTopicPartition{}
	for _, got := range topic.Partitions {
		byIndex[got.Partition] = got
	}
	for _, p := range all {
		if got := byIndex[p.index]; !check(p, got) {
			return fmt.Errorf("%v has leader %d, replicas %v and ISR %v", p, got.Leader, got.Replicas, got.ISR)
		}
	}
	return nil
}

// hasISR returns nil if these replicas, in ascending order, are the ISR of all partitions.
func (c *proxiedLab) hasISR(ctx context.Context, all []*partition, isr ...int32) error {
	return c.state(ctx, all[0].leader, all, func(_ *partition, got kmsg.MetadataResponseTopicPartition) bool {
		return slices.Equal(slices.Sorted(slices.Values(got.ISR)), isr)
	})
}

func (c *proxiedLab) awaitISR(all []*partition, isr ...int32) {
	c.T.Helper()
	c.Await(fmt.Sprint("the ISR ", isr), func(ctx context.Context) error { return c.hasISR(ctx, all, isr...) })
}

// reassign starts to move partitions to these replicas.
func (c *proxiedLab) reassign(all []*partition, replicas ...int32) {
	c.T.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	for _, p := range all {
		req.Assign(p.topic, p.index, replicas)
	}
	c.Must(cluster.Reassign(c.Ctx, c.Admin(), req))
}

// addFollower reassigns a partition with one replica to both brokers, and waits until both are in sync.
func (c *proxiedLab) addFollower(p *partition) {
	c.T.Helper()
	c.reassign([]*partition{p}, p.leader, other(p.leader))
	c.awaitISR([]*partition{p}, 1, 2)
}

// removeFollower leaves the leader as the only replica.
func (c *proxiedLab) removeFollower(p *partition) {
	c.T.Helper()
	c.reassign([]*partition{p}, p.leader)
	c.awaitISR([]*partition{p}, p.leader)
}

func other(id int32) int32 { return 3 - id }

// elect makes a broker the leader of partitions that have both brokers in their ISR.
func (c *proxiedLab) elect(all []*partition, leader int32) {
	c.T.Helper()
	c.reassign(all, leader, other(leader))
	c.awaitElection(all, leader, kadm.ElectPreferredReplica)
}

func (c *proxiedLab) awaitElection(all []*partition, leader int32, how kadm.ElectLeadersHow) {
	c.T.Helper()
	var set kadm.TopicsSet
	for _, p := range all {
		set.Add(p.topic, p.index)
		p.leader = leader
	}
	c.Await(fmt.Sprint("leader ", leader), func(ctx context.Context) error {
		if _, err := c.Admin().ElectLeaders(ctx, how, set); err != nil {
			return err
		}
		return c.state(ctx, leader, all, func(_ *partition, got kmsg.MetadataResponseTopicPartition) bool { return got.Leader == leader })
	})
	each(c, all, func(p *partition) error { return c.reaches(leader, p, codec.LatestTimestamp, 0) })
}

// read returns all records that the leader delivers to a consumer. No transaction may be open.
func (c *proxiedLab) read(p *partition, level isolation) ([]record, error) {
	var records []record
	next := p.start
	err := c.Poll(fmt.Sprintf("the records of %v", p), func(ctx context.Context) error {
		conn, err := kafka.Dial(ctx, c.Node(p.leader).Address(), "reader")
		if err != nil {
			return err
		}
		defer conn.Close()
		for {
			req := cluster.FetchRequest(p.topic, p.index, next, 1<<20)
			req.Version, req.IsolationLevel = 12, int8(level)
			got, err := cluster.Fetch(ctx, conn, req)
			if err != nil {
				return err
			}
			options := kgo.ProcessFetchPartitionOpts{Offset: next, IsolationLevel: kgo.ReadUncommitted()}
			if level == readCommitted {
				options.IsolationLevel = kgo.ReadCommitted()
			}
			fetched, after := kgo.ProcessFetchPartition(options, got, kgo.DefaultDecompressor(), nil)
			if fetched.Err != nil {
				return fetched.Err
			}
			for _, r := range fetched.Records {
				records = append(records, record{offset: r.Offset, key: string(r.Key), size: len(r.Value)})
			}
			if after >= max(p.end, got.HighWatermark) {
				return nil
			}
			if after == next {
				return fmt.Errorf("no record at %d: last stable offset %d, high watermark %d", next, got.LastStableOffset, got.HighWatermark)
			}
			next = after
		}
	})
	return records, err
}

// wantRecords checks that the leaders deliver exactly what was written, at both isolation levels.
func (c *proxiedLab) wantRecords(all ...*partition) {
	c.T.Helper()
	each(c, all, func(p *partition) error {
		return errors.Join(c.delivers(p, readUncommitted), c.delivers(p, readCommitted))
	})
}

// delivers is wantRecords for one partition and level. The error is that the records cannot be read.
func (c *proxiedLab) delivers(p *partition, level isolation) error {
	got, err := c.read(p, level)
	if want := p.want(level); err == nil && !slices.Equal(got, want) {
		c.T.Errorf("%v, %v: broker %d delivers %d records, want %d; unexpected %v, missing %v",
			p, level, p.leader, len(got), len(want), without(got, want), without(want, got))
	}
	return err
}

// without returns the records of a that are not in b.
func without(a, b []record) []record {
	return slices.DeleteFunc(slices.Clone(a), func(r record) bool { return slices.Contains(b, r) })
}
