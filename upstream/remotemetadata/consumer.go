// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
)

const (
	// freshFor is how long a comparison with the end of the topic stays valid, and therefore the greatest age of a Consumer's
	// results. Several comparisons in a row may fail before the results become unknown.
	freshFor = 5 * time.Second
	// kickEvery is the time between two extra comparisons that one call of Await asks for.
	kickEvery = 20 * time.Millisecond
	// firstReading is how long requests wait for a Consumer after it has begun. That is enough for a million records, so the
	// request that starts the Consumer usually gets its offset. kcat waits for 5 s, and does not retry.
	firstReading = 3 * time.Second
	// The pause before a reading that has failed begins again doubles from minReread up to maxReread.
	minReread, maxReread = time.Second, 30 * time.Second
)

// ConsumerOptions connect a Consumer to its cluster. All but Off and Limits must be set.
type ConsumerOptions struct {
	// Off makes a Consumer that never begins, and so knows nothing.
	Off    bool
	Limits tiered.Limits
	Logger *slog.Logger
	Now    func() time.Time

	// NewClient returns a client for one reading. It logs in as the service client does, which has the id ClientID.
	NewClient func(...kgo.Opt) (*kgo.Client, error)
	ClientID  string
	// Broker returns the service client's connection to a node, and RequestTimeout bounds a request on it.
	Broker         func(node int) *kgo.Broker
	RequestTimeout time.Duration
	// Reachable reports whether the service client reaches the cluster. It needs up to Recovery to find brokers that have moved.
	Reachable func() bool
	Recovery  time.Duration
	// CheckCluster returns an error if a response is from another cluster than the one that is served.
	CheckCluster func(*kmsg.MetadataResponse) error
	// Explain puts the error of a client into plain words. LoginFailure returns nil, unless a lasting fault of the login caused it.
	Explain, LoginFailure func(error) error
}

// Consumer keeps an index of the whole topic current. That gives the highest tiered offsets for brokers that lack timestamp -5.
// It is safe for concurrent use.
type Consumer struct {
	opts ConsumerOptions
	kick chan struct{} // one element: compare with the end of the topic now

	// begin closes needed, and returns the time of its first call. settle closes settled when the topic has been read, or has
	// turned out to be unreadable.
	needed, settled chan struct{}
	begin           func() time.Time
	settle          func()

	connects, restarts atomic.Uint64

	mu       sync.RWMutex
	index    *tiered.Index // nil: nothing is read
	sources  []sourceEnd
	progress chan struct{} // closed, and another made, when a source was verified
	complete bool          // the end of every source has been seen since the reading began
	known    bool          // that was so once, in this reading or an earlier one
	failed   error         // why the last reading ended
	logged   string        // the last failure that was logged; empty after a complete reading
	earlier  tiered.Counts // the totals of the readings that have ended
}

// sourceEnd is what is known of the end of one partition of the topic.
type sourceEnd struct {
	end       int64     // as the broker gave it last
	target    int64     // an end that the reader has yet to reach
	requested time.Time // before target was requested; zero: no target
	fresh     time.Time // everything that was there at this time is in the index; zero: not yet
}

func (s sourceEnd) isFresh(now time.Time) bool {
	return !s.fresh.IsZero() && now.Sub(s.fresh) <= freshFor
}

// NewConsumer returns a Consumer that reads nothing until Run is running and Begin or Need has been called.
func NewConsumer(opts ConsumerOptions) *Consumer {
	c := &Consumer{
		opts: opts, kick: make(chan struct{}, 1), progress: make(chan struct{}), needed: make(chan struct{}), settled: make(chan struct{}),
		failed: errors.New("the topic " + codec.RemoteLogMetadata + " has not been read yet"),
	}
	c.settle = sync.OnceFunc(func() { close(c.settled) })
	c.begin = sync.OnceValue(func() time.Time {
		close(c.needed)
		return time.Now()
	})
	return c
}

// Begin makes the Consumer begin, unless it has. It never blocks.
func (c *Consumer) Begin() { c.begin() }

// Need is Begin, but in the Consumer's first 3 s it also waits for the first result, or until ctx ends.
func (c *Consumer) Need(ctx context.Context) {
	if c.opts.Off || isClosed(c.settled) {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, c.begin().Add(firstReading))
	defer cancel()
	select {
	case <-c.settled:
	case <-ctx.Done():
	}
}

// Needed reports whether the Consumer has been told to begin. It never blocks.
func (c *Consumer) Needed() bool { return isClosed(c.needed) }

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// Run reads the topic from when it is needed until ctx ends. After a failure it begins again from the start of the topic.
func (c *Consumer) Run(ctx context.Context) {
	defer c.forget(errors.New("the reader of " + codec.RemoteLogMetadata + " has stopped")) // a closed Cluster may stay referenced
	select {
	case <-c.needed:
	case <-ctx.Done():
	}
	retry := minReread
	for ctx.Err() == nil {
		began := c.opts.Now()
		err := c.read(ctx)
		if ctx.Err() != nil {
			return
		}
		if c.ended(err) {
			retry = minReread
		}
		c.opts.Logger.Debug("reader of tiered offsets ended", "error", err, "after", c.opts.Now().Sub(began))
		_ = program.Sleep(ctx, lookup.Jitter(retry)) // The loop ends with ctx.
		retry = min(2*retry, maxReread)
	}
}

