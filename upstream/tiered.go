// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/cache/tiered"
	"tiergate/codec"
	"tiergate/internal/program"
)

const (
	// verifyEvery is the time between two comparisons of the reader's position with the
	// end of the topic.
	verifyEvery = time.Second
	// freshFor is how long such a comparison stays valid, and therefore the greatest age of the reader's results.
	// Several comparisons in a row may fail before the results become unknown.
	freshFor = 5 * time.Second
	// kickEvery is the time between two extra comparisons that one call of await asks for.
	kickEvery = 20 * time.Millisecond
	// appliedAtOnce is the number of records that are added to the index under one lock. That takes about 0.3 ms,
	// during which event loops may have to wait.
	appliedAtOnce = 256
	// maxReread is the longest time before a reader that failed begins again.
	maxReread = 30 * time.Second
	// Fetch buffers of the reader's client, per broker and per partition of the topic.
	maxFetchBytes          = 8 << 20
	maxFetchPartitionBytes = 1 << 20
)

// TieredOffsets says whether highest tiered offsets are read from __remote_log_metadata.
type TieredOffsets uint8

const (
	// TieredOffsetsOff leaves the topic alone.
	TieredOffsetsOff TieredOffsets = iota
	// TieredOffsetsFromMetadataTopic reads the topic from Start to Close: for brokers that
	// have no -5 (Kafka 3.6 to 3.8). The service client needs READ on it.
	TieredOffsetsFromMetadataTopic
	// TieredOffsetsOnDemand begins to read the topic at the first call of NeedTieredOffsets. So a cluster that has newer
	// brokers, no tiered topic or no client for -6 feels nothing of the reader.
	TieredOffsetsOnDemand
)

// TopicPartition is a partition of a topic by the topic's id.
type TopicPartition struct {
	TopicID   tiered.UUID
	Partition int32
}

// HighestTiered returns the highest tiered offset of each leader epoch of a partition, as __remote_log_metadata had
// them at most 5 s ago. known is false if the topic has not been read yet, if its end has not been seen for 5 s, or
// if its records for this partition are unreliable. The method never blocks, because event loops call it.
func (c *Cluster) HighestTiered(p TopicPartition) (highest tiered.Highest, known bool) {
	if c.tieredReader == nil {
		return tiered.Highest{}, false
	}
	return c.tieredReader.highest(p)
}

// AwaitTiered waits until HighestTiered reflects every record for these partitions that __remote_log_metadata held
// at the time of the call. If ctx ends first, it returns ctx's error.
func (c *Cluster) AwaitTiered(ctx context.Context, partitions []TopicPartition) error {
	if c.tieredReader == nil {
		return errors.New("tiered offsets are not read")
	}
	return c.tieredReader.await(ctx, partitions)
}

// TieredOffsetsReady returns nil while HighestTiered can tell: the whole topic has been read, and its end seen within
// the last 5 s. Otherwise it says why not, with an UnreadableError if waiting does not help. It never blocks.
func (c *Cluster) TieredOffsetsReady() error {
	if c.tieredReader == nil {
		return errors.New("tiered offsets are not read")
	}
	return c.tieredReader.ready()
}

// TieredOffsetsKnown reports whether the whole topic has been read at least once. Unlike TieredOffsetsReady, it
// stays true, because a later failure is expected to be temporary. It never blocks.
func (c *Cluster) TieredOffsetsKnown() bool {
	if c.tieredReader == nil {
		return false
	}
	c.tieredReader.mu.RLock()
	defer c.tieredReader.mu.RUnlock()
	return c.tieredReader.known
}

// tieredReader keeps an index of the topic current, with a client of its own.
type tieredReader struct {
	cluster *Cluster
	metrics *tieredMetrics
	kick    chan struct{} // one element: compare with the end of the topic now
	demand  demand

	mu       sync.RWMutex
	index    *tiered.Index // nil: nothing is read
	sources  []tieredSource
	progress chan struct{} // closed, and another made, when a source was verified
	complete bool          // the end of every source has been seen since the reading began
	known    bool          // that was so once, in this reading or an earlier one
	failed   error         // why the last reading ended
	logged   string        // the last failure that was logged; empty after a complete reading
}

