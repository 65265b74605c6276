// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/internal/upload"
	"tiergate/rewrite"
	"tiergate/rewrite/pendingupload"
)

const (
	// brokersAtOnce bounds the brokers that are waited for at a time.
	brokersAtOnce = 8
	// fetchesPerRound bounds the batches that one broker reads in a round, of up to
	// max.message.bytes each (1 MiB by default). The next round continues with the others.
	fetchesPerRound = 100
	// minRoundTime is what a round may take however short the interval is.
	minRoundTime = 5 * time.Second
	// uploadsEvery is how often a monitor checks whether __remote_log_metadata has been read.
	uploadsEvery = 100 * time.Millisecond
	// readDeniedFor is the pause after a denied Fetch of a topic: less than the default interval.
	readDeniedFor = 25 * time.Second
	// sizesDeniedFor is the pause after a denied DescribeLogDirs. Brokers log each denial.
	sizesDeniedFor = 10 * time.Minute
)

// RemoteStorage tells the remote storage status of topics, as for sessions.
type RemoteStorage interface {
	ResolveRemoteStorage(ctx context.Context, topics []string) map[string]codec.RemoteStorage
	ObserveRemoteStorage(topics []string)
}

// Uploads knows what is uploaded where brokers have no -5, as for sessions.
type Uploads interface {
	UploadsReady() bool
	ResolveUploads(ctx context.Context, of []pendingupload.Partition) []pendingupload.Uploaded
	ResolveCurrentUploads(ctx context.Context, of []pendingupload.Partition) []pendingupload.Uploaded
}

// Client sends requests to the cluster. A kgo.Client is one.
type Client interface {
	Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	Broker(id int) *kgo.Broker
	Close()
}

// Options configure a Monitor. All are required, except where a default is named.
type Options struct {
	// Client sends the requests. The Monitor closes it.
	Client Client
	// Topics are names, or patterns of path.Match. Default: all topics with remote storage.
	Topics []string
	// ExcludeTopics are names or patterns of topics that are left out. Default: none.
	ExcludeTopics []string
	// ByTopic exports no series for partitions, and keeps no trends. MaxPartitions does not apply.
	ByTopic bool
	// Interval is the time from the start of one round to that of the next.
	Interval time.Duration
	// MaxPartitions bounds the partitions, and with them the series. The first ones are
	// monitored, in the order of their topics' names.
	MaxPartitions int
	RemoteStorage RemoteStorage
	// Uploads is nil unless offsets are read from the topic __remote_log_metadata.
	Uploads Uploads
	// Logger gets a line when rounds begin to fail and when they succeed again.
	Logger *slog.Logger
	// Registerer gets the metrics until Close. Default: none are registered.
	Registerer prometheus.Registerer
	// Now is the clock. Default: time.Now.
	Now func() time.Time
}

// Partition is what the last round found out about a partition.
type Partition struct {
	Topic     string
	Partition int32
	Leader    int32 // node id; -1: none
	// LatestTiered, PendingUpload and End are the offsets for -5, -6 and -1; -1: there is none.
	LatestTiered, PendingUpload, End int64
	// LocalLogStart is the offset for -4.
	LocalLogStart int64
	// Oldest is the timestamp of the first pending record. It is zero if there is none, if the
	// record has no timestamp, or if it is not known (yet).
	Oldest time.Time
	// Trend has Pending of the last rounds with offsets, at most 60, the newest last.
	Trend []int64
	// Err is why the offsets are not known, or why they do not show how far the partition is uploaded.
	Err error

	topicID  [16]byte
	replicas int32
	// sized: size is that of the local log in this round.
	sized bool
	size  int64
	// logStart is the offset for -2. It is requested only where it matters, and 0 elsewhere.
	logStart int64
	config   upload.Topic
	stall    stall
	backlog  backlog
	kept     kept
	overdue  value
	// refused is since when the topic cannot be described. Zero: it can.
	refused time.Time
}

