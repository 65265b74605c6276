// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/internal/program"
	"tiergate/upstream/lookup"
)

// Each replica derives the state of transactions from the records that it has appended itself. Replicas with the same
// records can therefore disagree on what a read_committed consumer gets. This file compares them.

const (
	// rowsPerFetch bounds the partitions of one Fetch.
	rowsPerFetch = 2000
	// maxRemoteChecks bounds the aborted transactions that are looked up in remote storage for one replica.
	maxRemoteChecks = 5
)

type abortedTransaction = kmsg.FetchResponseTopicPartitionAbortedTransaction

// transactionState is what one replica tells a read_committed consumer.
type transactionState struct {
	highWatermark, lastStable int64
	// aborted are the aborted transactions that reach the offset of the Fetch. The list is valid only if listed is set.
	aborted []abortedTransaction
	listed  bool
}

// checkTransactions finds the intact replicas that are Inconsistent.
func (s *survey) checkTransactions(ctx context.Context, partitions []*Partition) {
	states := s.readTransactions(ctx, partitions)
	s.findStuck(ctx, partitions, states)
	s.findHanging(ctx, partitions, states)
	for _, p := range partitions {
		for _, r := range p.Replicas {
			if r.State == Intact && (s.opts.Node == nil || r.Node == *s.opts.Node) {
				s.checkAborted(ctx, p, r, states)
			}
		}
	}
	s.findUnended(ctx, partitions, states)
}

// readTransactions fetches 0 bytes from each intact replica, at the first offset that all of them have locally.
func (s *survey) readTransactions(ctx context.Context, partitions []*Partition) map[*Replica]transactionState {
	byNode := map[int32][]transactionQuery{}
	for _, p := range partitions {
		intact := slices.DeleteFunc(slices.Clone(p.Replicas), func(r *Replica) bool { return r.State != Intact })
		var offset int64
		for _, r := range intact {
			offset = max(offset, r.LocalStart, r.LogStart)
		}
		intact = slices.DeleteFunc(intact, func(r *Replica) bool { return r.End < offset })
		for _, r := range intact {
			byNode[r.Node] = append(byNode[r.Node], transactionQuery{partition: p, replica: r, offset: offset})
		}
	}
	var brokers sync.WaitGroup
	for id, queries := range byNode {
		brokers.Go(func() {
			for some := range slices.Chunk(queries, rowsPerFetch) {
				s.nodes[id].fetchTransactions(ctx, some)
			}
		})
	}
	brokers.Wait()

	states := map[*Replica]transactionState{}
	for _, queries := range byNode {
		for _, q := range queries {
			if q.got.Err != nil {
				q.replica.TransactionsErr = q.got.Err
				continue
			}
			states[q.replica] = transactionState{
				highWatermark: q.got.HighWatermark,
				lastStable:    q.got.LastStableOffset,
				aborted:       q.got.AbortedTransactions,
				// From the last stable offset on, a broker returns an empty list without searching (LocalLog.read).
				listed: q.got.AbortedTransactions != nil && q.got.LastStableOffset > q.offset,
			}
		}
	}
	return states
}

// transactionQuery is one partition of a Fetch request, and then of its response.
type transactionQuery struct {
	partition *Partition
	replica   *Replica
	offset    int64

	got lookup.Fetched
}

func (n *node) fetchTransactions(ctx context.Context, queries []transactionQuery) {
	rows := make([]lookup.Row, len(queries))
	ids := map[string][16]byte{}
	for i, q := range queries {
		rows[i] = q.partition.row(q.offset)
		ids[q.partition.Topic] = q.partition.TopicID
	}
	fetched, err := lookup.Fetch(ctx, n, func(topic string) [16]byte { return ids[topic] }, rows, 0)
	for i := range queries {
		if err != nil {
			queries[i].got.Err = err
		} else {
			queries[i].got = fetched[i]
		}
	}
}

// findStuck finds replicas that consider a transaction open although it has ended on another replica.
//
// A follower that merely lags looks the same at first. But the marker that ended the transaction is below the other
// replica's high watermark. So a replica is stuck if it reaches that high watermark and its last stable offset stays.
func (s *survey) findStuck(ctx context.Context, partitions []*Partition, before map[*Replica]transactionState) {
	mustReach := map[*Replica]int64{}
	for _, p := range partitions {
		for _, r := range p.Replicas {
			own, known := before[r]
			if !known || own.lastStable >= own.highWatermark {
				continue
			}
			for _, other := range p.Replicas {
				if theirs := before[other]; theirs.lastStable > own.lastStable {
					mustReach[r] = max(mustReach[r], theirs.highWatermark)
				}
			}
		}
	}
	if len(mustReach) == 0 {
		return
	}
	_ = program.Sleep(ctx, s.opts.Pause) // If ctx ends, the reading fails and says so.
	after := s.readTransactions(ctx, having(partitions, func(r *Replica) bool { return mustReach[r] > 0 }))
	for r, highWatermark := range mustReach {
		if now, known := after[r]; known && now.lastStable == before[r].lastStable && now.highWatermark >= highWatermark {
			r.State, r.Reason = Inconsistent, StuckTransaction
			r.Transaction = now.lastStable
		}
	}
}

// checkAborted finds out whether a replica that was built inside an aborted transaction delivers its records.
//
// Such a replica never saw the transaction begin, so its own index lacks the abort. That is harmless once another
// leader has uploaded the abort. Only a read of the transaction's first record through the replica's broker shows which.
func (s *survey) checkAborted(ctx context.Context, p *Partition, r *Replica, states map[*Replica]transactionState) {
	own := states[r]
	if !own.listed || r.LocalStart <= r.LogStart {
		return
	}
	var missing []abortedTransaction
	for _, other := range p.Replicas {
		for _, t := range states[other].aborted {
			if t.FirstOffset < r.LocalStart && !covers(own.aborted, t.ProducerID, t.FirstOffset) && !covers(missing, t.ProducerID, t.FirstOffset) {
				missing = append(missing, t)
			}
		}
	}
	for _, t := range missing[:min(len(missing), maxRemoteChecks)] {
		offset := max(t.FirstOffset, r.LogStart)
		got, err := s.nodes[r.Node].readPatiently(ctx, p, offset, readCommitted, 1)
		if err != nil {
			r.TransactionsErr = fmt.Errorf("offset %d: %w", offset, err)
			return
		}
		if !covers(got.AbortedTransactions, t.ProducerID, offset) {
			r.State, r.Reason = Inconsistent, DeliversAborted
			r.Transaction = offset
			return
		}
	}
}

// covers reports whether a list has a transaction of a producer that begins at an offset or before it.
func covers(aborted []abortedTransaction, producer, offset int64) bool {
	return slices.ContainsFunc(aborted, func(t abortedTransaction) bool { return t.ProducerID == producer && t.FirstOffset <= offset })
}

// readPatiently repeats readBatches, because the broker may spend its first tries on downloading indexes.
func (n *node) readPatiently(ctx context.Context, p *Partition, offset int64, isolation int8, limit int32) (lookup.Fetched, error) {
	for try := 1; ; try++ {
		got, err := n.readBatches(ctx, p, offset, isolation, limit)
		if err == nil || try == triesPerBatch || program.Sleep(ctx, n.opts.Pause) != nil {
			return got, err
		}
	}
}