// tieredSource is what is known of the end of one partition of the topic.
type tieredSource struct {
	end       int64     // as the broker gave it last
	target    int64     // an end that the reader has yet to reach
	requested time.Time // before target was requested; zero: no target
	fresh     time.Time // everything that was there at this time is in the index; zero: not yet
}

func newTieredReader(c *Cluster) *tieredReader {
	r := &tieredReader{
		cluster: c, kick: make(chan struct{}, 1), progress: make(chan struct{}), demand: newDemand(),
		failed: errors.New("the topic " + codec.RemoteLogMetadata + " has not been read yet"),
	}
	r.metrics = newTieredMetrics(r)
	return r
}

// run reads the topic until ctx ends. After a failure it begins again from the start of the topic. It pauses for 1
// s first, then for 2 s, and so on up to 30 s.
func (r *tieredReader) run(ctx context.Context) {
	defer r.forget(errors.New("the reader of " + codec.RemoteLogMetadata + " has stopped")) // a closed Cluster may stay referenced
	select {
	case <-r.demand.needed:
	case <-ctx.Done():
	}
	retry := minRefresh
	for ctx.Err() == nil {
		began := r.cluster.now()
		err := r.read(ctx)
		if ctx.Err() != nil {
			return
		}
		if r.ended(err) {
			retry = minRefresh
		}
		r.cluster.opts.Logger.Debug("reader of tiered offsets ended", "error", err, "after", r.cluster.now().Sub(began))
		_ = program.Sleep(ctx, jitter(retry)) // The loop ends with ctx.
		retry = min(2*retry, maxReread)
	}
}

// forget drops the index, and reports whether the reading had come to the end of the topic.
func (r *tieredReader) forget(why error) (complete bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.metrics.keep(r.index)
	complete, r.complete = r.complete, false
	r.index = nil
	r.sources = nil
	r.failed = why
	return complete
}

// ended is forget for a reading that has failed.
func (r *tieredReader) ended(err error) (complete bool) {
	err = r.cluster.unreadable(err)
	complete = r.forget(err)
	result := "OFFSET_NOT_AVAILABLE"
	if IsUnreadable(err) {
		result = "UNKNOWN_SERVER_ERROR"
		r.demand.settle()
	}
	r.mu.Lock()
	repeated := r.logged == err.Error()
	r.logged = err.Error()
	r.mu.Unlock()
	r.metrics.restarts.Inc()
	if !repeated {
		r.cluster.opts.Logger.Warn("__remote_log_metadata cannot be read; trying again; "+
			"meanwhile -5 and -6 for Kafka 3.6 to 3.8 return "+result, "error", err)
	}
	return complete
}

// highest is HighestTiered.
func (r *tieredReader) highest(p TopicPartition) (tiered.Highest, bool) {
	now := r.cluster.now()
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.index == nil {
		return tiered.Highest{}, false
	}
	source := tiered.MetadataPartition(p.TopicID, p.Partition, len(r.sources))
	if !r.sources[source].isFresh(now) {
		return tiered.Highest{}, false
	}
	return r.index.Highest(p.TopicID, p.Partition)
}

func (s tieredSource) isFresh(now time.Time) bool {
	return !s.fresh.IsZero() && now.Sub(s.fresh) <= freshFor
}

// ready is TieredOffsetsReady.
func (r *tieredReader) ready() error {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.index == nil {
		return r.failed
	}
	return r.stale(r.cluster.now())
}

// stale returns nil when every partition of the topic is fresh. The caller holds the lock.
func (r *tieredReader) stale(now time.Time) error {
	for i, s := range r.sources {
		switch {
		case s.isFresh(now):
		case s.fresh.IsZero():
			return fmt.Errorf("partition %d of %s is not read to its end: offset %d of %d",
				i, codec.RemoteLogMetadata, r.index.Position(int32(i)), s.end)
		default:
			return fmt.Errorf("the end of partition %d of %s was not seen for %v", i, codec.RemoteLogMetadata, now.Sub(s.fresh).Round(time.Second))
		}
	}
	return nil
}