func (p *Partition) offsets() upload.Offsets {
	return upload.Offsets{LogStart: p.logStart, LatestTiered: p.LatestTiered, PendingUpload: p.PendingUpload, End: p.End}
}

// Progress returns how far the partition is uploaded, or why that is unknown.
func (p *Partition) Progress() upload.Progress {
	if _, hasOffsets := errors.AsType[upload.Reason](p.Err); p.Err != nil && !hasOffsets {
		return upload.Progress{}
	}
	return upload.Of(p.offsets(), p.config)
}

// Pending returns the number of records that are not uploaded yet. It means nothing if Err is set.
func (p *Partition) Pending() int64 {
	records, _ := p.Progress().Pending()
	return records
}

// Age returns the time since Oldest. ok is false without Oldest, or if the producer's clock is ahead.
func (p *Partition) Age(now time.Time) (age time.Duration, ok bool) {
	if p.Oldest.IsZero() || !now.After(p.Oldest) {
		return 0, false
	}
	return now.Sub(p.Oldest), true
}

// Overdue returns for how long the oldest closed segment had been due for upload at the last round.
func (p *Partition) Overdue() (overdue time.Duration, known bool) {
	return time.Duration(p.overdue.number * float64(time.Second)), p.overdue.known
}

// faulty reports whether the progress is unknown for a reason that nobody has chosen.
func (p *Partition) faulty() bool { return p.Err != nil && !errors.Is(p.Err, upload.CopyDisabled) }

// Monitor polls one cluster. The methods are safe for concurrent use, and do nothing on nil, for
// a cluster without a monitor.
type Monitor struct {
	opts    Options
	rules   rewrite.Rules
	metrics *metrics

	// Only the goroutine of Start uses these.
	topics     []string
	discovered time.Time
	absent     error // configured topics that the cluster does not list
	brokers    map[int32]*broker
	nodes      []int32 // of the last broker list
	// segments replaces those of the brokers in tests.
	segments func(*broker) segments
	// restored is the history of another process, until a round has partitions.
	restored []*Partition
	// located is the last round that listed all partitions.
	located instant
	failing bool
	cut     bool // the limit was logged
	// What was logged, and is not logged again while it lasts.
	unmatched, unreadable []string
	withoutSizes          bool
	// surveyed is when the last survey of replicas began, and lastSurveyed its last topic.
	surveyed     time.Time
	lastSurveyed string

	mu         sync.Mutex
	partitions []*Partition             // of the last round; not changed afterwards
	dirs       []LogDir                 // the same
	cutTopic   string                   // the first topic with a partition over the limit
	configs    map[string]topicConfig   // replaced, never changed
	replicas   map[string]topicReplicas // the same
	// ended: there was a round. withoutUploads: the last one began before __remote_log_metadata was read.
	ended, withoutUploads bool

	start   sync.Once
	stop    context.CancelFunc
	running context.Context
	loop    sync.WaitGroup
}

// New returns a monitor that does nothing before Start. The caller must Close it.
func New(opts Options) (*Monitor, error) {
	if opts.Now == nil {
		opts.Now = time.Now
	}
	m := &Monitor{opts: opts, brokers: map[int32]*broker{}}
	if opts.Uploads != nil {
		m.rules.Uploads = opts.Uploads
	}
	m.running, m.stop = context.WithCancel(context.Background())
	m.metrics = newMetrics(m)
	if opts.Registerer != nil {
		if err := opts.Registerer.Register(m.metrics); err != nil {
			opts.Client.Close()
			return nil, fmt.Errorf("monitor: register metrics: %w", err)
		}
	}
	return m, nil
}

// Start begins the first round, and returns at once. Only the first call counts.
func (m *Monitor) Start() {
	if m == nil {
		return
	}
	m.start.Do(func() { m.loop.Go(m.run) })
}

// Close ends the round in progress, and removes the metrics.
func (m *Monitor) Close() {
	if m == nil {
		return
	}
	m.stop()
	m.loop.Wait()
	m.opts.Client.Close()
	if m.opts.Registerer != nil {
		m.opts.Registerer.Unregister(m.metrics)
	}
}

