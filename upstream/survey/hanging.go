// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/upstream/lookup"
)

// openTransaction is the oldest transaction that a leader considers open.
type openTransaction struct{ producer, firstOffset int64 }

// findHanging finds transactions that are open on all replicas although their coordinator has completed them. That is
// what remains if no replica has the marker any more.
//
// A coordinator completes a transaction only after the leaders have its markers. So a transaction hangs if it is open
// both before and after the coordinator has reported that. A producer that no coordinator lists is no finding, because
// coordinators silently omit the transactional ids that the principal may not describe.
func (s *survey) findHanging(ctx context.Context, partitions []*Partition, states map[*Replica]transactionState) {
	partitions = slices.DeleteFunc(slices.Clone(partitions), func(p *Partition) bool {
		leader := states[p.Replica(p.Leader)]
		// If the transaction is open on only some replicas, rebuilding those loses nothing, whereas an abort might.
		stuck := slices.ContainsFunc(p.Replicas, func(r *Replica) bool { return r.Reason == StuckTransaction })
		return stuck || leader.lastStable >= leader.highWatermark
	})
	before := s.oldestOpen(ctx, partitions)
	if len(before) == 0 {
		return
	}
	var producers []int64
	for _, t := range before {
		producers = append(producers, t.producer)
	}
	idle, err := s.idleProducers(ctx, producers)
	var suspects []*Partition
	for p, t := range before {
		if idle[t.producer] {
			suspects = append(suspects, p)
		} else if err != nil {
			p.Replica(p.Leader).TransactionsErr = err
		}
	}
	for p, t := range s.oldestOpen(ctx, suspects) {
		for _, r := range p.Replicas {
			if t == before[p] && r.State == Intact {
				r.State, r.Reason = Inconsistent, HangingTransaction
				r.Transaction = t.firstOffset
			}
		}
	}
}

// oldestOpen asks each leader for the producers of its partitions. A partition without an open transaction has no entry.
func (s *survey) oldestOpen(ctx context.Context, partitions []*Partition) map[*Partition]openTransaction {
	byLeader := map[int32]map[lookup.Partition]*Partition{}
	for _, p := range partitions {
		if byLeader[p.Leader] == nil {
			byLeader[p.Leader] = map[lookup.Partition]*Partition{}
		}
		byLeader[p.Leader][p.id()] = p
	}
	oldest := map[*Partition]openTransaction{}
	for leader, led := range byLeader {
		ids := slices.Collect(maps.Keys(led))
		for i, got := range lookup.Producers(ctx, s.nodes[leader], ids) {
			p := led[ids[i]]
			if got.Err != nil {
				p.Replica(leader).TransactionsErr = got.Err
			}
			for _, producer := range got.Active {
				first := producer.CurrentTxnStartOffset
				if known, ok := oldest[p]; first >= 0 && (!ok || first < known.firstOffset) {
					oldest[p] = openTransaction{producer.ProducerID, first}
				}
			}
		}
	}
	return oldest
}

// idleProducers returns the producers that have no transaction under way, according to each coordinator that lists them.
// The error is that of a broker which did not respond.
func (s *survey) idleProducers(ctx context.Context, producers []int64) (idle map[int64]bool, failure error) {
	idle = map[int64]bool{}
	for _, n := range s.nodes {
		if n.err != nil {
			continue // a broker that is down coordinates nothing
		}
		req := kmsg.NewPtrListTransactionsRequest()
		req.ProducerIDFilters = producers
		resp, err := req.RequestWith(ctx, n)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			failure = err
			continue
		}
		for _, t := range resp.TransactionStates {
			ended := slices.Contains([]string{"Empty", "CompleteCommit", "CompleteAbort"}, t.TransactionState)
			earlier, listed := idle[t.ProducerID]
			idle[t.ProducerID] = ended && (earlier || !listed)
		}
	}
	return idle, failure
}
