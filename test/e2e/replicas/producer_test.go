// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/cluster"
)

// serial gives numbers that are unique in the process.
var serial atomic.Int64

// transaction holds the offsets of a transaction's first record and of its marker.
type transaction struct {
	first, marker int64
	aborted       bool
}

// producer writes to one partition. It builds its own batches, so that the test decides on their
// size, and with that on the boundaries of segments.
type producer struct {
	c               *proxiedLab
	p               *partition
	transactionalID *string
	id              int64 // -1 without idempotence
	epoch           int16
	sequence        int32
	open            *transaction
	// restarts: it begins at sequence number 0 again if the leader knows only its marker.
	restarts bool
}

func (c *proxiedLab) plainProducer(p *partition) *producer {
	return &producer{c: c, p: p, id: -1, epoch: -1, sequence: -1}
}

func (c *proxiedLab) idempotentProducer(p *partition) (*producer, error) {
	w := &producer{c: c, p: p}
	return w, w.init()
}

func (c *proxiedLab) transactionalProducer(p *partition) (*producer, error) {
	w := &producer{c: c, p: p, transactionalID: new(fmt.Sprintf("%v-%d", p, serial.Add(1)))}
	return w, w.init()
}

func (w *producer) init() error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = w.transactionalID, int32(time.Hour.Milliseconds())
	return w.c.Poll("a producer id", func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, w.c.client)
		if err != nil {
			return err
		}
		w.id, w.epoch = resp.ProducerID, resp.ProducerEpoch
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// write appends one batch with acks=all. A transactional producer begins a transaction if it has none.
func (w *producer) write(records, size int) error {
	if w.transactionalID != nil && w.open == nil {
		if err := w.begin(); err != nil {
			return err
		}
	}
	first := len(w.p.records)
	base, err := w.send(w.batch(first, records, size))
	if w.restarts && errors.Is(err, kerr.OutOfOrderSequenceNumber) {
		w.sequence = 0
		base, err = w.send(w.batch(first, records, size))
	}
	if err != nil {
		return err
	}
	if w.open != nil && w.open.first < 0 {
		w.open.first = base
	}
	for i := range records {
		w.p.records = append(w.p.records, written{record{base + int64(i), strconv.Itoa(first + i), size}, w.open})
	}
	w.p.end = base + int64(records)
	if w.id >= 0 {
		w.sequence += int32(records)
	}
	return nil
}

// batch returns the producer's next batch. Its keys count from firstKey.
func (w *producer) batch(firstKey, records, size int) []byte {
	header := cluster.BatchHeader(time.Now())
	header.ProducerID, header.ProducerEpoch = w.id, w.epoch
	header.FirstSequence = w.sequence
	if w.open != nil {
		header.Attributes = 0x10 // transactional
	}
	all := make([]kmsg.Record, records)
	for i := range all {
		all[i] = kmsg.Record{Key: []byte(strconv.Itoa(firstKey + i)), Value: make([]byte, size)}
	}
	return cluster.Batch(header, all...)
}

// send returns the base offset that the leader gives a batch.
func (w *producer) send(batch []byte) (base int64, err error) {
	var refused error
	err = w.c.Poll(fmt.Sprintf("a write to %v", w.p), func(ctx context.Context) error {
		req := kmsg.NewPtrProduceRequest()
		req.TransactionID, req.Acks, req.TimeoutMillis = w.transactionalID, -1, 120_000
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: w.p.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: w.p.index, Records: batch}}}}
		resp, err := w.c.request(ctx, w.p.leader, req, 11)
		if err != nil {
			return err
		}
		got := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		if base = got.BaseOffset; w.restarts && got.ErrorCode == kerr.OutOfOrderSequenceNumber.Code {
			refused = kerr.OutOfOrderSequenceNumber
			return nil
		}
		return kerr.ErrorForCode(got.ErrorCode)
	})
	return base, cmp.Or(err, refused)
}

func (w *producer) begin() error {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = *w.transactionalID, w.id, w.epoch
	req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: w.p.topic, Partitions: []int32{w.p.index}}}
	w.open = &transaction{first: -1}
	return w.c.Poll(fmt.Sprintf("a transaction on %v", w.p), func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, w.c.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}

func (w *producer) commit() error { return w.finish() }

func (w *producer) abort() error {
	w.open.aborted = true
	return w.finish()
}

// finish ends the open transaction and waits for its marker, which the coordinator writes after its response.
func (w *producer) finish() error {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = *w.transactionalID, w.id, w.epoch, !w.open.aborted
	err := w.c.Poll(fmt.Sprintf("the end of a transaction on %v", w.p), func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, w.c.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	if err != nil {
		return err
	}
	w.open.marker, w.open = w.p.end, nil
	w.p.end++
	return w.c.reaches(w.p.leader, w.p, codec.LatestTimestamp, w.p.end)
}

// fill writes batches without a producer id.
func (c *proxiedLab) fill(p *partition, batches, records, size int) {
	c.T.Helper()
	for range batches {
		c.Must(c.plainProducer(p).write(records, size))
	}
}