// Partitions returns what the last round found out, sorted by topic and partition. Callers must
// not change it.
func (m *Monitor) Partitions() []*Partition {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.partitions
}

func (m *Monitor) run() {
	ticker := time.NewTicker(m.opts.Interval)
	defer ticker.Stop()
	for {
		withoutUploads := m.awaitsUploads()
		ctx, cancel := context.WithTimeout(m.running, max(m.opts.Interval, minRoundTime))
		err := m.round(ctx)
		cancel()
		ctx, cancel = context.WithTimeout(m.running, surveyTime)
		m.surveyReplicas(ctx)
		cancel()
		if m.running.Err() != nil {
			return
		}
		m.note(err)
		m.mu.Lock()
		m.ended, m.withoutUploads = true, withoutUploads
		m.mu.Unlock()
		if !m.awaitRound(ticker.C) {
			return
		}
	}
}

// awaitRound waits until the next round is due, and returns false after Close. A round that had to do
// without __remote_log_metadata is repeated as soon as that is read.
func (m *Monitor) awaitRound(due <-chan time.Time) bool {
	var check <-chan time.Time
	if m.withoutUploads { // only this goroutine writes it
		check = time.Tick(uploadsEvery)
	}
	for {
		select {
		case <-m.running.Done():
			return false
		case <-due:
			return true
		case <-check:
			if !m.awaitsUploads() {
				return true
			}
		}
	}
}

// note counts a round, and logs the first one that fails and the first one that succeeds again.
func (m *Monitor) note(err error) {
	if err != nil {
		m.metrics.rounds.WithLabelValues("failed").Inc()
	} else {
		m.metrics.rounds.WithLabelValues("ok").Inc()
	}
	if m.awaitsUploads() && errors.Is(err, kerr.OffsetNotAvailable) {
		return // __remote_log_metadata is still being read; if that fails, its reader logs it
	}
	switch {
	case err != nil && !m.failing:
		m.opts.Logger.Warn("the upload monitor has no offsets for some partitions; it tries again in every interval", "error", err)
	case err == nil && m.failing:
		m.opts.Logger.Info("the upload monitor has the offsets of all partitions that it monitors")
	}
	m.failing = err != nil
}

// round requests everything once. The error is the first of its faults.
func (m *Monitor) round(ctx context.Context) error {
	began := m.opts.Now()
	var fault error
	if m.discovered.IsZero() || began.Sub(m.discovered) >= discoverEvery {
		fault = m.discover(ctx)
	}
	fault = errors.Join(fault, m.absent)
	all, err := m.locate(ctx)
	if err != nil {
		all = m.unlocated(err)
	}
	fault = errors.Join(fault, err)
	skipped, cutTopic := 0, ""
	if limit := m.opts.MaxPartitions; len(all) > limit && !m.opts.ByTopic {
		skipped, cutTopic = len(all)-limit, all[limit].Topic
		all = slices.Clone(all[:limit]) // lets the rest be collected
	}
	if skipped > 0 && !m.cut {
		m.opts.Logger.Warn("there are more partitions than monitor.max_partitions, and the rest is not monitored: raise it, name fewer topics in monitor.topics, or set monitor.series: topic", "max_partitions", m.opts.MaxPartitions, "not_monitored", skipped)
	}
	m.cut = skipped > 0
	last := m.Partitions()
	if len(last) == 0 {
		last = m.restored
	}
	inherit(all, last, m.located)
	if err == nil && !m.discovered.IsZero() {
		m.located, m.restored = instantOf(began), nil
	}
	dirs := m.fill(ctx, all)
	m.noteRights()
	if !m.opts.ByTopic {
		extendTrends(all)
	}
	for _, p := range all {
		if p.faulty() {
			fault = errors.Join(fault, fmt.Errorf("%s-%d: %w", p.Topic, p.Partition, p.Err))
			break
		}
	}
	m.mu.Lock()
	m.partitions, m.cutTopic, m.dirs = all, cutTopic, dirs
	m.mu.Unlock()
	m.metrics.skipped.Set(float64(skipped))
	m.metrics.duration.Set(m.opts.Now().Sub(began).Seconds())
	return fault
}

