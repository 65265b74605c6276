// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// round requests everything once. The error is the first of its faults.
func (m *Monitor) round(ctx context.Context) error {
	began := m.opts.Now()
	m.client.beginRound(began)
	m.undescribable.BeginRound(began)
	var undiscovered error
	if m.discovered.IsZero() || began.Sub(m.discovered) >= discoverEvery {
		undiscovered = m.discover(ctx)
	}
	all, err := m.locate(ctx)
	if err != nil {
		all = m.unlocated(err)
	}
	fault := errors.Join(undiscovered, m.absent, err)
	skipped, cutTopic := 0, ""
	if limit := m.opts.MaxPartitions; len(all) > limit && !m.opts.ByTopic {
		skipped, cutTopic = len(all)-limit, all[limit].Topic
		all = slices.Clone(all[:limit]) // lets the rest be collected
	}
	if skipped > 0 && !m.cut {
		m.opts.Logger.Warn("there are more partitions than monitor.max_partitions, and the rest is not monitored: "+
			"raise it, name fewer topics in monitor.topics, or set monitor.series: topic",
			"max_partitions", m.opts.MaxPartitions, "not_monitored", skipped)
	}
	m.cut = skipped > 0
	last := m.Partitions()
	if len(last) == 0 {
		last = m.restored
	}
	inherit(all, last)
	listed := err == nil && !m.discovered.IsZero()
	if listed {
		m.restored = nil
	}
	dirs := m.fill(ctx, all, func(b *broker, partitions []*Partition) (asked, seen time.Time, err error) {
		asked = m.opts.Now()
		err = b.offsets(ctx, partitions)
		return asked, m.opts.Now(), err
	})
	m.judge(m.running, all) // A silent leader may have used up ctx.
	m.noteRights()
	if !m.opts.ByTopic {
		extendTrends(all)
	}
	for _, p := range all {
		if p.faulty() {
			fault = errors.Join(fault, fmt.Errorf("%s: %w", p.name(), p.Err))
			break
		}
	}
	found := findings{
		at: began, unmatched: m.unselected, overLimit: skipped, sizesDenied: m.withoutSizes, singleReplica: m.tail.SingleReplica(),
	}
	if len(all) == 0 {
		found.nothing = m.whyNothing(cmp.Or(undiscovered, err))
	}
	if listed {
		m.logTroubles(all, dirs, found)
	}
	m.mu.Lock()
	m.findings = found
	m.partitions = all
	m.cutTopic = cutTopic
	m.dirs = dirs
	m.mu.Unlock()
	m.metrics.skipped.Set(float64(skipped))
	m.metrics.duration.Set(m.opts.Now().Sub(began).Seconds())
	return fault
}

// unlocated returns the partitions of the last round, without offsets.
func (m *Monitor) unlocated(err error) []*Partition {
	var all []*Partition
	for _, p := range m.Partitions() {
		all = append(all, &Partition{
			Topic: p.Topic, Partition: p.Partition, Leader: -1, Err: err, topicID: p.topicID, replicas: p.replicas, refused: p.refused,
		})
	}
	return all
}

// offsetsOf sets the offsets of a leader's partitions, and returns the times between which they were requested.
type offsetsOf func(b *broker, partitions []*Partition) (asked, seen time.Time, err error)

// fill collects what the leaders know of the partitions, and returns the log directories of all brokers.
func (m *Monitor) fill(ctx context.Context, all []*Partition, offsets offsetsOf) (dirs []LogDir) {
	led := byLeader(where(all, func(p *Partition) bool { return p.Err == nil }))
	for _, id := range m.nodes {
		if led[id] == nil { // A broker that leads nothing still has disks.
			led[id] = nil
		}
	}
	maps.DeleteFunc(m.brokers, func(id int32, _ *broker) bool {
		_, listed := led[id]
		return !listed
	})
	var brokers sync.WaitGroup
	slots := make(chan struct{}, brokersAtOnce)
	for id, partitions := range led {
		b := m.broker(id)
		brokers.Go(func() {
			// A broker that failed last time may be silent for the whole round, so it takes no slot. Probes wait on
			// purpose, so they run after the slot is released.
			limited := !b.failed && len(partitions) > 0
			if limited {
				slots <- struct{}{}
			}
			m.read(ctx, b, partitions, offsets)
			if limited {
				<-slots
			}
			if !b.failed {
				b.gather(ctx, partitions, m.opts.Now)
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

func byLeader(partitions []*Partition) map[int32][]*Partition {
	led := map[int32][]*Partition{}
	for _, p := range partitions {
		led[p.Leader] = append(led[p.Leader], p)
	}
	return led
}

// broker returns a broker that is ready for a round.
func (m *Monitor) broker(id int32) *broker {
	b := m.brokers[id]
	if b == nil {
		b = newBroker(id)
		b.least = max(b.least, m.settings.FetchBudget)
		b.storage, b.uploads = m.client, m.opts.Uploads
		b.reader = NewReader(b, b.storage, b.uploads)
		if m.segments != nil {
			b.segments = m.segments(b)
		}
		b.silence, _ = m.opts.Client.(silence)
		m.brokers[id] = b
	}
	b.node = m.node(id)
	b.configs = m.configs
	b.dirs, b.hasAllDirs = nil, false
	return b
}

// read adds the offsets of a broker's partitions to their history, and then requests their sizes.
func (m *Monitor) read(ctx context.Context, b *broker, partitions []*Partition, offsets offsetsOf) {
	var asked, seen time.Time
	var err error
	if len(partitions) > 0 {
		asked, seen, err = offsets(b, partitions)
	}
	b.failed = err != nil
	for _, p := range partitions {
		switch {
		case b.failed:
			p.Err = fmt.Errorf("node %d: %w", b.id, err)
		case p.Err == nil:
			p.observe(instantOf(asked), instantOf(seen), instant(m.settings.After.Milliseconds()))
		}
	}
	if !b.failed {
		b.sizes(ctx, partitions, instantOf(m.opts.Now()))
	}
}

// readAges comes after the verdicts, which need the budget more.
func (m *Monitor) readAges(ctx context.Context, all []*Partition) {
	ctx, cancel := context.WithTimeout(ctx, 2*agesTime)
	defer cancel()
	var leaders sync.WaitGroup
	for id, partitions := range byLeader(where(all, func(p *Partition) bool { return p.Err == nil && !m.settings.NoAges })) {
		b := m.brokers[id]
		leaders.Go(func() { b.readAges(ctx, partitions) })
	}
	leaders.Wait()
}

// noteRights logs the permissions that leaders have newly denied, and a budget that is too small for the ages.
func (m *Monitor) noteRights() {
	var topics []string
	withoutSizes := false
	for _, b := range m.brokers {
		topics = append(topics, b.denied.All()...)
		withoutSizes = withoutSizes || b.sizesDenied
		if b.agesLackBytes && !m.agesLackBytes {
			m.agesLackBytes = true
			m.opts.Logger.Info("the ages of some pending records wait for the budget of bytes, because batches are large: "+
				"to get them sooner, raise monitor.fetch_budget", "leader", b.id)
		}
	}
	slices.Sort(topics)
	topics = slices.Compact(topics)
	if added := without(topics, m.unreadable); len(added) > 0 {
		m.opts.Logger.Warn("the upload monitor has no age of pending records: grant READ on the topics to the service client",
			"topics", len(added), "first", added[0])
	}
	if withoutSizes && !m.withoutSizes {
		m.opts.Logger.Info("the upload monitor cannot read the sizes of logs, so it exports no bytes: " +
			"grant DESCRIBE on the cluster to the service client")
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
