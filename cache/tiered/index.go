// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tiered

import (
	"cmp"
	"fmt"
	"slices"
)

// Limits bound the memory of an Index. Zero values mean the defaults.
type Limits struct {
	// Partitions bounds the partitions with an uploaded or unfinished segment, including those of deleted topics. The
	// default is 200,000, which take about 50 MB. Once a partition has found no room, every partition that is not in
	// the index is unknown.
	Partitions int
	// Epochs bounds the leader epochs of one partition. Beyond the limit, the oldest epoch is forgotten. The default is
	// 128.
	Epochs int
	// InFlight bounds the segments in flight of one partition. Beyond the limit, the oldest is evicted. The default is
	// 1,024, because on Kafka 3.6 to 3.9 a failing copy leaves one segment behind in each task interval (30 s).
	InFlight int
	// AllInFlight bounds the segments in flight of all partitions together. The default is 100,000, which take about 10
	// MB. Beyond the limit, each new segment evicts the oldest one of its partition, if there is one.
	AllInFlight int
}

func (l Limits) withDefaults() Limits {
	for _, d := range []struct {
		limit *int
		value int
	}{{&l.Partitions, 200_000}, {&l.Epochs, 128}, {&l.InFlight, 1024}, {&l.AllInFlight, 100_000}} {
		if *d.limit <= 0 {
			*d.limit = d.value
		}
	}
	return l
}

// Counts describe what an Index holds now, and what it has read since it was created.
type Counts struct {
	// Partitions counts the partitions that have records. Unknown counts those of them whose offsets are unknown.
	Partitions, Unknown int
	// Epochs counts the leader epochs of all partitions.
	Epochs int
	// InFlight counts the segments whose copy has begun, and that are neither finished nor deleted.
	InFlight int
	// Records counts all records that were read. Refused counts those whose partition found no room. Evictions counts
	// the evicted segments.
	Records, Refused, Evictions uint64
}

// Highest has the highest tiered offsets of a partition.
type Highest struct {
	// Epochs have the highest tiered offset of each leader epoch that uploaded something,
	// newest epoch first.
	Epochs []EpochOffset
	// Cut is set if older epochs were forgotten because of Limits.Epochs.
	Cut bool
}

type partitionID struct {
	topic     UUID
	partition int32
}

// partition is the state of one partition in the index.
type partition struct {
	highest []EpochOffset // sorted by epoch
	cut     bool          // older epochs were forgotten
	lost    bool          // the offsets are permanently unknown
	flights *flights      // nil if no segment is in flight or evicted
}

// flights are the segments in flight of a partition.
type flights struct {
	segments []flight      // in the order in which they began
	evicted  []EpochOffset // the highest offsets of the evicted segments, sorted by epoch
	missed   bool          // an unknown segment has finished, and it may be an evicted one
}

// flight is a segment in flight, with the offsets that it will add when it is finished.
type flight struct {
	segment UUID
	highest []EpochOffset
}

// source is one partition of the metadata topic.
type source struct {
	position int64 // offset of the next record
	fault    error // why the partitions that it describes are unknown
}

// Index derives highest tiered offsets. It is not safe for concurrent use.
type Index struct {
	limits     Limits
	sources    []source
	partitions map[partitionID]*partition
	full       bool // a partition found no room
	counts     Counts
	rec        record // reused by each Apply, to save allocations
}

// New returns an empty Index. sources is the number of partitions of the metadata topic.
func New(sources int, limits Limits) *Index {
	return &Index{limits: limits.withDefaults(), sources: make([]source, sources), partitions: make(map[partitionID]*partition)}
}

// Sources returns the number of partitions of the metadata topic.
func (x *Index) Sources() int { return len(x.sources) }

// Position returns the offset after the last record that was applied from a metadata partition. It starts at 0.
func (x *Index) Position(source int32) int64 { return x.sources[source].position }

// Seek sets the position of a metadata partition, for a reader that starts at this offset.
func (x *Index) Seek(source int32, offset int64) { x.sources[source].position = offset }

// Fail permanently marks as unknown all partitions that a metadata partition describes. Only the first error is kept.
func (x *Index) Fail(source int32, err error) {
	if s := &x.sources[source]; s.fault == nil {
		s.fault = err
	}
}

// Fault returns why the partitions that a metadata partition describes are unknown, or nil.
func (x *Index) Fault(source int32) error { return x.sources[source].fault }

// Apply processes the record at an offset of a metadata partition. value is nil for a tombstone, and is not kept. The
// records of one metadata partition must be applied in order. An error only needs to be logged: Apply has already
// marked the affected partitions as unknown (see Fault).
func (x *Index) Apply(source int32, offset int64, value []byte) error {
	x.sources[source].position = offset + 1
	x.counts.Records++
	if value == nil {
		return nil
	}
	r := &x.rec
	if err := parse(value, r); err != nil {
		x.Fail(source, fmt.Errorf("offset %d: %w", offset, err))
		return err
	}
	if r.Key == KeyPartitionDelete {
		return nil // No version of Kafka writes this record, and nobody looks up the id of a deleted topic.
	}
	astray := MetadataPartition(r.Topic, r.Partition, len(x.sources)) != source
	p := x.partitions[partitionID{r.Topic, r.Partition}]
	if p == nil && (astray || r.Key == KeySegment) {
		p = x.add(partitionID{r.Topic, r.Partition})
	}
	switch {
	case p == nil: // no room, or an update of a segment that is not in flight
	case astray:
		p.lost = true // Records in different metadata partitions have no known order.
	case r.Key == KeySegment:
		x.begin(p, r)
	default:
		x.update(p, r)
	}
	return nil
}

