// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/upstream/lookup"
)

// A restored log can end inside a transaction. No replica knows of that transaction, so only the uploaded records show it.
// Reading those is expensive, so this file reads only partitions that look restored: a leader epoch begins at their seam,
// which is the first offset that any in-sync replica has on its disk. A partition that was idle during an election can
// look the same, but it has a marker for every transaction.

// UnendedTransaction: the log has records of a transaction, but not its marker, so they are delivered as committed.
// Replica.Err names the transactions.
const UnendedTransaction Reason = "unended_transaction"

const (
	transactionStateTopic = "__transaction_state"
	// maxTransactionTime is the default of transaction.max.timeout.ms. No older record is in a transaction across the seam.
	maxTransactionTime = 15 * time.Minute
	// maxScanBytes bounds what is read of one partition, and scanFetchBytes one request.
	maxScanBytes, scanFetchBytes = 64 << 20, 1 << 20
	// The steps back from the seam grow from firstWindow to maxWindow offsets, which bounds the batches in memory.
	firstWindow, maxWindow = 16, 1 << 16
	// scansPerBroker is below the default of remote.log.reader.threads, so consumers still get their turn.
	scansPerBroker = 4
)

// The attributes of a record batch. Source: DefaultRecordBatch.java.
const (
	transactionalAttribute = 1 << 4
	controlAttribute       = 1 << 5
)

var (
	errScanTooLong = fmt.Errorf("the search for transactions without a marker has ended after %d MiB", maxScanBytes>>20)
	errScanTooSlow = errors.New("the search for transactions without a marker needs a longer --timeout")
)

// unended is a transaction without a marker. Records of other producers can lie between its first and its last offset.
type unended struct {
	producer             int64
	producerEpoch        int16
	first, last, records int64
}

// unendedError is the Err of a replica with UnendedTransaction. It is sorted by the first offsets.
type unendedError []*unended

func (all unendedError) Error() string {
	var texts []string
	for _, t := range all {
		texts = append(texts, fmt.Sprintf("producer %d at the offsets %d to %d (records: %d)", t.producer, t.first, t.last, t.records))
	}
	return strings.Join(texts, ", ")
}

// scan searches one partition.
type scan struct {
	partition *Partition
	// seam is as described above, and seamEpoch its leader epoch.
	seam          int64
	seamEpoch     int32
	highWatermark int64
	bytes         int
}

