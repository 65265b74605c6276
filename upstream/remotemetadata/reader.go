// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package remotemetadata reads __remote_log_metadata. A Consumer keeps the highest tiered offsets of all partitions current,
// for the proxy. A Reader finds the remote segments of some partitions, and a Tail finds their latest copies.
//
// The Consumer needs every partition of that topic, and waits for new records with a client of its own. The other two read
// only the partitions that have their records, so the rest may be offline, and they send single requests on their caller's
// connections.
package remotemetadata

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tiergate/cache/tiered"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
)

// ErrNoLeader means that no broker can serve a partition of the metadata topic.
var ErrNoLeader = errors.New("it has no leader")

// Reader has the connections and the limits of a read. The defaults keep its memory below about 150 MB. The other fields
// but AllowsLostHead must be set.
type Reader struct {
	// Cluster is asked for the new leader after a request has failed.
	Cluster kmsg.Requestor
	// Broker returns the connection to a node, or nil if the caller knows that the node is down.
	Broker func(node int32) kmsg.Requestor

	// Timeout bounds one request, and Pause is the time before the next try.
	Timeout, Pause time.Duration
	// Tries is how often in a row a partition of the metadata topic may fail. Its leader may be changing, and a quota
	// throttles single responses. Default: 3.
	Tries int
	// Parallel is how many partitions of the metadata topic are read at a time. Default: 4.
	Parallel int
	// MaxSegments bounds the memory for each of them, at about 150 bytes for a segment. If there are more segments, the
	// records are read again for half of the wanted partitions at a time. Default: 250,000.
	MaxSegments int
	// AllowsLostHead reads what is left of a partition whose first records are deleted, as by a limited retention, instead of
	// failing with ErrHeadLost. Older segments are missing then. The others are right, because a deletion follows its segment.
	AllowsLostHead bool

	// OnProgress counts records. Up to Parallel goroutines call it at a time.
	OnProgress func(read, total int)
}

// Wanted is a partition whose remote segments are wanted.
type Wanted struct {
	TopicID   [16]byte
	Partition int32
	// From leaves out the segments that end below this offset.
	From int64
	// DeletedFrom also collects the deleted segments that end at or above this offset, unless it is nil.
	DeletedFrom *int64
	// Done is called once, with the segments or with the reason why they are not known. Up to Reader.Parallel goroutines
	// call the functions of different partitions at a time. To keep the memory bounded, Done must not keep segments.
	Done func(segments *tiered.Segments, err error)
}

// reading is the state of one call of Read.
type reading struct {
	*Reader
	topicID     [16]byte
	read, total atomic.Int64
}

// source is a partition of the metadata topic, with the partitions that it describes. One goroutine at a time uses it.
type source struct {
	Source
	lookup.Partition
	wanted []Wanted
	// The records from start up to end count, and err says why these offsets are not known.
	start, end int64
	err        error
}

// DescribeAndRead is Read for the topic as Cluster describes it.
func (r *Reader) DescribeAndRead(ctx context.Context, wanted []Wanted) {
	topic, err := Describe(ctx, r.Cluster)
	if err != nil {
		for _, w := range wanted {
			w.Done(nil, err)
		}
		return
	}
	r.Read(ctx, topic, wanted)
}

// Read returns when it has called Done for each wanted partition. The topic must have at least one source.
func (r *Reader) Read(ctx context.Context, topic Topic, wanted []Wanted) {
	sources := sourcesOf(topic, wanted)
	run := &reading{Reader: r, topicID: topic.ID}

	// All ends are read first, so that the progress has a total.
	var lookups sync.WaitGroup
	for _, from := range sources {
		lookups.Go(func() {
			from.start, from.end, from.err = run.boundsOf(ctx, from)
			run.total.Add(from.end - from.start)
		})
	}
	lookups.Wait()

	var readers errgroup.Group
	readers.SetLimit(cmp.Or(r.Parallel, 4))
	for _, from := range sources {
		readers.Go(func() error {
			if from.err != nil {
				from.fail(from.wanted, from.err)
			} else {
				run.collect(ctx, from, from.wanted)
			}
			return nil
		})
	}
	_ = readers.Wait() // Done has had the errors.
}

// sourcesOf returns the sources that describe a wanted partition, in order.
func sourcesOf(topic Topic, wanted []Wanted) (sources []*source) {
	bySource := map[int32][]Wanted{}
	for _, w := range wanted {
		index := topic.SourceOf(ID{w.TopicID, w.Partition})
		bySource[index] = append(bySource[index], w)
	}
	for i, id := range topic.partitions() {
		if described := bySource[id.Index]; len(described) > 0 {
			sources = append(sources, &source{Source: topic.Sources[i], Partition: id, wanted: described})
		}
	}
	return sources
}

