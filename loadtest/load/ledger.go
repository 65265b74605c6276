// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"

	"tiergate/loadtest/report"
)

// ledger records what was sent to one topic. Its methods are safe for concurrent use.
type ledger struct {
	run uint64 // in every record's value
	// mayLose is set if acknowledged records may be lost, as with acks=0. mayDouble is set if records may arrive twice
	// or out of order, as without idempotence.
	mayLose, mayDouble bool

	mu      sync.Mutex
	streams map[streamKey]*stream
}

type streamKey struct {
	producer  uint32
	partition int32
}

// stream is what one producer sent to one partition.
type stream struct {
	// next is the number of the next record. The producer increments it before it sends.
	next atomic.Uint64

	mu sync.Mutex
	// Records in acked must arrive, and records in aborted must not. All others may arrive or not.
	acked, aborted bitmap
	sent           int64
}

func newLedger(run uint64) *ledger { return &ledger{run: run, streams: make(map[streamKey]*stream)} }

// stream returns the stream of a producer in a partition.
func (l *ledger) stream(producer uint32, partition int32) *stream {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := streamKey{producer, partition}
	if l.streams[k] == nil {
		l.streams[k] = &stream{}
	}
	return l.streams[k]
}

// sent is the number of records that must arrive.
func (l *ledger) sent() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	total := int64(0)
	for _, s := range l.streams {
		s.mu.Lock()
		total += s.sent
		s.mu.Unlock()
	}
	return total
}

// take returns the number of the next record.
func (s *stream) take() uint64 { return s.next.Add(1) - 1 }

// ack records that the broker has a record.
func (s *stream) ack(number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.acked.add(number) {
		s.sent++
	}
}

// abort records that a record must not arrive.
func (s *stream) abort(number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.aborted.add(number)
}

// isAborted reports whether a record must not arrive.
func (s *stream) isAborted(number uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.aborted.has(number)
}

// bitmap is a set of numbers. It grows as needed.
type bitmap []uint64

func (b *bitmap) add(n uint64) (was bool) {
	word, bit := n/64, uint64(1)<<(n%64)
	for uint64(len(*b)) <= word {
		*b = append(*b, 0)
	}
	was = (*b)[word]&bit != 0
	(*b)[word] |= bit
	return was
}

func (b bitmap) has(n uint64) bool { return n/64 < uint64(len(b)) && b[n/64]&(1<<(n%64)) != 0 }

// without counts the numbers below end that are in b and not in o, and returns the first.
func (b bitmap) without(o bitmap, end uint64) (count int64, first uint64) {
	for i, w := range b {
		from := uint64(i) * 64
		if from >= end {
			break
		}
		if end-from < 64 {
			w &= 1<<(end-from) - 1
		}
		if i < len(o) {
			w &^= o[i]
		}
		if w != 0 && count == 0 {
			first = from + uint64(bits.TrailingZeros64(w))
		}
		count += int64(bits.OnesCount64(w))
	}
	return count, first
}

// reading records what arrived at one consumer, or at the members of one group, in one pass
// over a topic or a part of it. Its methods are safe for concurrent use.
type reading struct {
	ledger *ledger

	mu      sync.Mutex
	streams map[streamKey]*seen
	latest  *seen // of the previous record: consecutive records are mostly of one stream
	key     streamKey
	corrupt int64
	notes   []string
}

// seen records what has arrived of one stream.
type seen struct {
	of                            *stream
	numbers                       bitmap
	received, doubled, outOfOrder int64
	phantom                       int64  // records that were aborted or never sent
	end                           uint64 // one above the highest number that arrived
}

func newReading(l *ledger) *reading { return &reading{ledger: l, streams: make(map[streamKey]*seen)} }

