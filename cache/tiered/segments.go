// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tiered

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
)

// Segments.Log returns these errors if the segments of a partition form no log.
var (
	// ErrNoSegment means that no copy has finished, or that all segments are deleted.
	ErrNoSegment = errors.New("remote storage has no segment of it")
	// ErrGap means that some offsets between two segments are in no segment.
	ErrGap = errors.New("its remote log has a gap")
	// ErrAmbiguous means that segments of two different histories end where the newer segments begin.
	ErrAmbiguous = errors.New("its remote segments are of histories that cannot be told apart")
)

// ErrFull is returned by Segments.Apply when a segment exceeds the limit.
var ErrFull = errors.New("too many remote segments")

// Segments collects the remote segments of chosen partitions from all records of their metadata partition. A segment
// takes about 150 bytes until its deletion begins. It is not safe for concurrent use.
type Segments struct {
	partitions map[partitionID]map[UUID]*remoteSegment
	// deleted has an entry for each partition of KeepDeleted.
	deleted map[partitionID]*deletedSegments
	// from has an entry for each partition of Ignore.
	from map[partitionID]int64
	room int
	rec  record
}

// deletedSegments are the finished segments whose deletion has begun, and that end at or above from.
type deletedSegments struct {
	from     int64
	segments []*remoteSegment
}

type remoteSegment struct {
	// epochs are sorted. The first epoch begins at start, or above it if the log start was higher at the time of the
	// copy.
	epochs                   []EpochOffset
	start, end, maxTimestamp int64
	size                     int32
	finished                 bool
}

func (s *remoteSegment) first() EpochOffset { return s.epochs[0] }

// epochAt returns the leader epoch of an offset in the segment.
func (s *remoteSegment) epochAt(offset int64) int32 {
	i := len(s.epochs) - 1
	for i > 0 && s.epochs[i].Offset > offset {
		i--
	}
	return s.epochs[i].Epoch
}

// NewSegments returns a collection for at most limit segments.
func NewSegments(limit int) *Segments {
	return &Segments{
		partitions: map[partitionID]map[UUID]*remoteSegment{}, deleted: map[partitionID]*deletedSegments{},
		from: map[partitionID]int64{}, room: limit,
	}
}

// Choose selects a partition whose segments are collected. It must be called before the first Apply.
func (x *Segments) Choose(topic UUID, partition int32) {
	x.partitions[partitionID{topic, partition}] = map[UUID]*remoteSegment{}
}

// Ignore leaves out the segments of a chosen partition that end below an offset. It must be called before the first Apply.
func (x *Segments) Ignore(topic UUID, partition int32, below int64) {
	x.from[partitionID{topic, partition}] = below
}

// KeepDeleted makes Uploads also return the deleted segments of a chosen partition that end at or above an offset. They count
// toward the limit. It must be called before the first Apply.
func (x *Segments) KeepDeleted(topic UUID, partition int32, from int64) {
	x.deleted[partitionID{topic, partition}] = &deletedSegments{from: from}
}

// Upload is a segment whose copy has finished.
type Upload struct {
	// Epochs have the first offset of each leader epoch, in order. There is at least one. They must not be changed.
	Epochs []EpochOffset
	// End is the offset after the last record.
	End int64
	// Deleted means that the deletion of the segment has begun.
	Deleted bool
}

// Uploads returns the segments of a partition, of all histories, sorted by their first offset.
func (x *Segments) Uploads(topic UUID, partition int32) (uploads []Upload) {
	id := partitionID{topic, partition}
	for _, s := range x.partitions[id] {
		if s.finished {
			uploads = append(uploads, Upload{Epochs: s.epochs, End: s.end + 1})
		}
	}
	if deleted := x.deleted[id]; deleted != nil {
		for _, s := range deleted.segments {
			uploads = append(uploads, Upload{Epochs: s.epochs, End: s.end + 1, Deleted: true})
		}
	}
	slices.SortFunc(uploads, func(a, b Upload) int { return cmp.Compare(a.Epochs[0].Offset, b.Epochs[0].Offset) })
	return uploads
}

// Apply processes the value of the next record. After an error, the results for all partitions are invalid.
func (x *Segments) Apply(value []byte) error {
	r := &x.rec
	if err := parse(value, r); err != nil {
		return err
	}
	segments := x.partitions[partitionID{r.Topic, r.Partition}]
	switch known := segments[r.Segment]; {
	case segments == nil:
	case r.Key == KeyPartitionDelete:
		x.room += len(segments)
		clear(segments)
	case r.Key == KeySegment && known == nil && r.End >= x.from[partitionID{r.Topic, r.Partition}]:
		if x.room--; x.room < 0 {
			return ErrFull
		}
		epochs, err := r.epochs()
		segments[r.Segment] = &remoteSegment{epochs: epochs, start: r.Start, end: r.End, maxTimestamp: r.MaxTimestamp, size: r.Size}
		return err
	case r.Key == KeySegment || known == nil: // The record was sent twice, or its segment is deleted or ignored.
	case r.State == CopyFinished:
		known.finished = true
	default:
		delete(segments, r.Segment)
		if kept := x.deleted[partitionID{r.Topic, r.Partition}]; kept != nil && known.finished && known.end >= kept.from {
			kept.segments = append(kept.segments, known)
		} else {
			x.room++
		}
	}
	return nil
}

