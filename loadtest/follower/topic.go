// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
)

// segmentMillis is segment.ms: a record that is younger than the first one of the active
// segment by more begins a new segment. Topics here roll by their records' timestamps,
// never by size or waiting, so that every segment ends where it should.
const segmentMillis = 10 * 60 * 1000

// topic is the topic of a case. All its partitions have the same offsets.
type topic struct {
	Case

	name    string
	cluster *cluster.Cluster
	client  *kgo.Client
	leader  int32
	now     time.Time // timestamp of the next batch
	// The log start offset, the end of the last full segment, and the log end offset.
	start, rolled, end int64
	// What a follower that is not wiped had when it stopped, and where that ended.
	kept    cluster.LocalLog
	keptEnd int64
	row     Row
}

func newTopic(brokers *cluster.Cluster, client *kgo.Client, name string, c Case) *topic {
	return &topic{Case: c, name: name, cluster: brokers, client: client, leader: leaderNode, now: time.Now().Add(-24 * time.Hour)}
}

func create(ctx context.Context, t *topic) error {
	configs := map[string]string{"segment.ms": strconv.Itoa(segmentMillis), "retention.ms": "-1", "min.insync.replicas": "1"}
	maps.Copy(configs, t.configs)
	replicas := []int32{leaderNode, wipedNode}
	if t.changesLeader {
		replicas = append(replicas, spareNode)
	}
	if err := t.cluster.CreateAssigned(ctx, t.name, t.shape.partitions, replicas, configs); err != nil {
		return err
	}
	return t.cluster.AwaitISR(ctx, wipedNode, t.name)
}

// append produces batches to every partition.
func (t *topic) append(ctx context.Context, batches int) error {
	for range batches {
		var pending []kmsg.ProduceRequestTopicPartition
		for p := range t.shape.partitions {
			pending = append(pending, kmsg.ProduceRequestTopicPartition{Partition: p, Records: t.nextBatch()})
		}
		err := cluster.Poll(ctx, fmt.Sprintf("records of %s at %d", t.name, t.end), func(ctx context.Context) (err error) {
			pending, err = t.produce(ctx, pending)
			return err
		})
		if err != nil {
			return err
		}
		t.end += t.shape.batchRecords
	}
	return nil
}

// nextBatch returns a batch of random values as a producer sends it. The leader fills in offset and epoch, which the CRC
// does not cover.
func (t *topic) nextBatch() []byte {
	records := make([]kmsg.Record, t.shape.batchRecords)
	for i := range records {
		records[i].Value = make([]byte, t.shape.valueSize)
		_, _ = rand.Read(records[i].Value) // never fails
	}
	return cluster.Batch(cluster.BatchHeader(t.now), records...)
}

// produce sends batches, and returns those that failed: a leader may not know yet that it leads.
func (t *topic) produce(ctx context.Context, batches []kmsg.ProduceRequestTopicPartition) ([]kmsg.ProduceRequestTopicPartition, error) {
	metadata, err := kafka.TopicMetadata(ctx, t.client, t.name)
	if err != nil {
		return batches, err
	}
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(kafka.WaitTimeout.Milliseconds()) // a batch that is sent again is there twice
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: t.name, TopicID: metadata.TopicID, Partitions: batches}}
	resp, err := req.RequestWith(ctx, t.client.Broker(int(t.leader)))
	if err != nil {
		return batches, err
	}
	for _, got := range resp.Topics[0].Partitions {
		switch {
		case got.ErrorCode != 0:
			err = kerr.ErrorForCode(got.ErrorCode)
		case got.BaseOffset != t.end:
			err = fmt.Errorf("got offset %d, want %d", got.BaseOffset, t.end)
		default:
			batches = slices.DeleteFunc(batches, func(b kmsg.ProduceRequestTopicPartition) bool { return b.Partition == got.Partition })
		}
	}
	return batches, err
}

// segments appends full segments.
func segments(n int) step {
	one := func(ctx context.Context, t *topic) error { return t.append(ctx, t.shape.segmentBatches) }
	return steps(slices.Repeat([]step{one, roll}, n)...)
}

// active appends an active segment.
func active(ctx context.Context, t *topic) error { return t.append(ctx, t.shape.activeBatches) }

// roll has the next batch begin a new segment.
func roll(_ context.Context, t *topic) error {
	t.now = t.now.Add((segmentMillis + 60_000) * time.Millisecond)
	t.rolled = t.end
	return nil
}

// deleteBefore moves the log start offset of partition 0.
func deleteBefore(offset int64) step {
	return func(ctx context.Context, t *topic) error {
		t.start = offset
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.TimeoutMillis = 5000
		req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: t.name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}}}}
		// The leader waits for the followers, and on a busy machine that can time out. A repetition is harmless.
		return cluster.Poll(ctx, fmt.Sprintf("log start %d of %s", offset, t.name), func(ctx context.Context) error {
			resp, err := req.RequestWith(ctx, t.client.Broker(int(t.leader)))
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		})
	}
}

// elect makes a node the leader.
func elect(node int32) step {
	return func(ctx context.Context, t *topic) error {
		t.leader = node
		return t.cluster.Elect(ctx, node, t.name)
	}
}

func alter(configs map[string]string) step {
	return func(ctx context.Context, t *topic) error { return t.cluster.AlterTopicConfigs(ctx, t.name, configs) }
}

// uploaded waits until all full segments are uploaded and the local log starts at an offset.
func uploaded(local int64) step {
	return func(ctx context.Context, t *topic) error {
		want := [...]int64{t.start, local, t.rolled - 1, t.end}
		return cluster.Poll(ctx, fmt.Sprintf("%s: offsets %v at -2, -4, -5 and -1", t.name, want), func(ctx context.Context) error {
			all, err := kafka.LookUp(ctx, t.client, t.name, int(t.shape.partitions))
			for p, got := range all {
				if [...]int64{got.Start.Offset, got.Local.Offset, got.Tiered.Offset, got.Last.Offset} != want {
					return fmt.Errorf("partition %d has %v", p, got)
				}
			}
			return err
		})
	}
}

// batchEpochAt is the position of the leader epoch in a record batch. Source: DefaultRecordBatch.
const batchEpochAt = 12

// extraBatch appends a batch to the files of the stopped follower, as an unclean leader election
// leaves one. The log so far must have only epoch 0.
func extraBatch(epoch int32) step {
	return func(_ context.Context, t *topic) error {
		folder := filepath.Join(t.cluster.Node(wipedNode).DataDir(), t.name+"-0")
		segment, err := os.OpenFile(filepath.Join(folder, fmt.Sprintf("%020d.log", t.rolled)), os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			return err
		}
		extra := t.nextBatch()
		binary.BigEndian.PutUint64(extra, uint64(t.end))
		binary.BigEndian.PutUint32(extra[batchEpochAt:], uint32(epoch))
		_, err = segment.Write(extra)
		if err = errors.Join(err, segment.Close()); err != nil || epoch == 0 {
			return err
		}
		// The version, the number of epochs, and each with its first offset.
		return os.WriteFile(filepath.Join(folder, "leader-epoch-checkpoint"), fmt.Appendf(nil, "0\n2\n0 0\n%d %d\n", epoch, t.end), 0o644)
	}
}
