// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/loadtest/load/budget"
)

// producer sends numbered records to one topic. Acknowledged records and values are reused, so
// that each record costs only its number, time and checksum.
type producer struct {
	// life is canceled to drop the records in flight. Records cannot use the context of run, because that also ends
	// when another client fails, which would make them fail too.
	life   context.Context
	spec   *Workload
	id     uint32
	client *kgo.Client
	opts   []kgo.Opt
	gauge  *gauge
	ledger *ledger
	// budget and allowance are nil if they set no limit. refused is set once one of them has refused a record.
	budget    *budget.Budget
	allowance *allowance
	refused   bool

	streams []*stream // by partition
	free    chan *slot
	sent    int64 // records, to spread them over partitions
	burst   int64 // records in a row for a partition
	keys    [][]byte

	failed atomic.Pointer[error] // error of the first record that failed after retries
	// incomplete is set if a record has failed since the current transaction began.
	incomplete atomic.Bool
}

// slot is a record that is reused.
type slot struct {
	record kgo.Record
	stream *stream
	number uint64
	due    time.Time
	done   func(*kgo.Record, error)
}

// burstBytes is how much is sent to one partition before the producer moves to the next, so that records form batches.
// Kafka's sticky partitioner does the same.
const burstBytes = 64 << 10

// newProducer returns producer number id.
func newProducer(life context.Context, spec *Workload, at access, topic string, id int, l *ledger, g *gauge) (*producer, error) {
	p := &producer{
		life: life, spec: spec, id: uint32(id), gauge: g, ledger: l,
		free: make(chan *slot, spec.InFlight), burst: max(1, burstBytes/int64(spec.RecordSize)),
	}
	for partition := range spec.Partitions {
		p.streams = append(p.streams, l.stream(p.id, int32(partition)))
	}
	for i := range spec.Keys {
		p.keys = append(p.keys, fmt.Appendf(nil, "key-%08d", i))
	}
	filler := newFiller(spec)
	for range spec.InFlight {
		s := &slot{record: kgo.Record{Topic: topic, Value: filler.value(spec.RecordSize)}}
		s.done = func(_ *kgo.Record, err error) { p.done(s, err) }
		p.free <- s
	}
	p.opts = append(baseOptions(at), p.options()...)
	if spec.Transaction > 0 {
		p.opts = append(p.opts, kgo.TransactionalID(fmt.Sprintf("%s-%d", topic, id)), kgo.TransactionTimeout(time.Minute))
	}
	var err error
	p.client, err = kgo.NewClient(p.opts...)
	return p, err
}

func (p *producer) options() []kgo.Opt {
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	acks := map[Acks]kgo.Acks{AcksAll: kgo.AllISRAcks(), AcksLeader: kgo.LeaderAck(), AcksNone: kgo.NoAck()}
	opts := []kgo.Opt{
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(codecs[p.spec.Compression]),
		kgo.ProducerBatchMaxBytes(int32(p.spec.Batch)),
		kgo.ProducerLinger(time.Duration(p.spec.Linger)),
		kgo.RequiredAcks(acks[p.spec.Acks]),
		kgo.MaxBufferedRecords(p.spec.InFlight + 1),
		kgo.UnknownTopicRetries(-1),
		kgo.WithHooks(hooks{p.gauge}),
	}
	if !p.spec.Idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(p.spec.Requests))
	}
	return opts
}

// done is called by the client when a record was acknowledged, or failed after retries.
func (p *producer) done(s *slot, err error) {
	now := time.Now()
	if err != nil {
		p.incomplete.Store(true)
	}
	switch {
	case err != nil && p.life.Err() == nil && !errors.Is(err, kgo.ErrAborting) && !errors.Is(err, kgo.ErrClientClosed):
		p.failed.CompareAndSwap(nil, &err)
		p.gauge.fail(s.due, now)
	case err == nil:
		if p.spec.Transaction == 0 {
			s.stream.ack(s.number)
		}
		p.gauge.record(s.due, now, len(s.record.Value)+len(s.record.Key))
	}
	p.free <- s
}

// slot returns a free record, or false if ctx or stop ended first.
func (p *producer) slot(ctx context.Context, stop <-chan struct{}) (*slot, bool) {
	select {
	case s := <-p.free:
		return s, true
	default:
	}
	select {
	case s := <-p.free:
		return s, true
	case <-stop:
		return nil, false
	case <-ctx.Done():
		return nil, false
	}
}

// send numbers a record and passes it to the client. due is its due time.
func (p *producer) send(s *slot, due time.Time) {
	partition := int32(p.sent / p.burst % int64(len(p.streams)))
	if len(p.keys) > 0 {
		k := int(p.sent % int64(len(p.keys)))
		s.record.Key, partition = p.keys[k], int32(k%len(p.streams))
	}
	p.sent++
	s.stream, s.due = p.streams[partition], due
	s.number = s.stream.take()
	stamp{run: p.ledger.run, producer: p.id, partition: partition, number: s.number, due: due.UnixNano()}.put(s.record.Value)
	s.record.Partition, s.record.Timestamp = partition, time.Time{}
	p.client.Produce(p.life, &s.record, s.done)
}