// epochs returns the leader epochs that have records in the segment (RemoteLogManager.buildFilteredLeaderEpochMap).
func (r *record) epochs() ([]EpochOffset, error) {
	slices.SortFunc(r.Epochs, func(a, b EpochOffset) int { return cmp.Compare(a.Epoch, b.Epoch) })
	var epochs []EpochOffset
	for i, e := range r.Epochs {
		next := EpochOffset{math.MaxInt32, r.End + 1}
		if i+1 < len(r.Epochs) {
			next = r.Epochs[i+1]
		}
		if e.Epoch < 0 || e.Offset < r.Start || e.Offset > next.Offset || e.Epoch == next.Epoch {
			return nil, fmt.Errorf("remote log metadata record: leader epoch %d at offset %d in the segment from %d to %d", e.Epoch, e.Offset, r.Start, r.End)
		}
		if e.Offset < next.Offset {
			epochs = append(epochs, e)
		}
	}
	if len(epochs) == 0 {
		return nil, fmt.Errorf("remote log metadata record: no leader epoch in the segment from %d to %d", r.Start, r.End)
	}
	return epochs, nil
}

// Log describes the records of a partition that are in remote storage.
type Log struct {
	// Epochs have the first offset of each leader epoch, in order. The first is the log start.
	Epochs []EpochOffset
	// End is the offset after the last record.
	End int64
	// MaxTimestamp is the highest timestamp of any record, in milliseconds. It is negative if no record has one.
	MaxTimestamp int64
	// FirstSegmentEnd is the offset after the oldest segment.
	FirstSegmentEnd int64
}

// Log returns the log that the finished segments of a partition form. It starts at the newest leader epoch, and follows
// that history backwards. After an unclean election, some segments can belong to a history that the log has lost. These
// are left out.
//
// If two segments have the same leader epoch at an offset, they have the same records up to that offset. So an older
// segment continues the log if it shares an offset and that offset's epoch with the log, or if it ends in the epoch
// with which the log begins. If that epoch begins exactly at a segment boundary, nothing links the two sides. Then all
// older segments that reach the boundary must agree on the epoch in front of it.
func (x *Segments) Log(topic UUID, partition int32) (Log, error) {
	var below []*remoteSegment
	for _, s := range x.partitions[partitionID{topic, partition}] {
		if s.finished {
			below = append(below, s)
		}
	}
	if len(below) == 0 {
		return Log{}, ErrNoSegment
	}
	slices.SortFunc(below, func(a, b *remoteSegment) int { return cmp.Or(cmp.Compare(b.end, a.end), cmp.Compare(a.start, b.start)) })
	// If several segments end in the newest epoch, MaxFunc returns the first, which has the highest end.
	s := slices.MaxFunc(below, func(a, b *remoteSegment) int { return cmp.Compare(a.epochAt(a.end), b.epochAt(b.end)) })
	log := Log{End: s.end + 1, MaxTimestamp: -1}
	var reaching []*remoteSegment // the segments that contain the offset just below the log's current start
	for from := (EpochOffset{-1, log.End}); s != nil; {
		log.prepend(s, from.Offset)
		if from = s.first(); from.Offset > s.start {
			break // the records below were deleted
		}
		for ; len(below) > 0 && below[0].end >= from.Offset-1; below = below[1:] {
			reaching = append(reaching, below[0])
		}
		reaching = slices.DeleteFunc(reaching, func(s *remoteSegment) bool { return s.first().Offset >= from.Offset })
		var err error
		if s, err = continuation(reaching, from); err != nil {
			return Log{}, err
		}
		if s == nil && len(below) > 0 {
			return Log{}, fmt.Errorf("%w: no segment has the offsets %d to %d", ErrGap, below[0].end+1, from.Offset-1)
		}
	}
	slices.Reverse(log.Epochs)
	return log, nil
}

// prepend adds to the log the part of a segment that is below an offset. While the log is built, its epochs are in
// reverse order.
func (log *Log) prepend(s *remoteSegment, below int64) {
	log.MaxTimestamp = max(log.MaxTimestamp, s.maxTimestamp)
	log.FirstSegmentEnd = s.end + 1
	for _, e := range slices.Backward(s.epochs) {
		switch last := len(log.Epochs) - 1; {
		case e.Offset >= below:
		case last >= 0 && log.Epochs[last].Epoch == e.Epoch:
			log.Epochs[last] = e
		default:
			log.Epochs = append(log.Epochs, e)
		}
	}
}

// continuation returns the segment that continues the log below from, or nil if there is none.
func continuation(reaching []*remoteSegment, from EpochOffset) (older *remoteSegment, err error) {
	for _, s := range reaching {
		switch epoch := s.epochAt(from.Offset - 1); {
		case epoch == from.Epoch || s.end >= from.Offset && s.epochAt(from.Offset) == from.Epoch:
			return s, nil
		case epoch > from.Epoch:
		case older == nil:
			older = s
		case older.epochAt(from.Offset-1) != epoch:
			err = fmt.Errorf("%w: offset %d has the leader epochs %d and %d", ErrAmbiguous, from.Offset-1, older.epochAt(from.Offset-1), epoch)
		}
	}
	return older, err
}
