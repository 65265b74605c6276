// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// Follower keeps the segments of some partitions up to date. Unlike a Reader, it reads each record only once, so it holds the
// segments of all these partitions at the same time. One goroutine at a time may use it.
type Follower struct {
	// Wanted has the partitions, each with the offset from which its deleted segments are kept too. It must not change.
	Wanted map[ID]int64
	// MaxSegments bounds the memory, at about 150 bytes for a segment.
	MaxSegments int
	// OnProgress counts the records that were read. One goroutine at a time calls it.
	OnProgress func(read int64)

	topic   Topic
	err     error
	sources map[int32]*position

	// mu guards the other fields during a Read.
	mu       sync.Mutex
	segments *tiered.Segments
	copies   map[ID]*Copies
	record   tiered.Record
	read     int64
}

// position is how far a Follower has read one partition of the metadata topic.
type position struct {
	source      lookup.Partition
	first, next int64
	// err says why the last Read has not reached the end. broken means that what was read is no longer valid.
	err    error
	broken bool
}

// History is what the metadata topic says of one partition.
type History struct {
	// Segments is valid until the next Read.
	Segments *tiered.Segments
	Copies   Copies
	// HeadLost means that older segments may be missing, because the first records of the metadata topic are deleted.
	HeadLost bool
}

// History returns the state of a wanted partition at the last Read, or the reason why it is not known.
func (f *Follower) History(id ID) (History, error) {
	if f.err != nil {
		return History{}, f.err
	}
	at := f.sources[tiered.MetadataPartition(id.Topic, id.Partition, len(f.topic.Sources))]
	if at.err != nil {
		return History{}, fmt.Errorf("%s: %w", at.source, at.err)
	}
	return History{Segments: f.segments, Copies: *f.copies[id], HeadLost: at.first > 0}, nil
}

// IsLasting reports whether another Read would fail with the same error.
func IsLasting(err error) bool { return isLasting(err) }

// Read continues up to the present end of the metadata topic. It does not retry, and leaves the timeouts to the requestors.
func (f *Follower) Read(ctx context.Context, cluster kmsg.Requestor, broker func(node int32) kmsg.Requestor) {
	topic, err := Describe(ctx, cluster)
	f.err = err
	if err != nil {
		return
	}
	broken := topic.ID != f.topic.ID || len(topic.Sources) != len(f.topic.Sources)
	for _, at := range f.sources {
		broken = broken || at.broken
	}
	f.topic = topic
	if broken {
		f.reset()
	}

	byLeader := map[int32][]*position{}
	for index, at := range f.sources {
		switch leader := topic.Sources[index].Leader; {
		case isLasting(at.err): // A part of a response may have been applied.
		case leader < 0:
			at.err = ErrNoLeader
		default:
			byLeader[leader] = append(byLeader[leader], at)
		}
	}
	var readers sync.WaitGroup
	for leader, led := range byLeader {
		readers.Go(func() { f.readLeader(ctx, broker(leader), led) })
	}
	readers.Wait()
}

func (f *Follower) reset() {
	f.segments = tiered.NewSegments(f.MaxSegments)
	f.copies = map[ID]*Copies{}
	f.sources = map[int32]*position{}
	for id, deletedFrom := range f.Wanted {
		f.segments.Choose(id.Topic, id.Partition)
		f.segments.KeepDeleted(id.Topic, id.Partition, deletedFrom)
		f.copies[id] = &Copies{}
		index := tiered.MetadataPartition(id.Topic, id.Partition, len(f.topic.Sources))
		f.sources[index] = &position{source: lookup.Partition{Topic: codec.RemoteLogMetadata, Index: index}, next: -1}
	}
}

func (f *Follower) readLeader(ctx context.Context, leader kmsg.Requestor, led []*position) {
	ids := make([]lookup.Partition, len(led))
	for i, at := range led {
		ids[i] = at.source
	}
	var ends []lookup.Offset
	starts, err := lookup.ListOffsets(ctx, leader, lookup.Consumer, lookup.Rows(ids, codec.EarliestTimestamp))
	if err == nil {
		ends, err = lookup.ListOffsets(ctx, leader, lookup.Consumer, lookup.Rows(ids, codec.LatestTimestamp))
	}
	for i, at := range led {
		switch {
		case err != nil:
			at.err = err
		case !starts[i].Known() || !ends[i].Known():
			at.err = cmp.Or(starts[i].Err, ends[i].Err, lookup.ErrOmitted)
		default:
			at.err = f.catchUp(ctx, leader, at, starts[i].Offset, ends[i].Offset)
		}
	}
}

func (f *Follower) catchUp(ctx context.Context, leader kmsg.Requestor, at *position, start, end int64) (err error) {
	if at.next < 0 {
		at.first, at.next = start, start
	}
	// A record that is skipped may have deleted a segment.
	if at.broken = at.next < start || at.next > end; at.broken {
		return fmt.Errorf("it has the offsets from %d up to %d, after it was read up to %d", start, end, at.next)
	}
	for at.next < end && err == nil {
		at.next, err = fetch(ctx, leader, at.source, f.topic.ID, at.next, f)
	}
	return err
}

// Apply takes the value of the next record. It is exported only to implement applier.
func (f *Follower) Apply(value []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.read++
	f.OnProgress(f.read)
	if err := f.record.Parse(value); err != nil {
		return err
	}
	copies := f.copies[ID{f.record.Topic, f.record.Partition}]
	if copies == nil {
		return nil
	}
	copies.Add(&f.record)
	return f.segments.Apply(value)
}