// run sends until stop: at a pace, or as many as possible if pace is nil.
func (p *producer) run(ctx context.Context, stop <-chan struct{}, pace *pace) error {
	err := p.produce(ctx, stop, pace)
	if !p.refused { // A record that the producer was not allowed to send has not failed.
		p.gauge.miss(pace)
	}
	if err == nil && p.allowance.usedUp() {
		ctx, cancel := stopContext(ctx, stop)
		defer cancel()
		_ = p.client.Flush(ctx) // The job flushes again, and then reports the error.
		p.allowance.turn.cutShort(ctx)
	}
	return err
}

func (p *producer) produce(ctx context.Context, stop <-chan struct{}, pace *pace) error {
	if p.spec.Transaction > 0 {
		return p.runTransactions(ctx, stop, pace)
	}
	for {
		if p.one(ctx, stop, pace) == nil {
			return nil
		}
	}
}

// one sends one record when it is due. It returns nil if the end came first, or if no more records are allowed.
func (p *producer) one(ctx context.Context, stop <-chan struct{}, pace *pace) *slot {
	due, ok := pace.wait(ctx, stop)
	if !ok {
		return nil
	}
	due, ok = p.allowance.slowDown(ctx, stop, pace, due)
	if !ok || !p.allowance.take(ctx, stop, pace) || p.budget.Take(p.spec.recordCost()) != nil {
		p.refused = true
		return nil
	}
	if pace != nil {
		stop = nil // a record that was due is sent, however long that takes
	}
	s, ok := p.slot(ctx, stop)
	if !ok {
		return nil
	}
	if pace == nil {
		due = time.Now()
	}
	p.send(s, due)
	return s
}

// runTransactions sends records in transactions, of which some are aborted.
func (p *producer) runTransactions(ctx context.Context, stop <-chan struct{}, pace *pace) error {
	aborts := 0.0
	for {
		end := kgo.TryCommit
		if aborts += p.spec.AbortShare; aborts >= 1 {
			aborts--
			end = kgo.TryAbort
		}
		if err := p.begin(ctx, stop); err != nil {
			return fmt.Errorf("begin a transaction: %w", err)
		}
		open, err := p.transaction(ctx, stop, pace, end)
		if err != nil && ctx.Err() == nil {
			// The transaction may be committed or not, e.g. if its coordinator restarts.
			p.gauge.retry()
			err = p.recover(ctx)
		}
		if err != nil || !open {
			return err
		}
	}
}

// begin begins a transaction. If the client's producer id has a fatal error, as after a transaction timeout, it cannot
// begin one. begin then replaces the client and tries again, until stop is closed.
func (p *producer) begin(ctx context.Context, stop <-chan struct{}) error {
	for {
		err := p.client.BeginTransaction()
		if err == nil || !pause(ctx, stop, 100*time.Millisecond) {
			return err
		}
		p.gauge.retry()
		if err := p.replaceClient(); err != nil {
			return err
		}
	}
}

// numbered is a record of a transaction.
type numbered struct {
	of     *stream
	number uint64
}

// transaction sends the records of a transaction that has begun, and ends it. If a record fails, the transaction is
// aborted, whatever end is. open reports whether there is time for another transaction.
func (p *producer) transaction(ctx context.Context, stop <-chan struct{}, pace *pace, end kgo.TransactionEndTry) (open bool, err error) {
	p.incomplete.Store(false)
	var sent []numbered
	for open = true; open && len(sent) < p.spec.Transaction; {
		s := p.one(ctx, stop, pace)
		if open = s != nil; open {
			sent = append(sent, numbered{s.stream, s.number})
		}
	}
	err = p.client.Flush(ctx)
	if p.incomplete.Load() {
		end = kgo.TryAbort
	}
	if end == kgo.TryAbort { // Mark the records first, because none of them may ever reach a consumer.
		for _, n := range sent {
			n.of.abort(n.number)
		}
	}
	if len(sent) == 0 {
		err = p.client.EndTransaction(ctx, end)
	} else if err == nil {
		err = p.client.EndTransaction(ctx, end)
	}
	if err != nil {
		return open, fmt.Errorf("end a transaction: %w", err)
	}
	if end == kgo.TryCommit {
		for _, n := range sent {
			n.of.ack(n.number)
		}
	}
	return open, nil
}

// recover aborts the transaction. If that fails, the client is replaced.
func (p *producer) recover(ctx context.Context) error {
	err := p.client.AbortBufferedRecords(ctx)
	if err == nil {
		err = p.client.EndTransaction(ctx, kgo.TryAbort)
	}
	if err == nil || ctx.Err() != nil {
		return err
	}
	return p.replaceClient()
}

// replaceClient makes a new client, which fences the old one.
func (p *producer) replaceClient() (err error) {
	p.client.Close()
	p.client, err = kgo.NewClient(p.opts...)
	return err
}

// flush waits until every record is acknowledged or has failed.
func (p *producer) flush(ctx context.Context) error {
	if err := p.client.Flush(ctx); err != nil {
		return fmt.Errorf("producer %d: %d records were not acknowledged: %w", p.id, p.client.BufferedProduceRecords(), err)
	}
	return nil
}

// failure returns the error of the first record that failed after retries, or nil.
func (p *producer) failure() error {
	if err := p.failed.Load(); err != nil {
		return fmt.Errorf("producer %d: a record failed after retries: %w", p.id, *err)
	}
	return nil
}