// unlocated returns the partitions of the last round, without offsets.
func (m *Monitor) unlocated(err error) []*Partition {
	var all []*Partition
	for _, p := range m.Partitions() {
		all = append(all, &Partition{Topic: p.Topic, Partition: p.Partition, Leader: -1, Err: err, topicID: p.topicID, replicas: p.replicas, refused: p.refused})
	}
	return all
}

// fill requests the offsets of partitions from their leaders, and returns the log folders of all brokers.
func (m *Monitor) fill(ctx context.Context, all []*Partition) (dirs []LogDir) {
	byLeader := map[int32][]*Partition{}
	for _, id := range m.nodes {
		byLeader[id] = nil
	}
	for _, p := range all {
		if p.Err == nil {
			byLeader[p.Leader] = append(byLeader[p.Leader], p)
		}
	}
	maps.DeleteFunc(m.brokers, func(id int32, _ *broker) bool {
		_, listed := byLeader[id]
		return !listed
	})
	var brokers sync.WaitGroup
	slots := make(chan struct{}, brokersAtOnce)
	for id, partitions := range byLeader {
		b := m.broker(id)
		brokers.Go(func() {
			// One that may be silent for the whole round must not keep others waiting, and neither must probes.
			limited := !b.failed && len(partitions) > 0
			if limited {
				slots <- struct{}{}
			}
			now := m.read(ctx, b, partitions)
			if limited {
				<-slots
			}
			if !b.failed {
				b.overdue(ctx, partitions, now)
			}
		})
	}
	brokers.Wait()
	for _, b := range m.brokers {
		dirs = append(dirs, b.dirs...)
	}
	slices.SortFunc(dirs, func(a, b LogDir) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Path, b.Path)) })
	return dirs
}

// broker returns a broker that is ready for a round.
func (m *Monitor) broker(id int32) *broker {
	b := m.brokers[id]
	if b == nil {
		b = &broker{id: id, talk: rewrite.NewConversation(&m.rules), storage: m.opts.RemoteStorage, uploads: m.opts.Uploads, requests: m.metrics.requests}
		if b.segments = b; m.segments != nil {
			b.segments = m.segments(b)
		}
		m.brokers[id] = b
	}
	b.node = m.opts.Client.Broker(int(id)) // the last one may be invalid
	b.configs, b.dirs = m.configs, nil
	return b
}

// read requests the offsets, sizes and ages of a broker's partitions, and returns the time of the offsets.
func (m *Monitor) read(ctx context.Context, b *broker, partitions []*Partition) time.Time {
	var err error
	began := time.Now()
	if len(partitions) > 0 {
		err = b.offsets(ctx, partitions)
	}
	now := m.opts.Now()
	if b.latency, b.failed = time.Since(began), err != nil; b.failed {
		for _, p := range partitions {
			p.Err = fmt.Errorf("node %d: %w", b.id, err)
		}
		b.talk = rewrite.NewConversation(&m.rules)
		return now
	}
	for _, p := range partitions {
		if p.Err == nil {
			p.observe(instantOf(now))
		}
	}
	b.sizes(ctx, partitions, now)
	b.timestamps(ctx, partitions, now)
	return now
}

// observe adds the offsets of a round to the history.
func (p *Partition) observe(now instant) {
	p.stall.observe(p, now)
	p.backlog.observe(p, now)
	p.kept.observe(p, now)
}

// noteRights logs the rights that leaders have newly denied.
func (m *Monitor) noteRights() {
	denied, withoutSizes := map[string]time.Time{}, false
	for _, b := range m.brokers {
		maps.Copy(denied, b.denied)
		withoutSizes = withoutSizes || b.sizesDenied
	}
	topics := slices.Sorted(maps.Keys(denied))
	if added := without(topics, m.unreadable); len(added) > 0 {
		m.opts.Logger.Warn("the upload monitor has no age of pending records: grant READ on the topics to the service client", "topics", len(added), "first", added[0])
	}
	if withoutSizes && !m.withoutSizes {
		m.opts.Logger.Info("the upload monitor cannot read the sizes of logs, so it exports no bytes: grant DESCRIBE on the cluster to the service client")
	}
	m.unreadable, m.withoutSizes = topics, withoutSizes
}

