// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/signal"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/cluster"
)

const (
	// batchBytes is small beside a segment, so that segments are nearly full.
	batchBytes = 64 << 10
	// earliestPendingUpload is the ListOffsets timestamp of KIP-1023.
	earliestPendingUpload = -6
)

// topic is a topic in which the value of a record follows from its partition and offset.
type topic struct {
	client *kgo.Client
	name   string
}

// value returns the 1 KiB that belong at an offset.
func value(partition int32, offset int64) []byte {
	return bytes.Repeat(fmt.Appendf(nil, "%03d %011d\n", partition, offset), 64)
}

func (t topic) record(partition int32, offset int64) *kgo.Record {
	return &kgo.Record{Topic: t.name, Partition: partition, Value: value(partition, offset)}
}

// create makes the topic. Its leaders keep all records locally, so Kafka alone would copy all of them to a new replica.
func (t topic) create(ctx context.Context, partitions int32, replicas []int32) error {
	wanted := cluster.Topic{
		Name:     t.name,
		Replicas: slices.Repeat([][]int32{replicas}, int(partitions)),
		Configs: map[string]string{
			"remote.storage.enable": "true", "segment.bytes": "1048576", "retention.ms": "-1", "local.retention.ms": cluster.LongLocalRetention,
		},
	}
	if err := cluster.Create(ctx, t.client, wanted); !errors.Is(err, kerr.TopicAlreadyExists) {
		return err
	}
	return nil // an earlier attempt has timed out, and succeeded
}

func (t topic) partitions(ctx context.Context) (kadm.PartitionDetails, error) {
	topics, err := kadm.NewClient(t.client).ListTopicsWithInternal(ctx, t.name)
	if err != nil {
		return nil, err
	}
	return topics[t.name].Partitions, topics.Error()
}

func (t topic) fill(ctx context.Context, count int64) error {
	partitions, err := t.partitions(ctx)
	if err != nil {
		return err
	}
	var records []*kgo.Record
	for partition := range partitions {
		for offset := range count {
			records = append(records, t.record(partition, offset))
		}
	}
	return t.client.ProduceSync(ctx, records...).FirstErr()
}

func (t topic) describe(ctx context.Context) error {
	partitions, err := t.partitions(ctx)
	if err != nil {
		return err
	}
	var rows []map[string]any
	for _, p := range partitions.Sorted() {
		rows = append(rows, map[string]any{"leader": p.Leader, "replicas": p.Replicas, "isr": p.ISR})
	}
	return printJSON(rows)
}

// elect requests a preferred election. describe shows whether it has worked.
func (t topic) elect(ctx context.Context) error {
	partitions, err := t.partitions(ctx)
	if err != nil {
		return err
	}
	var set kadm.TopicsSet
	set.Add(t.name, partitions.Numbers()...)
	_, err = kadm.NewClient(t.client).ElectLeaders(ctx, kadm.ElectPreferredReplica, set)
	return err
}

// read fails unless the leaders deliver the right value for every offset from 0 to the end.
func (t topic) read(ctx context.Context) error {
	ends, err := kadm.NewClient(t.client).ListEndOffsets(ctx, t.name)
	if err := errors.Join(err, ends.Error()); err != nil {
		return err
	}
	var missing int64
	starts := map[int32]kgo.Offset{}
	for partition, end := range ends[t.name] {
		starts[partition] = kgo.NewOffset().AtStart()
		missing += end.Offset
	}
	t.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{t.name: starts})
	counts := make([]int64, len(starts))
	for missing > 0 {
		fetches := t.client.PollFetches(ctx)
		if ctx.Err() != nil {
			return fmt.Errorf("%d records are missing after %v: %w", missing, counts, ctx.Err())
		}
		for r := range fetches.RecordsAll() {
			if want := counts[r.Partition]; r.Offset != want || !bytes.Equal(r.Value, value(r.Partition, want)) {
				return fmt.Errorf("partition %d: got offset %d with %.16q, want offset %d", r.Partition, r.Offset, r.Value, want)
			}
			counts[r.Partition]++
			missing--
		}
	}
	return printJSON(counts)
}

// traffic prints a line each second, with the number of acknowledged records and with -6 if the request has succeeded.
// The producer is idempotent and retries for ever, so a lost or repeated record shows as a wrong value in read.
func (t topic) traffic(ctx context.Context) error {
	const recordsPerSecond = 100
	running, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()
	var sent int64
	var acknowledged, failed atomic.Int64
	count := func(_ *kgo.Record, err error) {
		if err != nil {
			failed.Add(1)
			return
		}
		acknowledged.Add(1)
	}
	for tick := time.Tick(time.Second); running.Err() == nil; <-tick {
		for range recordsPerSecond {
			t.client.Produce(ctx, t.record(0, sent), count)
			sent++
		}
		line := map[string]any{"acknowledged": acknowledged.Load()}
		if offset, err := t.pendingUpload(running); err != nil {
			line["error"] = err.Error()
		} else {
			line["pending_upload"] = offset
		}
		if err := printJSON(line); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := t.client.Flush(ctx); err != nil {
		return err
	}
	return printJSON(map[string]any{"sent": sent, "acknowledged": acknowledged.Load(), "failed": failed.Load()})
}

// pendingUpload requests -6 of partition 0.
func (t topic) pendingUpload(ctx context.Context) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Timestamp = earliestPendingUpload
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: t.name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}
	response, err := request.RequestWith(ctx, t.client)
	if err != nil {
		return 0, err
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return 0, errors.New("the response lacks the partition")
	}
	result := response.Topics[0].Partitions[0]
	return result.Offset, kerr.ErrorForCode(result.ErrorCode)
}
