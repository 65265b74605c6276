// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/internal/lookup"
	"tiergate/internal/remoterecord"
)

const (
	// TailRecords is how far from its end a Tail reads a partition of the metadata topic. That is about 3 MB. The topic can
	// have millions of records, and grows fastest while copies fail.
	TailRecords = 20_000
	// tailsAtOnce bounds the partitions of the metadata topic that are read at a time.
	tailsAtOnce = 8
)

// ID names a partition as the metadata topic does.
type ID struct {
	Topic     [16]byte
	Partition int32
}

// Tail follows the end of the metadata topic. The zero value is ready, and one goroutine at a time may use it.
type Tail struct {
	topicID [16]byte
	sources map[int32]*recent
}

// recent is what has been read of one partition of the metadata topic.
type recent struct {
	next   int64
	copies map[ID]Copies
	record remoterecord.Record
}

// Read returns the latest copies of the wanted partitions. A partition is absent if its records could not be read up to
// the end, and has the zero value if it has no recent records. The error is the first reason for an absence.
//
// The next call continues where this one has ended. It forgets the partitions of the metadata topic that it does not need.
func (t *Tail) Read(ctx context.Context, cluster kmsg.Requestor, broker func(node int32) kmsg.Requestor, wanted []ID) (map[ID]Copies, error) {
	topic, err := Describe(ctx, cluster)
	if err != nil {
		return nil, err
	}
	if topic.ID != t.topicID || t.sources == nil {
		*t = Tail{topicID: topic.ID, sources: map[int32]*recent{}}
	}
	bySource := map[int32][]ID{}
	for _, id := range wanted {
		index := tiered.MetadataPartition(id.Topic, id.Partition, len(topic.Sources))
		bySource[index] = append(bySource[index], id)
	}
	maps.DeleteFunc(t.sources, func(index int32, _ *recent) bool { return bySource[index] == nil })

	var mu sync.Mutex
	found := make(map[ID]Copies, len(wanted))
	var readers errgroup.Group
	readers.SetLimit(tailsAtOnce)
	for index, ids := range bySource {
		if t.sources[index] == nil {
			t.sources[index] = &recent{}
		}
		of, source := t.sources[index], lookup.Partition{Topic: codec.RemoteLogMetadata, Index: index}
		readers.Go(func() error {
			err := ErrNoLeader
			if leader := topic.Sources[index].Leader; leader >= 0 {
				err = of.catchUp(ctx, broker(leader), source, topic.ID)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", source, err)
			}
			mu.Lock()
			defer mu.Unlock()
			for _, id := range ids {
				found[id] = of.copies[id]
			}
			return nil
		})
	}
	return found, readers.Wait()
}

// catchUp reads up to the end. What it has read stays valid after an error.
func (r *recent) catchUp(ctx context.Context, leader kmsg.Requestor, source lookup.Partition, topicID [16]byte) error {
	start, err := requestOffset(ctx, leader, lookup.Consumer, source, codec.EarliestTimestamp)
	if err != nil {
		return err
	}
	end, err := requestOffset(ctx, leader, lookup.Consumer, source, codec.LatestTimestamp)
	if err != nil {
		return err
	}
	// A record that is skipped may end a copy, so nothing from before it counts.
	from := max(start, end-TailRecords)
	if r.copies == nil || r.next < from || r.next > end || len(r.copies) > TailRecords {
		r.next = from
		r.copies = map[ID]Copies{}
	}
	for r.next < end && err == nil {
		r.next, err = fetch(ctx, leader, source, topicID, r.next, r)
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
	id := ID{r.record.Topic, r.record.Partition}
	if copies, known := r.copies[id]; known || r.record.Key == remoterecord.KeySegment {
		copies.Add(&r.record)
		r.copies[id] = copies
	}
	return nil
}