// arrived records that a consumer received a record, and returns its stamp. Records of a
// partition arrive in the order of their offsets.
func (r *reading) arrived(partition int32, offset int64, value []byte) (stamp, error) {
	st, err := readStamp(value)
	if err == nil && (st.run != r.ledger.run || st.partition != partition) {
		err = fmt.Errorf("a record of run %x, partition %d, in run %x", st.run, st.partition, r.ledger.run)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.corrupt++
		r.note("partition %d, offset %d: %v", partition, offset, err)
		return st, err
	}
	s := r.stream(streamKey{st.producer, partition})
	if what := s.arrive(st.number); what != "" && (!r.ledger.mayDouble || s.phantom > 0) {
		r.note("partition %d, offset %d: record %d of producer %d %s", partition, offset, st.number, st.producer, what)
	}
	return st, nil
}

// stream returns what arrived of a stream. The caller holds r.mu.
func (r *reading) stream(k streamKey) *seen {
	if r.latest != nil && r.key == k {
		return r.latest
	}
	s := r.streams[k]
	if s == nil {
		s = &seen{of: r.ledger.stream(k.producer, k.partition)}
		r.streams[k] = s
	}
	r.latest, r.key = s, k
	return s
}

// arrive records the arrival of a record, and returns what is wrong with it, or "".
func (s *seen) arrive(number uint64) string {
	s.received++
	switch {
	case number >= s.of.next.Load() || s.of.isAborted(number):
		s.phantom++
		return "was aborted or never sent"
	case s.numbers.add(number):
		s.doubled++
		return "arrived twice"
	case number+1 < s.end:
		s.outOfOrder++
		return fmt.Sprintf("arrived after record %d", s.end-1)
	}
	s.end = number + 1
	return ""
}

// note keeps the first few faults. The caller holds r.mu.
func (r *reading) note(format string, args ...any) {
	if len(r.notes) < 5 {
		r.notes = append(r.notes, fmt.Sprintf(format, args...))
	}
}

// extent says how far a reading went.
type extent uint8

const (
	// A whole reading reaches the end of the partitions, so all acknowledged records must have arrived.
	whole extent = iota
	// A partial reading ends earlier, so only the acknowledged records before its last record must have arrived.
	partial
)

// each runs f with every stream of the ledger, and what arrived of it.
func (r *reading) each(f func(streamKey, *seen)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ledger.mu.Lock()
	defer r.ledger.mu.Unlock()
	for k, of := range r.ledger.streams {
		s := r.streams[k]
		if s == nil {
			s = &seen{of: of}
		}
		f(k, s)
	}
}

// missing counts the acknowledged records below end that did not arrive, and returns the first.
func (s *seen) missing(end uint64) (count int64, first uint64) {
	s.of.mu.Lock()
	defer s.of.mu.Unlock()
	return s.of.acked.without(s.numbers, end)
}

// result compares what arrived with what was sent, in the partitions for which mine returns true. Producers and
// consumers must have finished.
func (r *reading) result(x extent, mine func(partition int32) bool) report.Counts {
	c := report.Counts{Corrupt: r.corrupt, Received: r.corrupt}
	r.each(func(k streamKey, s *seen) {
		if !mine(k.partition) {
			return
		}
		c.Received += s.received
		c.Corrupt += s.phantom
		if r.ledger.mayDouble {
			c.DuplicatesAllowed += s.doubled
		} else {
			c.Duplicated += s.doubled
			c.Reordered += s.outOfOrder
		}
		end := s.of.next.Load()
		if x == partial {
			end = s.end
		}
		if n, first := s.missing(end); n > 0 && !r.ledger.mayLose {
			c.Lost += n
			r.note("partition %d: %d records of producer %d were acknowledged and never arrived, the first one is %d", k.partition, n, k.producer, first)
		}
	})
	return c
}

// missing counts acknowledged records that have not arrived yet.
func (r *reading) missing() int64 {
	total := int64(0)
	r.each(func(_ streamKey, s *seen) {
		n, _ := s.missing(s.of.next.Load())
		total += n
	})
	return total
}

// faults returns the first faults.
func (r *reading) faults() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.notes)
}

func all(int32) bool { return true }