// findUnended uses at most half of the time that is left, so that later steps still have some.
func (s *survey) findUnended(ctx context.Context, partitions []*Partition, states map[*Replica]transactionState) {
	byLeader := s.findSeams(ctx, partitions, states)
	if len(byLeader) == 0 || s.neverHadTransactions(ctx) {
		return
	}
	if deadline, exists := ctx.Deadline(); exists {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	var readers sync.WaitGroup
	for leader, scans := range byLeader {
		for first := range min(scansPerBroker, len(scans)) {
			reader := *s.nodes[leader] // A copy also keeps the end of this step's time from counting against the broker.
			readers.Go(func() {
				for i := first; i < len(scans); i += scansPerBroker {
					scans[i].run(ctx, &reader)
				}
			})
		}
	}
	readers.Wait()
}

// findSeams returns the partitions that look restored, by their leader.
func (s *survey) findSeams(ctx context.Context, partitions []*Partition, states map[*Replica]transactionState) map[int32][]*scan {
	candidates := map[int32][]*scan{}
	for _, p := range partitions {
		if sc := newScan(p, states); sc != nil {
			candidates[p.Leader] = append(candidates[p.Leader], sc)
		}
	}
	found := map[int32][]*scan{}
	for leader, scans := range candidates {
		rows := make([]lookup.Row, len(scans))
		for i, sc := range scans {
			rows[i] = sc.partition.row(int64(sc.seamEpoch - 1))
		}
		ends, err := lookup.EpochEnds(ctx, s.nodes[leader], rows)
		for i, sc := range scans {
			switch {
			case err != nil:
				sc.fail(err)
			case ends[i].Err != nil:
				sc.fail(ends[i].Err)
			case ends[i].Offset == sc.seam:
				found[leader] = append(found[leader], sc)
			}
		}
	}
	return found
}

// newScan returns nil if the partition has no seam, or if a finding would get in the way of another repair.
func newScan(p *Partition, states map[*Replica]transactionState) *scan {
	leader := p.Replica(p.Leader)
	state, known := states[leader]
	needsRepair := func(r *Replica) bool { return r.State == Inconsistent || r.NeedsRebuild() }
	if !known || slices.ContainsFunc(p.Replicas, needsRepair) {
		return nil
	}
	lowest := leader
	for _, r := range p.Replicas {
		if r.State == Intact && r.InSync && r.LocalStart < lowest.LocalStart {
			lowest = r
		}
	}
	// A transaction that the leader considers open may yet get its marker.
	if lowest.LocalStart <= leader.LogStart || lowest.localEpoch <= 0 || state.lastStable < lowest.LocalStart {
		return nil
	}
	return &scan{partition: p, seam: lowest.LocalStart, seamEpoch: lowest.localEpoch, highWatermark: state.highWatermark}
}

func (s *survey) neverHadTransactions(ctx context.Context) bool {
	resp, err := lookup.MetadataRequest([]string{transactionStateTopic}).RequestWith(ctx, s.cluster)
	return err == nil && len(resp.Topics) == 1 && resp.Topics[0].ErrorCode == kerr.UnknownTopicOrPartition.Code
}

// fail notes that the search is not complete.
func (sc *scan) fail(err error) {
	for _, r := range sc.partition.Replicas {
		if r.TransactionsErr == nil {
			r.TransactionsErr = err
		}
	}
}

func (sc *scan) run(ctx context.Context, leader *node) {
	open, err := sc.openAtSeam(ctx, leader)
	if err != nil {
		sc.fail(err) // Those that were found are open all the same.
	}
	if open, err = sc.withoutMarker(ctx, leader, open); err != nil {
		sc.fail(err)
		return
	}
	if len(open) == 0 {
		return
	}
	slices.SortFunc(open, func(a, b *unended) int { return cmp.Compare(a.first, b.first) })
	for _, r := range sc.partition.Replicas {
		if r.State == Intact {
			r.State, r.Reason = Inconsistent, UnendedTransaction
			r.Transaction = open[0].first
			r.Err = unendedError(open)
		}
	}
}

// openAtSeam reads back from the seam, and returns the transactions that have no marker below it.
func (sc *scan) openAtSeam(ctx context.Context, leader *node) (open []*unended, _ error) {
	logStart := sc.partition.Replica(sc.partition.Leader).LogStart
	// A producer's entry is nil from its latest marker on, since all of its earlier transactions have ended.
	byProducer := map[int64]*unended{}
	var newest int64
	for end, window := sc.seam, int64(firstWindow); end > logStart; window = min(4*window, maxWindow) {
		start := max(end-window, logStart)
		batches, err := sc.read(ctx, leader, start, end)
		if err != nil {
			return open, err
		}
		var newestInWindow int64
		for _, b := range slices.Backward(batches) {
			start = min(start, b.FirstOffset)
			newestInWindow = max(newestInWindow, b.MaxTimestamp)
			t, isKnown := byProducer[b.ProducerID]
			switch {
			case b.Attributes&transactionalAttribute == 0:
			case b.Attributes&controlAttribute != 0:
				byProducer[b.ProducerID] = nil
			case !isKnown:
				t = &unended{
					producer: b.ProducerID, producerEpoch: b.ProducerEpoch, first: b.FirstOffset, last: lastOffset(b), records: int64(b.NumRecords),
				}
				byProducer[b.ProducerID] = t
				open = append(open, t)
			case t != nil:
				t.first = b.FirstOffset
				t.records += int64(b.NumRecords)
			}
		}
		if end == sc.seam {
			newest = newestInWindow
		}
		if newestInWindow < newest-maxTransactionTime.Milliseconds() {
			break
		}
		end = start
	}
	return open, nil
}

// withoutMarker reads on from the seam, and returns the transactions that do not end there either.
func (sc *scan) withoutMarker(ctx context.Context, leader *node, open []*unended) (lost []*unended, _ error) {
	sc.bytes = 0
	for next := sc.seam; len(open) > 0 && next < sc.highWatermark; {
		batches, err := sc.fetch(ctx, leader, next)
		if err != nil {
			return nil, err
		}
		for _, b := range batches {
			next = lastOffset(b) + 1
			i := slices.IndexFunc(open, func(t *unended) bool { return t.producer == b.ProducerID })
			switch {
			case i < 0:
			case b.Attributes&controlAttribute != 0:
				open = slices.Delete(open, i, i+1)
			case b.ProducerEpoch != open[i].producerEpoch: // The producer has begun another transaction.
				lost = append(lost, open[i])
				open = slices.Delete(open, i, i+1)
			}
		}
	}
	return append(lost, open...), nil
}

// read returns the batches that have the offsets from start up to end.
func (sc *scan) read(ctx context.Context, leader *node, start, end int64) (all []kmsg.RecordBatch, _ error) {
	for start < end {
		batches, err := sc.fetch(ctx, leader, start)
		if err != nil {
			return nil, err
		}
		start = lastOffset(batches[len(batches)-1]) + 1
		all = append(all, slices.DeleteFunc(batches, func(b kmsg.RecordBatch) bool { return b.FirstOffset >= end })...)
	}
	return all, nil
}

// fetch returns at least one batch from an offset on. The batches lack their records.
func (sc *scan) fetch(ctx context.Context, leader *node, offset int64) (batches []kmsg.RecordBatch, _ error) {
	if sc.bytes >= maxScanBytes {
		return nil, errScanTooLong
	}
	got, err := leader.readPatiently(ctx, sc.partition, offset, readUncommitted, scanFetchBytes)
	if err != nil && ctx.Err() != nil {
		return nil, errScanTooSlow
	} else if err != nil {
		return nil, fmt.Errorf("offset %d: %w", offset, err)
	}
	sc.bytes += len(got.RecordBatches)
	for rest := got.RecordBatches; ; {
		head, ok := lookup.ReadBatchHead(rest)
		var b kmsg.RecordBatch
		if !ok || head.Size > int64(len(rest)) || head.Last < offset || b.ReadFrom(rest[:head.Size]) != nil {
			break // A response can end in the middle of a batch.
		}
		b.Records = nil
		batches = append(batches, b)
		rest = rest[head.Size:]
	}
	if len(batches) == 0 {
		return nil, fmt.Errorf("offset %d: the broker returned no valid batch", offset)
	}
	return batches, nil
}

func lastOffset(b kmsg.RecordBatch) int64 { return b.FirstOffset + int64(b.LastOffsetDelta) }
