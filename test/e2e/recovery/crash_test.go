// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
	"tiergate/test/kit/stand"
	"tiergate/upstream/lookup"
)

// TestACrashNeedsNoHold lets a leader crash with records of acks=1 that its follower lacks. No disk is lost, so a restore
// must leave everything to Kafka. One partition uploads nothing, and the other uploads the successor's records.
func TestACrashNeedsNoHold(t *testing.T) {
	stand.Tier(t, stand.Suite)
	for _, version := range versions() {
		t.Run(version, func(t *testing.T) {
			c := launch(t, version, 3, map[string]string{"broker.session.timeout.ms": "20000"})
			c.move(metadataPartition, survivor)
			op := newOperator(c, nil)
			c.crashWithATail("restored", func(node int32, lost map[partition]int64) {
				before := c.logFiles(node)
				op.printed(node, "--restore")
				res := op.prepare(node, "--restore")
				if res.HeldBack || res.Latched {
					t.Errorf("node %d is held back: %v", node, res.Rows)
					op.undo(node)
				}
				c.wantLogFiles(node, before)
				stated := map[partition]int64{}
				for _, row := range res.Dropped {
					stated[row.partition] += row.Records
				}
				if !maps.Equal(stated, lost) {
					t.Errorf("node %d says that a start drops %+v, want %v", node, res.Dropped, lost)
				}
			})
			c.crashWithATail("kafka-alone", func(int32, map[partition]int64) {})
		})
	}
}

// crashWithATail plays the crash with two new topics, and checks that both replicas end with the successor's records.
// beforeStart gets the number of records that each partition loses.
func (c *lossLab) crashWithATail(name string, beforeStart func(node int32, lost map[partition]int64)) {
	const crashed, successor, committedEnd, tail = 2, 3, 3, 4
	orders, unsent := partition{name + ".orders", 0}, partition{name + ".unsent", 0}
	configs := c.smallSegments()
	configs["remote.storage.enable"] = "true"
	c.createTopic(orders.Topic, configs, []int32{crashed, successor})
	c.createTopic(unsent.Topic, map[string]string{"remote.storage.enable": "true"}, []int32{crashed, successor})
	both := []partition{orders, unsent}
	c.appendRecords(originalLabel, 0, committedEnd, both)
	c.awaitCheckpoint(crashed, both, committedEnd)

	c.Must(cluster.Signal(syscall.SIGSTOP, c.Node(successor)))
	c.appendUncommitted(crashed, both, tail)
	c.Node(crashed).Kill()
	c.Must(cluster.Signal(syscall.SIGCONT, c.Node(successor)))
	c.awaitFenced(crashed)
	c.Await("the successor's logs", func(context.Context) error {
		if ends := c.listOffsets(c.view(), both, codec.LatestTimestamp); len(ends) < len(both) {
			return fmt.Errorf("the ends are %v", ends)
		}
		return nil
	})
	// The follower's last Fetch can have brought it the first record of a tail.
	lost := map[partition]int64{}
	for p, end := range c.listOffsets(c.view(), both, codec.LatestTimestamp) {
		if end >= committedEnd+tail {
			c.T.Fatalf("the successor has the whole tail of %s", p)
		}
		lost[p] = committedEnd + tail - end
		c.appendRecords(newerLabel, end, 9, []partition{p})
	}
	c.awaitOffsets([]partition{orders}, codec.LatestTieredTimestamp, 7)
	want := c.readAll(c.view(), both)

	beforeStart(crashed, lost)
	c.stop(successor)
	c.start(crashed)
	c.Await("the replicas of the crashed leader", func(ctx context.Context) error {
		rows := lookup.Rows([]lookup.Partition{lookup.Partition(orders), lookup.Partition(unsent)}, codec.LatestTimestamp)
		ends, err := lookup.ListOffsets(ctx, broker(c.client, crashed), lookup.AnyReplica, rows)
		if err == nil && (ends[0].Offset != committedEnd+tail || ends[1].Offset != committedEnd+tail) {
			return fmt.Errorf("the ends are %v", ends)
		}
		return err
	})
	beforeStart(successor, lost)
	c.start(successor)

	c.awaitFullISRs(both)
	for range 2 {
		c.Await("all committed records", func(context.Context) error {
			for p, got := range c.readAll(c.view(), both) {
				if got.err != nil || len(got.uncommitted) != 9 || !maps.Equal(got.uncommitted, want[p].uncommitted) {
					return fmt.Errorf("%s has %s, want %s: %w", p, got.records(), want[p].records(), got.err)
				}
			}
			return nil
		})
		c.passLeadership(both)
	}
}

// awaitCheckpoint waits until a node has written a high watermark to its disk.
func (c *lossLab) awaitCheckpoint(node int32, partitions []partition, highWatermark int64) {
	c.Await("the checkpoint of the high watermarks", func(context.Context) error {
		content, err := os.ReadFile(filepath.Join(c.Node(node).DataDir(), "replication-offset-checkpoint"))
		for _, p := range partitions {
			if err == nil && !strings.Contains(string(content), fmt.Sprintf("%s %d %d\n", p.Topic, p.Index, highWatermark)) {
				return fmt.Errorf("it has %q", content)
			}
		}
		return err
	})
}

// appendUncommitted writes records with acks=1, each in a batch of its own. It talks only to the leader.
func (c *lossLab) appendUncommitted(leader int32, partitions []partition, records int) {
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.Node(leader).Address()), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	c.Must(err)
	defer producer.Close()
	topicIDs := c.view().topicIDs
	batch := cluster.Batch(cluster.BatchHeader(time.Now()), kmsg.Record{Value: padded("uncommitted", recordBytes)})
	req := kmsg.NewPtrProduceRequest()
	for _, p := range partitions {
		req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{
			Topic: p.Topic, TopicID: topicIDs[p.Topic], Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p.Index, Records: batch}},
		})
	}
	for range records {
		resp, err := req.RequestWith(c.Ctx, producer.SeedBrokers()[0]) // The client sets its own acks.
		c.Must(err)
		for _, t := range resp.Topics {
			c.Must(kerr.ErrorForCode(t.Partitions[0].ErrorCode))
		}
	}
}
