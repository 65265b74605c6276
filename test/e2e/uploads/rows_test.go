// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/rig/cluster"
	"tiergate/loadtest/rig/kafka"
	"tiergate/upstream/monitor/overdue"
)

const (
	// steady is the controller, and leads most rows. throttled and recovering have a quota for copies, under which the
	// backlog of one grows and that of the other falls. stopped is down during the trouble.
	steady, throttled, stopped, recovering int32 = 1, 2, 3, 4
	// A segment holds ten batches of one record.
	batchBytes, perSegment = 100_000, 10
	day                    = 24 * time.Hour
)

// row is a topic of one partition, and what happens to it.
type row struct {
	topic string
	// replicas is steady alone by default.
	replicas []int32
	configs  map[string]string
	// lag is remote.copy.lag.ms, which needs Kafka 4.4.
	lag time.Duration

	// before runs while all is well, and what it closes is uploaded. Then the monitors start, a node stops, and the copies get
	// their fault. Then during runs.
	before, during action
	fault          cluster.CopyFault

	// state is the verdict that the trouble leads to. cause is the only one that may ever be named.
	state overdue.State
	cause overdue.Cause

	// commit is what a job that is restored from its checkpoint sends for its open transaction.
	commit *kmsg.EndTxnRequest
	// copying is true while the topic's config lets the leader upload.
	copying atomic.Bool
}

type action func(ctx context.Context, tb *table, r *row) error

func (r *row) moves() bool { return r.cause == overdue.CopyHangs && len(r.replicas) > 1 }

// rowsOf returns each trouble, followed by its healthy twins.
func rowsOf(version string) []*row {
	var (
		fails     = cluster.CopyFault{Fails: true}
		one       = write(perSegment+1, 0)
		three     = write(3*perSegment+1, 0)
		pair      = []int32{steady, stopped}
		needsBoth = map[string]string{"min.insync.replicas": "2"}
		untiered  = map[string]string{"remote.storage.enable": "false"}
		expires   = map[string]string{"local.retention.ms": "3000"}
		disabled  = map[string]string{"remote.log.copy.disable": "true", "local.retention.ms": "-2"}
		large     = map[string]string{"segment.bytes": "1000000000", "segment.ms": "3600000"}
		switchOn  = alter(map[string]string{"remote.storage.enable": "true"})
	)
	rows := []*row{
		{topic: "fails", before: one, fault: fails, during: three, state: overdue.Overdue, cause: overdue.CopiesFail},
		{topic: "fails-once", fault: cluster.CopyFault{Fails: true, Once: true}, during: three, state: overdue.OnTime, cause: overdue.CopiesFail},

		{topic: "large-fails", fault: fails, during: writeLarge(3), state: overdue.Overdue, cause: overdue.CopiesFail},
		{topic: "large-idle", before: writeLarge(2), state: overdue.OnTime},

		{topic: "hangs", replicas: []int32{steady, throttled}, before: one, fault: cluster.Hang(), during: three, state: overdue.Overdue, cause: overdue.CopyHangs},
		{topic: "long-copy", fault: cluster.CopyFault{Delay: 45 * time.Second, Once: true}, during: three, state: overdue.OnTime},

		{topic: "open-transaction", before: one, during: abandonTransaction, state: overdue.Overdue, cause: overdue.OpenTransaction},
		{topic: "hanging-transaction", before: one, during: hangTransaction, state: overdue.Overdue, cause: overdue.OpenTransaction},
		{topic: "short-transactions", during: shortTransactions, state: overdue.OnTime},

		// The high watermark stands at 0, inside the first pending segment, and at the end of the uploaded ones.
		{topic: "below-min-isr", replicas: pair, configs: needsBoth, during: three, state: overdue.Overdue, cause: overdue.BelowMinISR},
		{topic: "below-min-isr-inside", replicas: pair, configs: needsBoth, before: one, during: three, state: overdue.Overdue, cause: overdue.BelowMinISR},
		{topic: "below-min-isr-between", replicas: pair, configs: needsBoth, before: write(perSegment, 0), during: three, state: overdue.Overdue, cause: overdue.BelowMinISR},
		{topic: "below-min-isr-quiet", replicas: pair, configs: needsBoth, before: one, during: write(2, 0), state: overdue.OnTime},
		{topic: "at-min-isr", replicas: pair, before: one, during: three, state: overdue.OnTime},

		{topic: "too-slow", replicas: []int32{throttled}, during: then(write(35*perSegment, 0), keepWriting(0)), state: overdue.Overdue, cause: overdue.TooSlow},
		{topic: "busy", during: keepWriting(0), state: overdue.OnTime},
		{topic: "backfill", during: keepWriting(30 * day), state: overdue.OnTime},
		{topic: "catches-up", replicas: []int32{recovering}, configs: untiered, before: write(130*perSegment, 365*day), during: switchOn, state: overdue.CatchingUp},

		{topic: "switched-on-fails", configs: untiered, before: three, fault: fails, during: switchOn, state: overdue.Overdue, cause: overdue.CopiesFail},
		{topic: "switched-on", configs: untiered, before: write(3*perSegment+1, 5*day), during: switchOn, state: overdue.OnTime},

		// Local retention closes the only segment, and the active one stays empty.
		{topic: "quiet-fails", configs: expires, fault: fails, during: write(2, 0), state: overdue.Overdue, cause: overdue.CopiesFail},
		{topic: "quiet", configs: expires, during: write(2, 0), state: overdue.OnTime},
		{topic: "idle", before: write(2, 5*day), state: overdue.OnTime},
		{topic: "lowered", configs: map[string]string{"segment.bytes": "1000000000"}, before: write(3*perSegment, day), during: lowerLimits, state: overdue.OnTime},

		// After its start, a leader does not know for a while that its local segments are uploaded.
		{topic: "restarted", replicas: []int32{stopped}, before: write(3*perSegment+1, 5*day), state: overdue.Unknown},

		{topic: "disabled", before: then(one, awaitUploads, alter(disabled)), during: three, state: overdue.CopyDisabled},
		{topic: "disabled-restarted", replicas: []int32{stopped}, before: then(one, awaitUploads, alter(disabled), three), state: overdue.CopyDisabled},
	}
	if kafka.AtLeast(version, 4, 4) {
		rows = append(rows,
			&row{topic: "delay-over-fails", lag: day, fault: fails, during: write(3*perSegment+1, 3*day), state: overdue.Overdue, cause: overdue.CopiesFail},
			&row{topic: "delay-over", lag: day, during: write(3*perSegment+1, 3*day), state: overdue.OnTime},
			&row{topic: "delayed", lag: day, before: smallerRecordsFirst, state: overdue.OnTime},
			// tiergate reads only small segments to verify that their delay lasts.
			&row{topic: "delayed-large", lag: day, configs: large, before: then(write(3, day/2), write(3, 0)), state: overdue.Delayed},
		)
	}
	for _, r := range rows {
		if r.replicas == nil {
			r.replicas = []int32{steady}
		}
	}
	return rows
}

