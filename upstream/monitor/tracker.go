// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"tiergate/upstream/monitor/overdue"
)

// errNoOffsets is a sample without offsets.
var errNoOffsets = errors.New("an offset is missing")

// Tracker runs the rounds of a Monitor for a caller that locates the partitions and requests their offsets itself. One
// goroutine at a time may use it.
type Tracker struct{ m *Monitor }

// NewTracker returns a tracker without a history. It does not close the client.
func NewTracker(client Client) *Tracker {
	return &Tracker{newMonitor(Options{Client: client, Logger: slog.New(slog.DiscardHandler), Now: time.Now})}
}

// Update adds samples to the history, and returns a verdict for each. The samples are sorted by topic and partition,
// and their offsets were requested between began and ended. What is not found out before ctx ends is unknown. Update
// needs DESCRIBE_CONFIGS and READ on the tiered topics. It completes the samples with sizes and ages.
func (t *Tracker) Update(ctx context.Context, samples []overdue.Sample, began, ended time.Time) []overdue.Verdict {
	m := t.m
	m.client.beginRound(began)
	t.refreshConfigs(ctx, samples)
	all, sampleOf := make([]*Partition, len(samples)), map[*Partition]*overdue.Sample{}
	for i, s := range samples {
		c := m.configs[s.Topic]
		outdated := !c.tiered && showsTiering(s) && c.read < instantOf(began)
		if c.known() && !outdated && s.Config == (overdue.Topic{}) {
			s.Config = c.uploads()
		}
		all[i] = partitionOf(s)
		sampleOf[all[i]] = &samples[i]
	}
	inherit(all, m.partitions)
	m.partitions = all

	disks := cmp.Or(m.settings.Disks, &overdue.Disks{})
	m.nodes = disks.Nodes
	dirs := m.fill(ctx, all, func(b *broker, partitions []*Partition) (time.Time, time.Time, error) {
		for _, p := range partitions {
			p.Err = errorOf(p, sampleOf[p])
			b.latency = sampleOf[p].Latency
		}
		return began, ended, nil
	})
	m.judge(ctx, all)
	*disks = m.disksOf(dirs)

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
	if s.Offsets == nil && !s.Responds {
		p.Err = errNoOffsets
	}
	if s.Offsets == nil {
		return p
	}
	p.logStart = s.Offsets.LogStart
	p.LatestTiered = s.Offsets.LatestTiered
	p.PendingUpload = s.Offsets.PendingUpload
	p.End = s.Offsets.End
	return p
}

// errorOf returns why a partition whose leader has responded gets no verdict. It still gets its size.
func errorOf(p *Partition, s *overdue.Sample) error {
	if s.Offsets == nil {
		return errNoOffsets
	}
	if why := p.Progress().Unknown(); why != "" {
		return why
	}
	return nil
}

func showsTiering(s overdue.Sample) bool {
	return s.Offsets != nil && (s.Offsets.LatestTiered >= 0 || s.Offsets.PendingUpload >= 0)
}

// refreshConfigs reads the configs every discoverEvery, and when a topic is new or has got remote storage.
func (t *Tracker) refreshConfigs(ctx context.Context, samples []overdue.Sample) {
	m := t.m
	var topics []string
	stale := time.Since(m.discovered) >= discoverEvery
	for _, s := range samples {
		topics = append(topics, s.Topic)
		c := m.configs[s.Topic]
		stale = stale || c.known() && !c.tiered && showsTiering(s)
	}
	topics = slices.Compact(topics)
	if !stale && len(without(topics, m.topics)) == 0 {
		return
	}
	m.configs = m.readConfigs(ctx, topics)
	if ctx.Err() == nil {
		m.topics, m.discovered = topics, time.Now()
	}
}

// disksOf sums up the log directories of a round.
func (m *Monitor) disksOf(dirs []LogDir) overdue.Disks {
	disks := overdue.Disks{Nodes: m.nodes, Known: fullestFirst(dirs)}
	for _, id := range m.nodes {
		disks.Denied = disks.Denied || m.brokers[id].sizesDenied
		if !m.brokers[id].hasAllDirs {
			disks.Unknown = append(disks.Unknown, id)
		}
	}
	return disks
}