func (s *source) fail(wanted []Wanted, err error) {
	for _, w := range wanted {
		w.Done(nil, fmt.Errorf("%s: %w", s.Partition, err))
	}
}

// boundsOf returns the offsets from which and up to which the records of a source count.
func (r *reading) boundsOf(ctx context.Context, from *source) (start, end int64, err error) {
	if from.Local != nil {
		return 0, from.Local.End, nil
	}
	replicaID := int32(lookup.Consumer)
	if from.Presumed {
		replicaID = lookup.AnyReplica // This gives a follower's log end, all of which will count once it leads.
	}
	err = r.retry(ctx, from, func(leader kmsg.Requestor) (err error) {
		start, end, err = requestBounds(ctx, leader, replicaID, from.Partition)
		return err
	})
	if err == nil && start > 0 && !r.AllowsLostHead {
		err = fmt.Errorf("%w: it begins at offset %d", ErrHeadLost, start)
	}
	if err != nil {
		return 0, 0, err
	}
	return start, end, nil
}

// collect reads a source from its beginning, for some of the partitions that it describes.
func (r *reading) collect(ctx context.Context, from *source, wanted []Wanted) {
	segments := tiered.NewSegments(cmp.Or(r.MaxSegments, 250_000))
	for _, w := range wanted {
		segments.Choose(w.TopicID, w.Partition)
		segments.Ignore(w.TopicID, w.Partition, w.From)
		if w.DeletedFrom != nil {
			segments.KeepDeleted(w.TopicID, w.Partition, *w.DeletedFrom)
		}
	}
	read := r.fetchAll
	if from.Local != nil {
		read = r.readLocal
	}
	next, err := read(ctx, from, segments)
	switch half := len(wanted) / 2; {
	case errors.Is(err, tiered.ErrFull) && half > 0:
		r.total.Add(next + from.end - 2*from.start) // The two halves replace the rest of this pass.
		r.collect(ctx, from, wanted[:half])
		r.collect(ctx, from, wanted[half:])
	case err != nil:
		from.fail(wanted, err)
	default:
		for _, w := range wanted {
			w.Done(segments, nil)
		}
	}
}

// fetchAll applies the records of a leader, and returns the offset that it has reached.
func (r *reading) fetchAll(ctx context.Context, from *source, segments *tiered.Segments) (next int64, err error) {
	for next = from.start; next < from.end && err == nil; {
		before := next
		err = r.retry(ctx, from, func(leader kmsg.Requestor) (err error) {
			if from.Presumed {
				leader = toLogEnd{leader}
			}
			next, err = fetch(ctx, leader, from.Partition, r.topicID, next, segments)
			return err
		})
		r.advance(min(next, from.end) - before)
	}
	return next, err
}

// readLocal is fetchAll for a log on the disk.
func (r *reading) readLocal(ctx context.Context, from *source, segments *tiered.Segments) (next int64, err error) {
	err = from.Local.ReadBatches(from.end, func(batch []byte) (err error) {
		before := next
		next, err = apply(batch, before, segments)
		r.advance(next - before)
		return cmp.Or(err, ctx.Err())
	})
	return next, err
}

func (r *reading) advance(records int64) {
	read := r.read.Add(records)
	r.OnProgress(int(read), int(r.total.Load()))
}

// retry calls f with the leader of a source, and looks for a new leader between two tries.
func (r *reading) retry(ctx context.Context, from *source, f func(leader kmsg.Requestor) error) error {
	for try := 1; ; try++ {
		if from.Leader < 0 {
			return ErrNoLeader
		}
		leader := r.Broker(from.Leader)
		if leader == nil {
			return ErrNoLeader
		}
		err := f(limited{leader, r.Timeout})
		if err == nil || isLasting(err) || try >= cmp.Or(r.Tries, 3) || program.Sleep(ctx, r.Pause) != nil {
			return err
		}
		if from.Presumed {
			continue // The cluster still names the old leader.
		}
		if now, err := Describe(ctx, limited{r.Cluster, r.Timeout}); err == nil && int(from.Index) < len(now.Sources) {
			from.Leader = now.Sources[from.Index].Leader
		}
	}
}

// isLasting reports whether another try, or another leader, would fail in the same way.
func isLasting(err error) bool {
	return errors.Is(err, tiered.ErrFull) || errors.Is(err, ErrUnreadable) || errors.Is(err, kerr.TopicAuthorizationFailed)
}

// limited gives each request a timeout.
type limited struct {
	to      kmsg.Requestor
	timeout time.Duration
}

func (l limited) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	return l.to.Request(ctx, req)
}