// without returns the names that are not in sorted.
func without(names, sorted []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, found := slices.BinarySearch(sorted, name)
		return found
	})
}

// offsets requests -4, -5, -6 and -1 of partitions, in this order (see the package documentation).
func (b *broker) offsets(ctx context.Context, partitions []*Partition) error {
	for _, of := range []struct {
		timestamp int64
		offset    func(p *Partition) *int64
	}{
		{codec.EarliestLocalTimestamp, func(p *Partition) *int64 { return &p.LocalLogStart }},
		{codec.LatestTieredTimestamp, func(p *Partition) *int64 { return &p.LatestTiered }},
		{codec.EarliestPendingUploadTimestamp, func(p *Partition) *int64 { return &p.PendingUpload }},
		{codec.LatestTimestamp, func(p *Partition) *int64 { return &p.End }},
	} {
		if err := b.offset(ctx, partitions, of.timestamp, of.offset); err != nil {
			return err
		}
	}
	return b.explainNone(ctx, partitions)
}

// explainNone finds out why partitions have no offset for -6 although -5 is not at their end.
func (b *broker) explainNone(ctx context.Context, partitions []*Partition) error {
	open := slices.DeleteFunc(slices.Clone(partitions), func(p *Partition) bool {
		return p.Err != nil || p.PendingUpload >= 0 || p.LatestTiered+1 >= p.End
	})
	if len(open) == 0 {
		return nil
	}
	if err := b.offset(ctx, open, codec.EarliestTimestamp, func(p *Partition) *int64 { return &p.logStart }); err != nil {
		return err
	}
	open = slices.DeleteFunc(open, func(p *Partition) bool { return p.Err != nil || !p.offsets().NeedsTopic() })
	var topics []string
	for _, p := range open {
		topics = append(topics, p.Topic)
	}
	storage := b.storage.ResolveRemoteStorage(ctx, slices.Compact(topics))
	for _, p := range open {
		p.config = upload.Topic{RemoteStorage: storage[p.Topic], CopyDisabled: b.configs[p.Topic].copyDisabled}
		if why := p.Progress().Unknown(); why != "" {
			p.Err = why
		}
	}
	return nil
}

// offset requests one timestamp of partitions. The error of a partition is set in it.
func (b *broker) offset(ctx context.Context, partitions []*Partition, timestamp int64, into func(p *Partition) *int64) error {
	resp, err := b.listOffsets(ctx, requestOf(partitions, timestamp))
	if err != nil {
		return err
	}
	found := make(map[topicPartition]*kmsg.ListOffsetsResponseTopicPartition, len(partitions))
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			p := &resp.Topics[i].Partitions[j]
			found[topicPartition{resp.Topics[i].Topic, p.Partition}] = p
		}
	}
	for _, p := range partitions {
		got := found[topicPartition{p.Topic, p.Partition}]
		switch {
		case p.Err != nil:
		case got == nil:
			p.Err = fmt.Errorf("the response to ListOffsets (%d) does not have the partition", timestamp)
		default:
			*into(p), p.Err = got.Offset, kerr.ErrorForCode(got.ErrorCode)
		}
	}
	return nil
}

type topicPartition struct {
	topic     string
	partition int32
}

// requestOf requests one timestamp of partitions, which are sorted by topic.
func requestOf(partitions []*Partition, timestamp int64) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	for _, p := range partitions {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.Topic {
			t := kmsg.NewListOffsetsRequestTopic()
			t.Topic = p.Topic
			req.Topics = append(req.Topics, t)
		}
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Partition, rp.Timestamp, rp.CurrentLeaderEpoch = p.Partition, timestamp, -1
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, rp)
	}
	return req
}