// forget drops the index, and reports whether the reading had come to the end of the topic.
func (c *Consumer) forget(why error) (complete bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.earlier = c.counts()
	complete, c.complete = c.complete, false
	c.index = nil
	c.sources = nil
	c.failed = why
	return complete
}

// ended is forget for a reading that has failed.
func (c *Consumer) ended(err error) (complete bool) {
	err = c.unreadable(err)
	complete = c.forget(err)
	result := "OFFSET_NOT_AVAILABLE"
	if IsUnreadable(err) {
		result = "UNKNOWN_SERVER_ERROR"
		c.settle()
	}
	c.mu.Lock()
	repeated := c.logged == err.Error()
	c.logged = err.Error()
	c.mu.Unlock()
	c.restarts.Add(1)
	if !repeated {
		c.opts.Logger.Warn("__remote_log_metadata cannot be read; trying again; "+
			"meanwhile -5 and -6 for Kafka 3.6 to 3.8 return "+result, "error", err)
	}
	return complete
}

// Highest returns the highest tiered offset of each leader epoch of a partition, as the topic had them at most 5 s ago. known is
// false if the topic has not been read yet, if its end has not been seen for 5 s, or if its records for this partition are
// unreliable. The method never blocks, because event loops call it.
func (c *Consumer) Highest(p ID) (highest tiered.Highest, known bool) {
	now := c.opts.Now()
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.index == nil || !c.sourceOf(p).isFresh(now) {
		return tiered.Highest{}, false
	}
	return c.index.Highest(p.Topic, p.Partition)
}

// sourceOf returns the partition of the topic that has the records of p. The caller holds the lock, and there is an index.
func (c *Consumer) sourceOf(p ID) sourceEnd {
	return c.sources[tiered.MetadataPartition(p.Topic, p.Partition, len(c.sources))]
}

// Ready returns nil while Highest can tell: the whole topic has been read, and its end seen within the last 5 s. Otherwise it
// says why not, with an UnreadableError if waiting does not help. It never blocks.
func (c *Consumer) Ready() error {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.index == nil {
		return c.failed
	}
	now := c.opts.Now()
	for i, s := range c.sources {
		switch {
		case s.isFresh(now):
		case s.fresh.IsZero():
			return fmt.Errorf("partition %d of %s is not read to its end: offset %d of %d",
				i, codec.RemoteLogMetadata, c.index.Position(int32(i)), s.end)
		default:
			return fmt.Errorf("the end of partition %d of %s was not seen for %v", i, codec.RemoteLogMetadata, now.Sub(s.fresh).Round(time.Second))
		}
	}
	return nil
}

// Await waits until Highest reflects every record for these partitions that the topic held at the time of the call. If ctx ends
// first, it returns ctx's error.
func (c *Consumer) Await(ctx context.Context, partitions []ID) error {
	if c.opts.Off {
		return errors.New("tiered offsets are not read")
	}
	since := c.opts.Now()
	kick := time.NewTimer(0)
	defer kick.Stop()
	for {
		c.mu.RLock()
		progress := c.progress
		done := c.index != nil && !slices.ContainsFunc(partitions, func(p ID) bool { return c.sourceOf(p).fresh.Before(since) })
		c.mu.RUnlock()
		if done {
			return nil
		}
		select {
		case <-kick.C:
			select {
			case c.kick <- struct{}{}:
			default: // one is wanted already
			}
			kick.Reset(kickEvery)
		case <-progress:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Known reports whether the whole topic has been read at least once. Unlike Ready, it stays true, because a later failure is
// expected to be temporary. It never blocks.
func (c *Consumer) Known() bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.known
}

// Stats describes the work of a Consumer.
type Stats struct {
	tiered.Counts
	// Lag counts the records that are not read yet.
	Lag int64
	// Connects counts the connections that were opened, and Restarts the readings that have failed.
	Connects, Restarts uint64
}

// Stats returns the present state, with the totals of all readings.
func (c *Consumer) Stats() Stats {
	c.mu.RLock()
	defer c.mu.RUnlock()
	stats := Stats{Counts: c.counts(), Connects: c.connects.Load(), Restarts: c.restarts.Load()}
	for i, s := range c.sources {
		stats.Lag += max(0, s.end-c.index.Position(int32(i)))
	}
	return stats
}

// counts returns the counts of the index, with the totals of earlier readings added. The caller holds the lock.
func (c *Consumer) counts() (n tiered.Counts) {
	if c.index != nil {
		n = c.index.Counts()
	}
	n.Records += c.earlier.Records
	n.Refused += c.earlier.Refused
	n.Evictions += c.earlier.Evictions
	return n
}