// add adds a partition, or returns nil if there is no room.
func (x *Index) add(id partitionID) *partition {
	if len(x.partitions) >= x.limits.Partitions {
		x.full = true
		x.counts.Refused++
		return nil
	}
	p := &partition{}
	x.partitions[id] = p
	return p
}

// begin records a segment as in flight, unless the partition already has offsets that are as high.
func (x *Index) begin(p *partition, r *record) {
	if p.has(r.highest) {
		return
	}
	if p.flights == nil {
		p.flights = &flights{}
	}
	x.take(p, r.Segment) // The same record may have been sent twice.
	p.flights.segments = append(p.flights.segments, flight{r.Segment, slices.Clone(r.highest)})
	x.counts.InFlight++
	if n := len(p.flights.segments); n > x.limits.InFlight || n > 1 && x.counts.InFlight > x.limits.AllInFlight {
		x.evict(p)
	}
}

// evict forgets the segment that has been in flight for longest. It keeps only the offsets that the segment would add.
func (x *Index) evict(p *partition) {
	f := p.flights.segments[0]
	x.take(p, f.segment)
	for _, e := range f.highest {
		p.flights.evicted = raise(p.flights.evicted, e)
	}
	if n := len(p.flights.evicted) - x.limits.Epochs; n > 0 {
		p.flights.evicted, p.lost = slices.Delete(p.flights.evicted, 0, n), true
	}
	x.counts.Evictions++
}

// update handles a record which says that a segment is finished or is being deleted. If the segment is not in flight,
// the record is ignored, as RemotePartitionMetadataStore does. But if it may be an evicted segment that has finished,
// the partition becomes unknown.
func (x *Index) update(p *partition, r *record) {
	if p.flights == nil {
		return
	}
	f, ok := x.take(p, r.Segment)
	if r.State == CopyFinished {
		if ok {
			x.finish(p, f)
		} else {
			p.flights.missed = true
		}
	}
	p.settle()
}

// take removes a segment from those in flight, and reports whether it was there.
func (x *Index) take(p *partition, segment UUID) (flight, bool) {
	i := slices.IndexFunc(p.flights.segments, func(f flight) bool { return f.segment == segment })
	if i < 0 {
		return flight{}, false
	}
	f := p.flights.segments[i]
	p.flights.segments = slices.Delete(p.flights.segments, i, i+1)
	x.counts.InFlight--
	return f, true
}

// finish adds the offsets of a finished segment. It then forgets the segments in flight and the evicted offsets that
// are no higher, because their copies have failed and no longer matter.
func (x *Index) finish(p *partition, f flight) {
	before := len(p.highest)
	for _, e := range f.highest {
		p.highest = raise(p.highest, e)
	}
	if n := len(p.highest) - x.limits.Epochs; n > 0 {
		p.highest, p.cut = slices.Delete(p.highest, 0, n), true
	}
	x.counts.Epochs += len(p.highest) - before
	inFlight := len(p.flights.segments)
	p.flights.segments = slices.DeleteFunc(p.flights.segments, func(f flight) bool { return p.has(f.highest) })
	x.counts.InFlight -= inFlight - len(p.flights.segments)
	if p.has(p.flights.evicted) {
		p.flights.evicted = nil
	}
}

// settle cleans up once no evicted offsets are left. An unknown finished segment then cannot matter, so missed is
// cleared. If no segment is in flight either, flights is freed.
func (p *partition) settle() {
	if len(p.flights.evicted) > 0 {
		return
	}
	p.flights.missed = false
	if len(p.flights.segments) == 0 {
		p.flights = nil
	}
}

// known says whether the offsets of p can be relied on.
func (p *partition) known() bool {
	return !p.lost && (p.flights == nil || !p.flights.missed)
}

// has reports whether p's offset is at least as high as the one in want, for every epoch of want. Epochs that p has
// forgotten because of their age are ignored.
func (p *partition) has(want []EpochOffset) bool {
	for _, e := range want {
		i, found := search(p.highest, e.Epoch)
		forgotten := p.cut && i == 0 && !found
		if !forgotten && (!found || p.highest[i].Offset < e.Offset) {
			return false
		}
	}
	return true
}

// Highest returns the highest tiered offsets of a partition, and whether they are known. A partition without an
// uploaded segment is known, and has no epochs. The caller owns the slice.
func (x *Index) Highest(topic UUID, number int32) (Highest, bool) {
	if len(x.sources) == 0 || x.sources[MetadataPartition(topic, number, len(x.sources))].fault != nil {
		return Highest{}, false
	}
	p := x.partitions[partitionID{topic, number}]
	if p == nil {
		return Highest{}, !x.full
	}
	if !p.known() {
		return Highest{}, false
	}
	epochs := slices.Clone(p.highest)
	slices.Reverse(epochs)
	return Highest{Epochs: epochs, Cut: p.cut}, true
}

// Counts returns what the Index holds. It looks at every partition.
func (x *Index) Counts() Counts {
	n := x.counts
	n.Partitions = len(x.partitions)
	for id, p := range x.partitions {
		if !p.known() || x.sources[MetadataPartition(id.topic, id.partition, len(x.sources))].fault != nil {
			n.Unknown++
		}
	}
	return n
}

// search returns the index at which an epoch is, or would be inserted.
func search(in []EpochOffset, epoch int32) (int, bool) {
	return slices.BinarySearchFunc(in, epoch, func(e EpochOffset, epoch int32) int { return cmp.Compare(e.Epoch, epoch) })
}

// raise sets the offset of an epoch, unless the epoch already has a higher one.
func raise(in []EpochOffset, e EpochOffset) []EpochOffset {
	i, found := search(in, e.Epoch)
	if !found {
		return slices.Insert(in, i, e)
	}
	in[i].Offset = max(in[i].Offset, e.Offset)
	return in
}
