// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/upstream/monitor/overdue"
)

const (
	// minRoundTime is what a round may take however short the interval is.
	minRoundTime = 5 * time.Second
	// uploadsEvery is how often a monitor checks whether __remote_log_metadata has been read.
	uploadsEvery = 100 * time.Millisecond
)

// Monitor repeats the rounds of a Prober, and publishes the last one. The methods are safe for concurrent use, and do
// nothing on nil, for a cluster without a monitor.
type Monitor struct {
	opts    *Options
	metrics *metrics

	// After Start, only its goroutine uses these.
	prober   *Prober
	surveyor *surveyor
	// digest is that of the prober's round digested.
	digest   digest
	digested *Round
	// failing is true if the log says that rounds fail.
	failing bool

	mu   sync.Mutex
	last *Round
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
	prober := NewProber(opts)
	m := &Monitor{opts: prober.opts, prober: prober, last: prober.last}
	m.surveyor = &surveyor{opts: m.opts, catalog: prober.catalog}
	m.metrics = newMetrics(m.opts, prober.requests, m.Last)
	m.running, m.stop = context.WithCancel(context.Background())
	if opts.Registerer != nil {
		if err := opts.Registerer.Register(m.metrics); err != nil {
			opts.Client.Close()
			return nil, fmt.Errorf("monitor: register metrics: %w", err)
		}
	}
	return m, nil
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

// Last returns the last round. Before the first one has ended, it returns an empty round.
func (m *Monitor) Last() *Round {
	if m == nil {
		return &Round{}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.last
}

// publish replaces the last round by that of the prober, with its digest and the latest results of the surveyor.
func (m *Monitor) publish() {
	if m.digested != m.prober.last {
		m.digested = m.prober.last
		m.digest = digestOf(m.digested, m.digest, m.opts.MaxExportedTopics)
	}
	r := *m.prober.last
	r.digest = m.digest
	r.replicas = m.surveyor.replicas
	r.replicaStates, r.offlineReplicas = r.countReplicas()
	r.hidden = m.surveyor.hidden
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last = &r
}

func (m *Monitor) run() {
	ticker := time.NewTicker(m.opts.Interval)
	defer ticker.Stop()
	for {
		withoutUploads := m.awaitsUploads()
		m.lookForGrant(m.running)
		round := m.prober.Round(m.running)
		m.publish()
		withoutUploads = withoutUploads || m.awaitsUploads() // The round may have begun the reading.
		m.surveyor.surveyReplicas(m.running, round.Partitions)
		m.publish()
		m.surveyor.findHidden(m.running, m.prober.timeFor(overdue.LookupRequests, surveyTime))
		m.publish()
		if m.running.Err() != nil {
			return
		}
		m.note(round.Err)
		m.mu.Lock()
		m.ended = true
		m.withoutUploads = withoutUploads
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
