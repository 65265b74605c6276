// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuildlab

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/internal/program"
	"tiergate/loadtest/rig/cluster"
)

const (
	// A running producer writes records of liveBytes, one every liveEvery.
	liveBytes = 1 << 10
	liveEvery = 10 * time.Millisecond
)

// ledger has every record that the brokers have acknowledged.
type ledger struct {
	mu      sync.Mutex
	records map[partition][]entry
	err     error
}

type partition struct {
	topic string
	index int32
}

type entry struct {
	offset     int64
	crc, bytes uint32
}

func (g *ledger) add(r *kgo.Record, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.err = cmp.Or(g.err, err)
	if err != nil {
		return
	}
	if g.records == nil {
		g.records = map[partition][]entry{}
	}
	p := partition{r.Topic, r.Partition}
	g.records[p] = append(g.records[p], entry{r.Offset, crc32.ChecksumIEEE(r.Value), uint32(len(r.Value))})
}

func (g *ledger) failure() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.err
}

func (g *ledger) of(topic string, index int) []entry {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.records[partition{topic, int32(index)}]
}

// BytesFrom returns the bytes of the values that a topic has from an offset of each partition on.
func (l *Lab) BytesFrom(topic string, offsets []int64) (bytes int64) {
	for p, from := range offsets {
		for _, e := range l.ledger.of(topic, p) {
			if e.offset >= from {
				bytes += int64(e.bytes)
			}
		}
	}
	return bytes
}

// Produce writes to the partitions of the topics in turn, with acks=all, until stop is called.
// stop waits for the acknowledgements, and returns the error of the first record that has failed.
func (l *Lab) Produce(ctx context.Context, topics ...Topic) (stop func() error) {
	var all []partition
	for _, t := range topics {
		for p := range t.Partitions {
			all = append(all, partition{t.Name, int32(p)})
		}
	}
	running, cancel := context.WithCancel(ctx)
	var producer sync.WaitGroup
	producer.Go(func() {
		n := 0
		for range program.Ticks(running, liveEvery) {
			l.produce(ctx, all[n%len(all)].topic, all[n%len(all)].index, liveBytes)
			n++
		}
	})
	return func() error {
		cancel()
		producer.Wait()
		return cmp.Or(l.client.Flush(ctx), l.ledger.failure())
	}
}

// Verify makes a node the leader of the topics. It must deliver what the leaders before it did, and
// every acknowledged record. Producers must be stopped.
func (l *Lab) Verify(ctx context.Context, node int32, topics ...Topic) error {
	for _, t := range topics {
		delivered, err := l.ElectAndCompare(ctx, node, t.Name, int32(t.Partitions), cluster.ReadCommitted)
		if err != nil {
			return err
		}
		for p, got := range delivered[cluster.ReadCommitted] {
			for _, e := range l.ledger.of(t.Name, p) {
				i, found := slices.BinarySearchFunc(got, e.offset, func(r cluster.Record, offset int64) int { return cmp.Compare(r.Offset, offset) })
				if !found || got[i].CRC != e.crc {
					return fmt.Errorf("%s-%d: node %d does not deliver the acknowledged record at offset %d", t.Name, p, node, e.offset)
				}
			}
		}
	}
	return nil
}

// Write writes some records to each partition of a topic, and waits for their acknowledgements.
func (l *Lab) Write(ctx context.Context, t Topic, records int) error {
	for i := range records * t.Partitions {
		l.produce(ctx, t.Name, int32(i%t.Partitions), liveBytes)
	}
	return cmp.Or(l.client.Flush(ctx), l.ledger.failure())
}

// Trim deletes the records of a topic below an offset.
func (l *Lab) Trim(ctx context.Context, t Topic, start int64) error {
	l.ledger.mu.Lock()
	for index := range int32(t.Partitions) {
		p := partition{t.Name, index}
		l.ledger.records[p] = slices.DeleteFunc(l.ledger.records[p], func(e entry) bool { return e.offset < start })
	}
	l.ledger.mu.Unlock()
	return l.DeleteRecords(ctx, t.Name, start)
}
