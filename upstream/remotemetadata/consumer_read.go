// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/upstream/lookup"
)

// This file has one reading of a Consumer, from the start of the topic until something fails.

const (
	// verifyEvery is the time between two comparisons of the reader's position with the end of the topic.
	verifyEvery = time.Second
	// minSilence is the shortest time for which no broker must have described the topic before the reader starts again.
	minSilence = 30 * time.Second
	// appliedAtOnce is the number of records that are added to the index under one lock. That takes about 0.3 ms,
	// during which event loops may have to wait.
	appliedAtOnce = 256
	// maxFetchBytes bounds what the client buffers of one broker.
	maxFetchBytes = 8 << 20
)

// read reads the topic until it fails or ctx ends.
func (c *Consumer) read(ctx context.Context) error {
	client, err := c.opts.NewClient(
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), // an offset that is gone is an error: begin again
		kgo.FetchMaxBytes(maxFetchBytes), kgo.FetchMaxPartitionBytes(fetchLimit),
		kgo.MetadataMinAge(250*time.Millisecond),
		kgo.RetryBackoffFn(func(failures int) time.Duration {
			return lookup.Jitter(min(100*time.Millisecond<<min(failures, 5), 2*time.Second))
		}),
		kgo.WithHooks(connectHook{&c.connects}))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := c.stillDenied(ctx, client); err != nil {
		return err
	}
	topic, err := c.open(ctx, client)
	if err != nil {
		return c.opts.Explain(err)
	}
	ctx, stop := context.WithCancel(ctx)
	var verifying sync.WaitGroup
	defer verifying.Wait()
	defer stop()
	ended := make(chan error, 1)
	verifying.Go(func() {
		ended <- c.verify(ctx, client, topic)
		stop()
	})
	err = c.poll(ctx, client)
	select {
	case err = <-ended: // first: poll ends because of it
	default:
	}
	return err
}

// connectHook counts the connections of a client.
type connectHook struct{ connects *atomic.Uint64 }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (h connectHook) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil {
		h.connects.Add(1)
	}
}

// open begins with an empty index, and has the client fetch every partition of the topic
// that is there from its first record on.
func (c *Consumer) open(ctx context.Context, client *kgo.Client) (Topic, error) {
	topic, err := c.describe(ctx, client)
	if err != nil {
		return topic, err
	}
	anyLeader := slices.Max(slices.Collect(maps.Keys(topic.byLeader())))
	if err := c.otherManager(ctx, anyLeader); err != nil {
		return topic, err
	}
	partitions := topic.partitions()
	starts, err := lookup.ListOffsets(ctx, client, lookup.Consumer, lookup.Rows(partitions, codec.EarliestTimestamp))
	if err != nil {
		return topic, fmt.Errorf("offsets of %s: %w", codec.RemoteLogMetadata, err)
	}
	index := tiered.New(len(partitions), c.opts.Limits)
	from := make(map[int32]kgo.Offset, len(partitions))
	for _, p := range partitions {
		i, start := p.Index, starts[p.Index].Offset
		if !starts[i].Known() {
			return topic, fmt.Errorf("partition %d of %s: no start offset from its leader", i, codec.RemoteLogMetadata)
		}
		if start > 0 {
			index.Fail(i, fmt.Errorf("the topic begins at offset %d: "+
				"a finite retention (remote.log.metadata.topic.retention.ms) has removed records", start))
			c.opts.Logger.Warn("records are missing at the start of __remote_log_metadata, "+
				"so -5 and -6 return UNKNOWN_SERVER_ERROR for some partitions; "+
				"set retention.ms of that topic to -1, so that no more get lost", "partition", i, "error", index.Fault(i))
		}
		index.Seek(i, start)
		from[i] = kgo.NewOffset().At(start)
	}
	c.mu.Lock()
	c.index = index
	c.sources = make([]sourceEnd, len(partitions))
	c.complete = false
	c.mu.Unlock()
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{codec.RemoteLogMetadata: from})
	return topic, nil
}

// poll reads records into the index.
func (c *Consumer) poll(ctx context.Context, client *kgo.Client) error {
	for {
		fetches := client.PollRecords(ctx, 10_000)
		if err := ctx.Err(); err != nil {
			return err
		}
		for _, e := range fetches.Errors() {
			// kgo does not retry a topic's errors, such as data loss, a deleted offset or a revoked permission.
			if e.Topic != "" {
				return fmt.Errorf("partition %d: %w", e.Partition, c.opts.Explain(e.Err))
			}
			// It retries those of the whole client, such as a refused login. What was read stays true.
			c.opts.Logger.Debug("reader of tiered offsets waits", "error", e.Err)
		}
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			for records := p.Records; len(records) > 0; {
				n := min(len(records), appliedAtOnce)
				c.apply(p.Partition, records[:n])
				records = records[n:]
			}
		})
	}
}