// await is AwaitTiered.
func (r *tieredReader) await(ctx context.Context, partitions []TopicPartition) error {
	since := r.cluster.now()
	kick := time.NewTimer(0)
	defer kick.Stop()
	for {
		r.mu.RLock()
		progress, done := r.progress, r.verifiedSince(since, partitions)
		r.mu.RUnlock()
		if done {
			return nil
		}
		select {
		case <-kick.C:
			select {
			case r.kick <- struct{}{}:
			default: // one is wanted already
			}
			kick.Reset(kickEvery)
		case <-progress:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// verifiedSince reports whether the index holds every record for partitions that the topic held at the time since.
// The caller holds the lock.
func (r *tieredReader) verifiedSince(since time.Time, partitions []TopicPartition) bool {
	if r.index == nil {
		return false
	}
	for _, p := range partitions {
		if r.sources[tiered.MetadataPartition(p.TopicID, p.Partition, len(r.sources))].fresh.Before(since) {
			return false
		}
	}
	return true
}

// read reads the topic until it fails or ctx ends.
func (r *tieredReader) read(ctx context.Context) error {
	opts, err := r.cluster.serviceOptions(r.cluster.seeds()...)
	if err != nil {
		return err
	}
	client, err := kgo.NewClient(append(opts,
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), // an offset that is gone is an error: begin again
		kgo.FetchMaxBytes(maxFetchBytes), kgo.FetchMaxPartitionBytes(maxFetchPartitionBytes),
		kgo.MetadataMinAge(250*time.Millisecond),
		kgo.RetryBackoffFn(func(failures int) time.Duration {
			return jitter(min(100*time.Millisecond<<min(failures, 5), 2*time.Second))
		}),
		kgo.WithHooks(r.metrics))...)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := r.stillDenied(ctx, client); err != nil {
		return err
	}
	topic, err := r.open(ctx, client)
	if err != nil {
		return r.cluster.plain(err)
	}
	ctx, stop := context.WithCancel(ctx)
	var verifying sync.WaitGroup
	defer verifying.Wait()
	defer stop()
	ended := make(chan error, 1)
	verifying.Go(func() {
		ended <- r.verify(ctx, client, topic)
		stop()
	})
	err = r.poll(ctx, client)
	select {
	case err = <-ended: // first: poll ends because of it
	default:
	}
	return err
}

// open begins with an empty index, and has the client fetch every partition of the topic
// that is there from its first record on.
func (r *tieredReader) open(ctx context.Context, client *kgo.Client) (metadataTopic, error) {
	topic, err := r.cluster.describeMetadataTopic(ctx, client)
	if err != nil {
		return topic, err
	}
	if err := r.cluster.otherManager(ctx, topic.anyLeader()); err != nil {
		return topic, err
	}
	starts, err := topic.starts(ctx, client)
	if err != nil {
		return topic, err
	}
	index := tiered.New(topic.partitions,
		tiered.Limits{Partitions: r.cluster.opts.MaxTieredPartitions, AllInFlight: r.cluster.opts.MaxInFlightSegments})
	from := make(map[int32]kgo.Offset, topic.partitions)
	for i := range int32(topic.partitions) { //nolint:gosec // as Kafka counts partitions
		start, ok := starts[i]
		if !ok {
			return topic, fmt.Errorf("partition %d of %s: no start offset from its leader", i, codec.RemoteLogMetadata)
		}
		if start > 0 {
			index.Fail(i, fmt.Errorf("the topic begins at offset %d: "+
				"a finite retention (remote.log.metadata.topic.retention.ms) has removed records", start))
			r.cluster.opts.Logger.Warn("records are missing at the start of __remote_log_metadata, "+
				"so -5 and -6 return UNKNOWN_SERVER_ERROR for some partitions; "+
				"set retention.ms of that topic to -1, so that no more get lost", "partition", i, "error", index.Fault(i))
		}
		index.Seek(i, start)
		from[i] = kgo.NewOffset().At(start)
	}
	r.mu.Lock()
	r.index = index
	r.sources = make([]tieredSource, topic.partitions)
	r.complete = false
	r.mu.Unlock()
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{codec.RemoteLogMetadata: from})
	return topic, nil
}

// poll reads records into the index.
func (r *tieredReader) poll(ctx context.Context, client *kgo.Client) error {
	for {
		fetches := client.PollRecords(ctx, 10_000)
		if err := ctx.Err(); err != nil {
			return err
		}
		for _, e := range fetches.Errors() {
			// kgo does not retry a topic's errors, such as data loss, a deleted offset or a revoked permission.
			if e.Topic != "" {
				return fmt.Errorf("partition %d: %w", e.Partition, r.cluster.plain(e.Err))
			}
			// It retries those of the whole client, such as a refused login. What was read stays true.
			r.cluster.opts.Logger.Debug("reader of tiered offsets waits", "error", e.Err)
		}
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			for records := p.Records; len(records) > 0; {
				n := min(len(records), appliedAtOnce)
				r.apply(p.Partition, records[:n])
				records = records[n:]
			}
		})
	}
}

