// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package logstates brings partitions of real brokers into known states, and reads what the
// brokers have of them: on their disks and, for Kafka 3.6 to 3.8, in memory. The log states of
// docs/earliest-pending-upload.md are among them.
package logstates

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/codec"
	"tiergate/loadtest/rig/kafka"
)

// Log is partition 0 of a topic with one partition, and what the test did to it. Its
// methods are for one goroutine; different logs are independent.
type Log struct {
	// Topic is the name.
	Topic string
	// Epochs are the leader epochs that have records, or the latest one, with the
	// offset that each begins at: what the leader epoch cache is made from.
	Epochs []kafka.Position
	// LogStart is the offset that records were deleted before; 0 at first.
	LogStart int64
	// End is the log end offset: that of the next record.
	End int64
	// LastStable is where the oldest open transaction begins; End without one.
	LastStable int64
	// HighestUploaded is the last offset that Await ever saw on the disk of the remote
	// storage; -1 for none. Unlike Disk it remembers what was deleted since.
	HighestUploaded int64

	cluster *kafka.Cluster
	ahead   time.Duration // of the clock, in the timestamps of records: see roll
}

// Create creates a topic of one partition and one replica.
func Create(ctx context.Context, c *kafka.Cluster, topic string, configs map[string]string) (*Log, error) {
	if err := c.CreateTopic(ctx, topic, 1, 1, configs); err != nil {
		return nil, err
	}
	l := &Log{Topic: topic, HighestUploaded: -1, cluster: c}
	return l, l.noteEpoch(ctx)
}

// noteEpoch notes the current leader epoch. Like LeaderEpochFileCache.assign it replaces
// an earlier epoch that begins at the same offset, one without records.
func (l *Log) noteEpoch(ctx context.Context) error {
	epoch, _, err := l.cluster.LeaderEpoch(ctx, l.Topic)
	if err != nil {
		return err
	}
	if n := len(l.Epochs); n > 0 && l.Epochs[n-1].Epoch == epoch {
		return nil
	}
	if n := len(l.Epochs); n > 0 && l.Epochs[n-1].Offset == l.End {
		l.Epochs = l.Epochs[:n-1]
	}
	l.Epochs = append(l.Epochs, kafka.Position{Offset: l.End, Epoch: epoch})
	return nil
}

// EpochOf returns the position of an offset: with the epoch that it was written under.
func (l *Log) EpochOf(offset int64) kafka.Position {
	epoch := int32(-1)
	for _, e := range l.Epochs {
		if e.Offset <= offset {
			epoch = e.Epoch
		}
	}
	return kafka.Position{Offset: offset, Epoch: epoch}
}

// rollAfter is the segment.ms of logs that are rolled with roll: longer than any test.
const rollAfter = 10 * time.Minute

// Append produces records of valueSize bytes, uncompressed, and checks that they got the
// offsets that follow.
func (l *Log) Append(ctx context.Context, records, valueSize int) error {
	producer, err := l.cluster.Client()
	if err != nil {
		return err
	}
	defer producer.Close()
	return l.append(ctx, producer, records, valueSize)
}

func (l *Log) append(ctx context.Context, cl *kgo.Client, records, valueSize int) error {
	if err := l.noteEpoch(ctx); err != nil {
		return err
	}
	batch := make([]*kgo.Record, records)
	now := time.Now().Add(l.ahead)
	for i := range batch {
		batch[i] = &kgo.Record{Topic: l.Topic, Partition: 0, Value: make([]byte, valueSize), Timestamp: now}
	}
	for i, r := range cl.ProduceSync(ctx, batch...) {
		if r.Err != nil {
			return fmt.Errorf("produce to %s: %w", l.Topic, r.Err)
		}
		if want := l.End + int64(i); r.Record.Offset != want {
			return fmt.Errorf("produce to %s: record %d got offset %d, not %d", l.Topic, i, r.Record.Offset, want)
		}
	}
	if l.LastStable == l.End {
		l.LastStable += int64(records)
	}
	l.End += int64(records)
	return nil
}

// Lookups looks the offsets up at the leader, with isolation level read_uncommitted. If the broker
// has no -5 (Kafka 3.6 to 3.8), Tiered is what the folder of the remote storage holds.
func (l *Log) Lookups(ctx context.Context) (k kafka.Lookups, err error) {
	look := func(timestamp int64) kafka.Position {
		found, failed := l.cluster.ListOffsets(ctx, []string{l.Topic}, []int32{0}, timestamp)
		err = cmp.Or(err, failed)
		return found[l.Topic][0]
	}
	k.Local = look(codec.EarliestLocalTimestamp)
	k.Start = look(codec.EarliestTimestamp)
	switch l.cluster.Jars().Version {
	case kafka.Kafka36, kafka.Kafka37, kafka.Kafka38:
		d, failed := l.Disk()
		err = cmp.Or(err, failed)
		k.Tiered = l.EpochOf(d.HighestUploaded()) // NoPosition for -1
	default:
		k.Tiered = look(codec.LatestTieredTimestamp)
	}
	k.Last = look(codec.LatestTimestamp)
	return k, err
}

// Await waits until cond returns nil for the broker's lookups and the state of the disk.
func (l *Log) Await(ctx context.Context, what string, cond func(kafka.Lookups, Disk) error) error {
	return kafka.Poll(ctx, l.Topic+": "+what, func(ctx context.Context) error {
		k, err := l.Lookups(ctx)
		if err != nil {
			return err
		}
		d, err := l.Disk()
		if err != nil {
			return err
		}
		l.HighestUploaded = max(l.HighestUploaded, d.HighestUploaded())
		if err := cond(k, d); err != nil {
			return fmt.Errorf("%w; lookups %v; disk %v", err, k, d)
		}
		return nil
	})
}

var errNotYet = errors.New("not yet")
