// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

var seedFlag = flag.Uint64("seed", 1, "seed of the random histories; 0: a new one")

// history is a partition with producers that write at random.
type history struct {
	*partition
	random     *rand.Rand
	producers  []*producer
	abortShare float64
	local      int64 // the earliest local offset, without DeleteRecords
}

func newHistory(c *proxiedLab, p *partition, seed uint64) *history {
	random := rand.New(rand.NewPCG(seed, uint64(p.index)))
	return &history{partition: p, random: random, abortShare: random.Float64(), producers: []*producer{c.plainProducer(p)}}
}

// addProducers adds an idempotent producer and one to three transactional ones.
func (h *history) addProducers(c *proxiedLab) error {
	w, err := c.idempotentProducer(h.partition)
	h.producers = append(h.producers, w)
	for n := 1 + h.random.IntN(3); n > 0 && err == nil; n-- {
		w, err = c.transactionalProducer(h.partition)
		w.restarts = true
		h.producers = append(h.producers, w)
	}
	return err
}

// advance has random producers write a batch or end their transaction, least to twice as many times.
func (h *history) advance(least int) error {
	for range least + h.random.IntN(least+1) {
		var err error
		if w := h.producers[h.random.IntN(len(h.producers))]; w.open != nil && h.random.IntN(3) > 0 {
			err = h.endTransaction(w)
		} else {
			err = w.write(1+h.random.IntN(5), 50+h.random.IntN(300))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (h *history) endTransaction(w *producer) error {
	if h.random.Float64() < h.abortShare {
		return w.abort()
	}
	return w.commit()
}

func (h *history) endTransactions() error {
	for _, w := range h.producers {
		if w.open != nil {
			if err := h.endTransaction(w); err != nil {
				return err
			}
		}
	}
	return nil
}

// deleteRecords moves the log start of some histories: mostly into the part that is remote only,
// and sometimes above it.
func (h *history) deleteRecords(c *proxiedLab) error {
	switch n := h.random.IntN(20); {
	case n < 5:
		h.start = h.random.Int64N(h.local)
	case n == 5:
		h.start = h.local + h.random.Int64N(h.end-h.local)
	default:
		return nil
	}
	var before kadm.Offsets
	before.AddOffset(h.topic, h.index, h.start, -1)
	return c.Poll("DeleteRecords", func(ctx context.Context) error {
		deleted, err := c.Admin().DeleteRecords(ctx, before)
		return cmp.Or(err, deleted.Error())
	})
}

// spanning returns the transactions that begin below an offset and end at or above it.
func (p *partition) spanning(offset int64) (committed, aborted int) {
	for _, w := range p.records {
		switch txn := w.transaction; {
		case txn == nil || txn.first != w.offset || txn.first >= offset || txn.marker < offset:
		case txn.aborted:
			aborted++
		default:
			committed++
		}
	}
	return committed, aborted
}

// randomHistories rebuilds a broker with many partitions that each have another history. The old
// leader and the rebuilt replica must both deliver exactly what was written.
//
// No transaction spans the earliest local offset. Kafka's own start there delivers aborted records
// too, and tiergate has no safer offset to respond with. Transactions span all later segment boundaries at random.
func randomHistories(c *proxiedLab) {
	seed := cmp.Or(*seedFlag, rand.Uint64())
	c.T.Logf("-seed %d", seed)
	all := c.createTopic("histories", 208, smallSegment, 1, 2)
	var histories []*history
	for _, p := range all {
		histories = append(histories, newHistory(c, p, seed))
	}
	each(c, histories, func(h *history) error { return h.addProducers(c) })
	each(c, histories, func(h *history) error {
		err := errors.Join(h.advance(4), h.endTransactions())
		h.local = h.end
		return err
	})
	c.deleteLocally(all, 1, 2)

	for _, leader := range []int32{2, 1} {
		each(c, histories, func(h *history) error { return h.advance(4) })
		var moved []*partition
		for _, h := range histories {
			if h.leader != leader && (leader == 1 || h.random.IntN(2) == 0) {
				moved = append(moved, h.partition)
			}
		}
		c.elect(moved, leader)
	}
	each(c, histories, func(h *history) error { return errors.Join(h.advance(5), h.deleteRecords(c)) })

	c.AwaitFullISRs(c.Brokers())
	c.Must(c.WipeDisk(c.Ctx, 2, all[0].topic))
	each(c, histories, func(h *history) error { return h.advance(1) })
	started := make(chan error, 1)
	go func() { started <- c.Node(2).Start(c.Ctx) }()
	// Partitions are written in turn from the broker's start until all of them are in sync.
	const group = 16
	rounds := 0
	c.Await("the rebuilt broker to be in sync", func(ctx context.Context) error {
		each(c, histories[rounds*group%len(histories):][:group], func(h *history) error { return h.advance(1) })
		rounds++
		return c.hasISR(ctx, all, 1, 2)
	})
	c.Must(<-started)
	each(c, histories, (*history).endTransactions)
	c.AwaitFullISRs(c.Brokers())

	c.wantRecords(all...)
	c.elect(all, 2)
	c.wantRecords(all...)
	c.T.Logf("%d times a partition was written during the rebuild", rounds*group)
	checkStarts(c, histories)
}

// checkStarts compares tiergate's decisions with the rebuilt logs, and checks that the histories
// have exercised both results of the guard.
func checkStarts(c *proxiedLab, histories []*history) {
	decisions := c.decisions(1, histories[0].topic)
	outcomes := map[string]int{}
	records, acrossCommit := 0, 0
	for _, h := range histories {
		records += len(h.records)
		d, ok := decisions[h.index]
		if !ok {
			// A follower requests no -4 if the leader has the log start locally.
			if h.start < h.local {
				c.T.Errorf("%v: no decision, with log start %d and earliest local offset %d", h, h.start, h.local)
			}
			outcomes["no request"]++
			continue
		}
		outcomes[d.Outcome]++
		if first := c.segments(2, h.partition)[0]; first != d.Start {
			c.T.Errorf("%v: the follower's log starts at %d, after %+v", h, first, d)
		}
		committed, aborted := h.spanning(d.Start)
		if aborted > 0 {
			c.T.Errorf("%v: an aborted transaction spans the start of %+v", h, d)
		}
		if committed > 0 {
			acrossCommit++
		}
		if skipped := d.Outcome == "skipped"; skipped != (d.Start > h.local) || d.Start < h.local || d.Skipped != d.Start-h.local {
			c.T.Errorf("%v: %+v, with the earliest local offset %d", h, d, h.local)
		}
		if d.Outcome == "aborted_transaction" && !slices.ContainsFunc(c.segments(1, h.partition), func(base int64) bool {
			// The guard also refuses a transaction whose marker is the last uploaded record.
			_, across := h.spanning(base)
			_, upTo := h.spanning(base - 1)
			return across+upTo > 0
		}) {
			c.T.Errorf("%v: %+v, but no aborted transaction reaches the end of a segment", h, d)
		}
	}
	c.T.Logf("%d histories with %d records: %v; %d starts inside a committed transaction", len(histories), records, outcomes, acrossCommit)
	if outcomes["skipped"] < len(histories)/4 || outcomes["aborted_transaction"] < 5 || acrossCommit < 5 {
		c.T.Errorf("want a quarter skipped, 5 with aborted_transaction, and 5 starts inside a committed transaction")
	}
}