// apply gives records of one partition to the index.
func (r *tieredReader) apply(source int32, records []*kgo.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.index.Fault(source)
	for _, record := range records {
		_ = r.index.Apply(source, record.Offset, record.Value) // the index keeps the first error
	}
	if fault := r.index.Fault(source); before == nil && fault != nil {
		r.cluster.opts.Logger.Warn("a record of __remote_log_metadata cannot be parsed, "+
			"so -5 and -6 return UNKNOWN_SERVER_ERROR for some partitions; please report it",
			"partition", source, "error", fault)
	}
	r.check(source)
}

// check compares the position in a source with its target. The caller holds the lock.
func (r *tieredReader) check(source int32) {
	s := &r.sources[source]
	if s.requested.IsZero() || r.index.Position(source) < s.target {
		return
	}
	s.fresh, s.requested = s.requested, time.Time{}
	close(r.progress)
	r.progress = make(chan struct{})
	if r.complete || slices.ContainsFunc(r.sources, func(s tieredSource) bool { return s.fresh.IsZero() }) {
		return
	}
	r.complete = true
	r.known = true
	r.demand.settle()
	r.logged = ""
	n := r.index.Counts()
	r.cluster.opts.Logger.Info("tiered offsets are known",
		"topic", codec.RemoteLogMetadata, "records", n.Records, "partitions", n.Partitions, "unknown", n.Unknown)
}

// minSilence is the shortest time for which no broker must have described the topic before the reader starts again.
const minSilence = 30 * time.Second

// verify requests the end offsets of the topic's partitions every second, and whenever await asks for them. It
// returns when ctx ends, or when the topic was created again or has more partitions. It also returns if no broker
// describes the topic although the service client reaches the cluster, so that the next reading begins with the
// bootstrap servers (see Client). If the service client cannot reach the cluster either, the reader keeps what it
// has read.
func (r *tieredReader) verify(ctx context.Context, client *kgo.Client, topic metadataTopic) error {
	ticker := time.NewTicker(verifyEvery)
	defer ticker.Stop()
	last := r.cluster.now()
	for {
		described, err := r.verifyOnce(ctx, client, topic)
		if err != nil {
			return err
		}
		now := r.cluster.now()
		if described || r.cluster.refusedBy.Load() != nil {
			last = now
		} else if silent := now.Sub(last); silent > max(r.cluster.readyWindow(), minSilence) {
			return fmt.Errorf("no broker has described the topic for %v", silent.Round(time.Second))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		case <-r.kick:
		}
	}
}

// verifyOnce requests the end offsets. A failed request is not an error, because the reader's results then expire
// by themselves.
func (r *tieredReader) verifyOnce(ctx context.Context, client *kgo.Client, topic metadataTopic) (described bool, err error) {
	requested := r.cluster.now()
	// The ends are used only when all leaders have responded. The timeout keeps a silent broker from delaying
	// the others' responses until they are too old.
	brief, cancel := context.WithTimeout(ctx, 2*verifyEvery)
	defer cancel()
	now, err := r.cluster.describeMetadataTopic(brief, client)
	if errors.Is(err, errForeign) {
		return false, err
	}
	if err == nil && (now.id != topic.id || now.partitions != topic.partitions) {
		return true, errors.New("the topic was created anew or has more partitions: it is read again from its start")
	}
	if err != nil {
		return false, nil
	}
	ends := now.ends(brief, client)
	r.mu.Lock()
	defer r.mu.Unlock()
	for source, end := range ends {
		s := &r.sources[source]
		s.end = end
		switch {
		case s.requested.IsZero(): // a target stays until it is reached, or one that moves on never is
			s.target, s.requested = end, requested
		case end < s.target: // the topic has lost its last records: nothing else is left to be read
			s.target = end
		}
		r.check(source)
	}
	return true, nil
}