func then(actions ...action) action {
	return func(ctx context.Context, tb *table, r *row) error {
		for _, act := range actions {
			if err := act(ctx, tb, r); err != nil {
				return err
			}
		}
		return nil
	}
}

func (r *row) record(size int, age time.Duration) *kgo.Record {
	return &kgo.Record{Topic: r.topic, Value: make([]byte, size), Timestamp: time.Now().Add(-age)}
}

// write appends batches whose timestamps have an age.
func write(batches int, age time.Duration) action {
	return func(ctx context.Context, tb *table, r *row) error { return r.write(ctx, tb.producer, batches, age) }
}

func (r *row) write(ctx context.Context, producer *kgo.Client, batches int, age time.Duration) error {
	for range batches {
		if err := producer.ProduceSync(ctx, r.record(batchBytes, age)).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}

func writeLarge(batches int) action {
	return func(ctx context.Context, tb *table, r *row) (err error) {
		for i := 0; i < batches && err == nil; i++ {
			err = tb.producer.ProduceSync(ctx, r.record(largeBatch, 0)).FirstErr()
		}
		return err
	}
}

// keepWriting closes a segment every 3 s, until the test ends.
func keepWriting(age time.Duration) action {
	return func(_ context.Context, tb *table, r *row) error {
		tb.repeat(r, 3*time.Second/perSegment, func(ctx context.Context) error { return r.write(ctx, tb.producer, 1, age) })
		return nil
	}
}

func alter(configs map[string]string) action {
	return func(ctx context.Context, tb *table, r *row) error {
		r.follow(configs)
		return tb.AlterTopicConfigs(ctx, r.topic, configs)
	}
}

// follow tells the oracle whether the configs turn copying on or off.
func (r *row) follow(configs map[string]string) {
	if enable, set := configs["remote.storage.enable"]; set {
		r.copying.Store(enable == "true")
	}
	if configs["remote.log.copy.disable"] == "true" {
		r.copying.Store(false)
	}
}

// lowerLimits leaves an active segment that is larger and older than the configs allow.
var lowerLimits = alter(map[string]string{"segment.bytes": fmt.Sprint(segmentBytes), "segment.ms": "1000"})

func awaitUploads(ctx context.Context, tb *table, r *row) error {
	written := time.Now().Add(time.Second) // The oracle's look at that time may have begun earlier.
	return cluster.Poll(ctx, "the uploads of "+r.topic, func(context.Context) error {
		if now := tb.oracle.latest(r); now.at.Before(written) || now.waiting > 0 {
			return fmt.Errorf("the files show %v", now)
		}
		return nil
	})
}

func (tb *table) transactional(r *row) (*kgo.Client, error) {
	return tb.Client(kgo.TransactionalID(r.topic), kgo.TransactionTimeout(time.Hour))
}

// abandonTransaction leaves a transaction open whose producer is gone. Other producers go on.
func abandonTransaction(ctx context.Context, tb *table, r *row) error {
	producer, err := tb.transactional(r)
	if err != nil {
		return err
	}
	defer producer.Close()
	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	if err := r.write(ctx, producer, 1, 0); err != nil {
		return err
	}
	id, epoch, err := producer.ProducerID(ctx)
	if err != nil {
		return err
	}
	r.commit = &kmsg.EndTxnRequest{TransactionalID: r.topic, ProducerID: id, ProducerEpoch: epoch, Commit: true}
	return r.write(ctx, tb.producer, 3*perSegment, 0)
}

// hangTransaction writes a transactional batch of an hour ago, of which no coordinator knows.
func hangTransaction(ctx context.Context, tb *table, r *row) error {
	const transactional, lengthEnd, crcEnd = 1 << 4, 12, 21
	record := kmsg.Record{Value: []byte("v")}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	written := time.Now().Add(-time.Hour).UnixMilli()
	batch := kmsg.RecordBatch{
		Magic: 2, Attributes: transactional, FirstTimestamp: written, MaxTimestamp: written, ProducerID: 1 << 40, NumRecords: 1, Records: record.AppendTo(nil),
	}
	batch.Length = int32(len(batch.AppendTo(nil)) - lengthEnd)
	batch.CRC = int32(crc32.Checksum(batch.AppendTo(nil)[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))
	req := &kmsg.ProduceRequest{TransactionID: &r.topic, Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: r.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.AppendTo(nil)}},
	}}}
	resp, err := req.RequestWith(ctx, cluster.AtVersion(cluster.Address(tb.Node(steady).Address()), 9))
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		return err
	}
	return r.write(ctx, tb.producer, 3*perSegment, 0)
}

// shortTransactions has one open nearly all the time, for 4 s each. The records carry the time of old events.
func shortTransactions(_ context.Context, tb *table, r *row) error {
	producer, err := tb.transactional(r)
	if err != nil {
		return err
	}
	tb.closers = append(tb.closers, producer.Close)
	open := false
	tb.repeat(r, 4*time.Second, func(ctx context.Context) error {
		if open {
			if err := producer.EndTransaction(ctx, kgo.TryCommit); err != nil {
				return err
			}
		}
		open = true
		if err := producer.BeginTransaction(); err != nil {
			return err
		}
		return r.write(ctx, producer, 7, 3*day)
	})
	return nil
}

// smallerRecordsFirst writes a day of records. The delay of the first segment ends in half an hour, but the mean size of
// the records suggests that it has ended.
func smallerRecordsFirst(ctx context.Context, tb *table, r *row) error {
	const smaller, pace = 13, 30 * time.Minute
	sizes := slices.Concat(slices.Repeat([]int{batchBytes * 4 / 5}, smaller), slices.Repeat([]int{batchBytes}, 4*perSegment))
	for i, size := range sizes {
		if err := tb.producer.ProduceSync(ctx, r.record(size, r.lag+time.Duration(smaller-2-i)*pace)).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}
