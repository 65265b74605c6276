// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/rewrite/pendingupload"
	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
	"tiergate/upstream/remotemetadata"
	"tiergate/upstream/survey"
)

const (
	// brokersAtOnce bounds the brokers that are waited for at a time.
	brokersAtOnce = 8
	// minRoundTime is what a round may take however short the interval is.
	minRoundTime = 5 * time.Second
	// uploadsEvery is how often a monitor checks whether __remote_log_metadata has been read.
	uploadsEvery = 100 * time.Millisecond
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
	// Logger gets a line when a trouble begins, such as failing rounds or overdue uploads, and one when it ends.
	Logger *slog.Logger
	// Registerer gets the metrics until Close. Default: none are registered.
	Registerer prometheus.Registerer
	// Now is the clock. Default: time.Now.
	Now func() time.Time
}

// Monitor polls one cluster. The methods are safe for concurrent use, and do nothing on nil, for
// a cluster without a monitor.
type Monitor struct {
	opts Options
	// settings are those of Options.Client, or the defaults.
	settings overdue.Settings
	metrics  *metrics
	client   *sparing

	// Only the goroutine of Start uses these.
	topics     []string
	discovered time.Time
	// undescribable are the topics that have lost DESCRIBE.
	undescribable lookup.DeniedTopics
	absent        error // configured topics that the cluster does not list
	// unselected are all entries of Options.Topics that select no topic, whether they are absent or unmatched.
	unselected []string
	brokers    map[int32]*broker
	// clocks outlive the brokers, as the connections do that report to them.
	clocks  map[int32]*lookup.FetchClock
	nodes   []int32 // of the last broker list
	connect func(node int32) connection
	// segments replaces those of the brokers in tests.
	segments func(*broker) segments
	// restored is the history of another process, until a round has partitions.
	restored []*Partition
	// tail follows __remote_log_metadata. After a denial, it is not read before attemptsAfter.
	tail          remotemetadata.Tail
	attemptsAfter time.Time
	failing       bool
	cut           bool // the limit was logged
	// What was logged, and is not logged again while it lasts.
	unmatched, unreadable       []string
	withoutSizes, agesLackBytes bool
	// surveyed is when the last survey of replicas began, and lastSurveyed its last topic.
	surveyed     time.Time
	lastSurveyed string
	// listed are all topics that the service client may describe, and searched is the last search for others.
	listed   []string
	searched time.Time

	mu         sync.Mutex
	partitions []*Partition             // of the last round; not changed afterwards
	dirs       []LogDir                 // the same
	cutTopic   string                   // the first topic with a partition over the limit
	configs    map[string]topicConfig   // replaced, never changed
	replicas   map[string]topicReplicas // the same
	hidden     *survey.Hidden           // the same
	findings   findings
	troubles   troubles
	// ended is true once a round has ended. withoutUploads is true if the last round began before
	// __remote_log_metadata was read.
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
	m := newMonitor(opts)
	m.running, m.stop = context.WithCancel(context.Background())
	if opts.Registerer != nil {
		if err := opts.Registerer.Register(m.metrics); err != nil {
			opts.Client.Close()
			return nil, fmt.Errorf("monitor: register metrics: %w", err)
		}
	}
	return m, nil
}

func newMonitor(opts Options) *Monitor {
	m := &Monitor{opts: opts, brokers: map[int32]*broker{}, clocks: map[int32]*lookup.FetchClock{}}
	if client, ok := opts.Client.(overdue.Configured); ok {
		m.settings = client.Settings()
	}
	m.settings.After = cmp.Or(m.settings.After, overdue.After)
	m.client = &sparing{opts: &m.opts}
	m.connect = func(node int32) connection { return opts.Client.Broker(int(node)) }
	m.metrics = newMetrics(m)
	return m
}

// Start begins the first round, and returns at once. Later calls do nothing.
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
		ctx, cancel := context.WithTimeout(m.running, m.timeFor(overdue.RoundRequests, max(m.opts.Interval, minRoundTime)))
		err := m.round(ctx)
		cancel()
		withoutUploads = withoutUploads || m.awaitsUploads() // The round may have begun the reading.
		ctx, cancel = context.WithTimeout(m.running, surveyTime)
		m.surveyReplicas(ctx)
		cancel()
		m.findHidden(m.running)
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
	if errors.Is(err, errUploadsNotRead) || m.awaitsUploads() && errors.Is(err, kerr.OffsetNotAvailable) {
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
