// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"tiergate/internal/overdue"
)

// errNoOffsets is a sample without offsets.
var errNoOffsets = errors.New("an offset is missing")

// Tracker finds overdue partitions as a Monitor does, for a caller that requests the offsets itself. One
// goroutine at a time may use it.
type Tracker struct {
	// m is never started. It keeps the history, the configs and the brokers.
	m *Monitor
}

// NewTracker returns a tracker without a history. It does not close the client.
func NewTracker(client Client) *Tracker {
	return &Tracker{newMonitor(Options{Client: client, Logger: slog.New(slog.DiscardHandler), Now: time.Now})}
}

// Update adds samples to the history, and returns a verdict for each. The samples are sorted by topic and partition,
// and their offsets were requested between began and ended. What is not found out before ctx ends is unknown. Update
// needs DESCRIBE_CONFIGS and READ on the tiered topics. It completes the samples with sizes and ages.
func (t *Tracker) Update(ctx context.Context, samples []overdue.Sample, began, ended time.Time) []overdue.Verdict {
	all := make([]*Partition, len(samples))
	byLeader, latencies := map[int32][]*Partition{}, map[int32]time.Duration{}
	for i, s := range samples {
		all[i] = partitionOf(s)
		if s.Offsets != nil || s.Responds {
			byLeader[s.Leader] = append(byLeader[s.Leader], all[i])
			latencies[s.Leader] = s.Latency
		}
	}
	inherit(all, t.m.partitions)
	t.m.partitions = all
	t.refreshConfigs(ctx, all)

	var leaders sync.WaitGroup
	for id, partitions := range byLeader {
		b := t.m.broker(id)
		b.latency = latencies[id]
		leaders.Go(func() {
			t.m.observe(ctx, b, partitions, began, ended)
			b.gather(ctx, partitions, time.Now)
		})
	}
	leaders.Wait()
	t.m.judge(ctx, all)
	t.m.readAges(ctx, all)

	verdicts := make([]overdue.Verdict, len(all))
	for i, p := range all {
		verdicts[i] = p.Verdict()
		p.complete(&samples[i])
	}
	return verdicts
}

func partitionOf(s overdue.Sample) *Partition {
	p := &Partition{
		Topic: s.Topic, Partition: s.Partition, Leader: s.Leader, LocalLogStart: s.LocalLogStart, topicID: s.TopicID, config: s.Config,
		leaderEpoch: s.LeaderEpoch, replicas: s.Replicas, inSync: s.InSync,
	}
	if s.Offsets == nil {
		p.Err = errNoOffsets
		return p
	}
	p.logStart = s.Offsets.LogStart
	p.LatestTiered = s.Offsets.LatestTiered
	p.PendingUpload = s.Offsets.PendingUpload
	p.End = s.Offsets.End
	if why := p.Progress().Unknown(); why != "" {
		p.Err = why
	}
	return p
}

// refreshConfigs reads the configs of the topics that may be tiered: every discoverEvery, and when there is a new one.
func (t *Tracker) refreshConfigs(ctx context.Context, all []*Partition) {
	m := t.m
	var topics []string
	for _, p := range all {
		if !p.untiered() {
			topics = append(topics, p.Topic)
		}
	}
	topics = slices.Compact(topics)
	if len(without(topics, m.topics)) == 0 && time.Since(m.discovered) < discoverEvery {
		return
	}
	m.configs = m.readConfigs(ctx, topics)
	if ctx.Err() == nil {
		m.topics, m.discovered = topics, time.Now()
	}
}