// apply gives records of one partition to the index.
func (c *Consumer) apply(source int32, records []*kgo.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.index.Fault(source)
	for _, record := range records {
		_ = c.index.Apply(source, record.Offset, record.Value) // the index keeps the first error
	}
	if fault := c.index.Fault(source); before == nil && fault != nil {
		c.opts.Logger.Warn("a record of __remote_log_metadata cannot be parsed, "+
			"so -5 and -6 return UNKNOWN_SERVER_ERROR for some partitions; please report it",
			"partition", source, "error", fault)
	}
	c.check(source)
}

// check compares the position in a source with its target. The caller holds the lock.
func (c *Consumer) check(source int32) {
	s := &c.sources[source]
	if s.requested.IsZero() || c.index.Position(source) < s.target {
		return
	}
	s.fresh, s.requested = s.requested, time.Time{}
	close(c.progress)
	c.progress = make(chan struct{})
	if c.complete || slices.ContainsFunc(c.sources, func(s sourceEnd) bool { return s.fresh.IsZero() }) {
		return
	}
	c.complete = true
	c.known = true
	c.settle()
	c.logged = ""
	n := c.index.Counts()
	c.opts.Logger.Info("tiered offsets are known",
		"topic", codec.RemoteLogMetadata, "records", n.Records, "partitions", n.Partitions, "unknown", n.Unknown)
}

// verify requests the end offsets of the topic's partitions every second, and whenever Await asks for them. It
// returns when ctx ends, or when the topic was created again or has more partitions. It also returns if no broker
// describes the topic although the service client reaches the cluster, so that the next reading begins with the
// bootstrap servers (see upstream.Client). If the service client cannot reach the cluster either, the reader keeps what it
// has read.
func (c *Consumer) verify(ctx context.Context, client *kgo.Client, topic Topic) error {
	ticker := time.NewTicker(verifyEvery)
	defer ticker.Stop()
	last := c.opts.Now()
	for {
		described, err := c.verifyOnce(ctx, client, topic)
		if err != nil {
			return err
		}
		now := c.opts.Now()
		if described || !c.opts.Reachable() {
			last = now
		} else if silent := now.Sub(last); silent > max(c.opts.Recovery, minSilence) {
			return fmt.Errorf("no broker has described the topic for %v", silent.Round(time.Second))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		case <-c.kick:
		}
	}
}

// verifyOnce requests the end offsets. A failed request is not an error, because the reader's results then expire
// by themselves.
func (c *Consumer) verifyOnce(ctx context.Context, client *kgo.Client, topic Topic) (described bool, err error) {
	requested := c.opts.Now()
	// The ends are used only when all leaders have responded. The timeout keeps a silent broker from delaying
	// the others' responses until they are too old.
	brief, cancel := context.WithTimeout(ctx, 2*verifyEvery)
	defer cancel()
	now, err := c.describe(brief, client)
	if errors.As(err, new(foreignError)) {
		return false, err
	}
	if err == nil && !now.isSame(topic) {
		return true, errors.New("the topic was created anew or has more partitions: it is read again from its start")
	}
	if err != nil {
		return false, nil
	}
	ends := now.ends(brief, client)
	c.mu.Lock()
	defer c.mu.Unlock()
	for source, end := range ends {
		s := &c.sources[source]
		s.end = end
		switch {
		case s.requested.IsZero(): // a target stays until it is reached, or one that moves on never is
			s.target, s.requested = end, requested
		case end < s.target: // the topic has lost its last records: nothing else is left to be read
			s.target = end
		}
		c.check(source)
	}
	return true, nil
}

// foreignError is a response from another cluster. Its topic knows none of our partitions, so they would all seem to have no upload.
type foreignError struct{ error }

// describe is Describe with a check of the cluster. It needs DESCRIBE on the topic, which READ implies.
func (c *Consumer) describe(ctx context.Context, client *kgo.Client) (topic Topic, err error) {
	resp, err := lookup.Metadata(ctx, client, []string{codec.RemoteLogMetadata})
	if err == nil {
		if err := c.opts.CheckCluster(resp); err != nil {
			return Topic{}, foreignError{err}
		}
		topic, err = TopicIn(resp)
	}
	switch {
	case errors.Is(err, ErrNoTopic):
		err = fmt.Errorf("there is no topic %s%.0w", codec.RemoteLogMetadata, err)
	case err != nil:
		err = fmt.Errorf("topic %s: %w", codec.RemoteLogMetadata, err)
	}
	return topic, err
}
