// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/upstream/lookup"
)

const (
	// TailRecords is how far from its end a Tail reads a partition of the metadata topic if that is wanted in depth, and
	// shallowRecords how far otherwise. A record has about 150 bytes. The topic can have millions of them, and grows
	// fastest while copies fail.
	TailRecords, shallowRecords = 20_000, 200
	// deepRecordsPerRead bounds the older records that one Read requests from a broker.
	deepRecordsPerRead = 3 * TailRecords
	// maxWriteTime allows for the time between an event and the arrival of its record.
	maxWriteTime = 10 * time.Second
)

// ID names a partition as the metadata topic does.
type ID struct {
	Topic     [16]byte
	Partition int32
}

// Tail follows the end of the metadata topic. The zero value is ready, and one goroutine at a time may use it.
type Tail struct {
	topic   Topic
	sources map[int32]*recent
}

// recent is what has been read of one partition of the metadata topic.
type recent struct {
	source lookup.Partition
	next   int64
	copies map[ID]Copies
	record tiered.Record
	// deep is true if reading began TailRecords before the end, or at the start. current is true if the last Read has
	// reached the end.
	wantsDepth, deep, current bool
	// asked is when the end was requested that was last reached, in Unix milliseconds by tiergate's clock, or 0.
	asked int64
}

// SingleReplica reports whether a partition of the topic had only one replica at the last Read.
func (t *Tail) SingleReplica() bool {
	return slices.ContainsFunc(t.topic.Sources, func(s Source) bool { return s.Replicas == 1 })
}

// Copies returns the latest copies of a partition, or the zero value if it has no recent records. ok is false if the last
// Read could not tell.
func (t *Tail) Copies(id ID) (_ Copies, ok bool) {
	if len(t.sources) == 0 {
		return Copies{}, false
	}
	of := t.sources[t.topic.SourceOf(id)]
	if of == nil || !of.current {
		return Copies{}, false
	}
	copies, found := of.copies[id]
	return copies, found || of.deep
}

// Read continues where the last call has ended. wanted yields the partitions, and whether each is wanted in depth. Read
// forgets the partitions of the metadata topic that it does not need. It calls broker on the caller's goroutine, and sends
// one request at a time to each broker. The error is the first reason why a partition is not known.
func (t *Tail) Read(ctx context.Context, cluster kmsg.Requestor, broker func(node int32) kmsg.Requestor, wanted iter.Seq2[ID, bool]) error {
	for _, of := range t.sources {
		of.current, of.wantsDepth = false, false
	}
	topic, err := Describe(ctx, cluster)
	if err != nil {
		return err
	}
	if !topic.isSame(t.topic) {
		t.sources = nil
	}
	t.topic = topic

	needed, byLeader := map[int32]*recent{}, map[int32][]*recent{}
	for id, deep := range wanted {
		index := t.topic.SourceOf(id)
		if needed[index] == nil {
			needed[index] = cmp.Or(t.sources[index], &recent{source: lookup.Partition{Topic: codec.RemoteLogMetadata, Index: index}})
			leader := topic.Sources[index].Leader
			byLeader[leader] = append(byLeader[leader], needed[index])
		}
		needed[index].wantsDepth = needed[index].wantsDepth || deep
	}
	t.sources = needed

	var readers errgroup.Group
	for id, sources := range byLeader {
		if id < 0 {
			readers.Go(func() error { return fmt.Errorf("%s: %w", sources[0].source, ErrNoLeader) })
			continue
		}
		leader := broker(id)
		readers.Go(func() error { return t.readLeader(ctx, leader, sources) })
	}
	return readers.Wait()
}

// readLeader reads the partitions of one broker up to their ends, and those first that are wanted in depth.
func (t *Tail) readLeader(ctx context.Context, leader kmsg.Requestor, sources []*recent) (failed error) {
	var ids []lookup.Partition
	for _, of := range sources {
		ids = append(ids, of.source)
	}
	asked := time.Now().UnixMilli()
	starts, err := lookup.ListOffsets(ctx, leader, lookup.Consumer, lookup.Rows(ids, codec.EarliestTimestamp))
	if err != nil {
		return err
	}
	ends, err := lookup.ListOffsets(ctx, leader, lookup.Consumer, lookup.Rows(ids, codec.LatestTimestamp))
	if err != nil {
		return err
	}
	allowance := int64(deepRecordsPerRead)
	for _, depth := range []bool{true, false} {
		for i, of := range sources {
			if of.wantsDepth != depth {
				continue
			}
			err := cmp.Or(starts[i].Err, ends[i].Err)
			if err == nil {
				allowance -= of.seek(starts[i].Offset, ends[i].Offset, allowance > 0)
				err = of.catchUp(ctx, leader, t.topic.ID, ends[i].Offset)
			}
			switch {
			case err == nil:
				of.current, of.asked = true, asked
			case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, lookup.ErrOmitted):
				return fmt.Errorf("%s: %w", of.source, err) // Further requests would be denied or throttled too.
			default:
				failed = cmp.Or(failed, fmt.Errorf("%s: %w", of.source, err))
			}
		}
	}
	return failed
}

// seek decides where reading continues, and returns how many records that leaves.
func (r *recent) seek(start, end int64, mayDeepen bool) int64 {
	deepen := r.wantsDepth && mayDeepen
	// A record that is skipped may end a copy, so nothing from before it counts.
	lost := r.copies == nil || r.next < max(start, end-TailRecords) || r.next > end || len(r.copies) > TailRecords
	if lost || deepen && !r.deep {
		r.next = max(start, end-shallowRecords)
		if deepen {
			r.next = max(start, end-TailRecords)
		}
		r.deep = deepen || r.next == start
		r.copies = map[ID]Copies{}
		r.asked = 0
	}
	return end - r.next
}

// catchUp reads up to the end. What it has read stays valid after an error.
func (r *recent) catchUp(ctx context.Context, leader kmsg.Requestor, topicID [16]byte, end int64) (err error) {
	for r.next < end && err == nil {
		r.next, err = fetch(ctx, leader, r.source, topicID, r.next, r)
	}
	if errors.Is(err, ErrUnreadable) { // A part of the response was applied.
		r.copies = nil
	}
	return err
}

// Apply implements applier.
func (r *recent) Apply(value []byte) error {
	if value == nil { // A tombstone follows the deletion of a segment.
		return nil
	}
	if err := r.record.Parse(value); err != nil {
		return err
	}
	// The record was written after the last Read, even if the broker's clock is behind.
	r.record.Event = max(r.record.Event, r.asked-maxWriteTime.Milliseconds())
	id := ID{r.record.Topic, r.record.Partition}
	if copies, known := r.copies[id]; known || r.record.Key == tiered.KeySegment {
		copies.Add(&r.record)
		r.copies[id] = copies
	}
	return nil
}
