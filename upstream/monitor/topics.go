// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
)

const (
	// discoverEvery is the time between two lists of all topics. Their response has some
	// 30 bytes for each partition of the cluster.
	discoverEvery = time.Minute
	// refusedFor is how long a topic stays monitored after the service client can no longer describe it. After that
	// it counts as deleted, because without the DESCRIBE permission, brokers do not say whether a topic exists.
	refusedFor = time.Hour
)

// Topic configs. Source: TopicConfig of Kafka 4.4 (KIP-1241).
const (
	copyLagTime         = "remote.copy.lag.ms"
	copyLagBytes        = "remote.copy.lag.bytes"
	localRetentionTime  = "local.retention.ms"
	localRetentionBytes = "local.retention.bytes"
	retentionTime       = "retention.ms"
	retentionBytes      = "retention.bytes"
	remoteStorageEnable = "remote.storage.enable"
	copyDisable         = "remote.log.copy.disable"
	segmentTime         = "segment.ms"
	segmentBytes        = "segment.bytes"
	minInSyncReplicas   = "min.insync.replicas"
)

// lag is the configured delay of a topic's uploads. A field is -1 if there is no delay by that measure, or if the
// delay is unknown.
type lag struct{ milliseconds, bytes int64 }

// topicConfig is what decides when a broker uploads. The zero value is a config that was not read.
type topicConfig struct {
	segmentMs, segmentBytes int64
	// since is when those two were first read with these values, and read is when the config was last read.
	since, read instant
	minInSync   int32
	// localRetentionMs is -1 without a limit.
	localRetentionMs     int64
	tiered, copyDisabled bool
	// canDelay is true if the broker supports the configs that delay uploads.
	canDelay bool
	lag      lag
}

func (c topicConfig) known() bool { return c.segmentMs != 0 }

func (c topicConfig) delays() bool { return c.canDelay && c.lag != lag{} }

func (c topicConfig) uploads() overdue.Topic {
	if !c.tiered {
		return overdue.Topic{RemoteStorage: codec.RemoteStorageDisabled}
	}
	return overdue.Topic{RemoteStorage: codec.RemoteStorageEnabled, CopyDisabled: c.copyDisabled}
}

// matches reports whether a topic is monitored.
func (m *Monitor) matches(topic string) bool {
	return !codec.NeverTiered(topic) && (len(m.opts.Topics) == 0 || lookup.Matches(topic, m.opts.Topics...)) &&
		!lookup.Matches(topic, m.opts.ExcludeTopics...)
}

// noteUnmatched logs the patterns that newly select no topic. Absent names are faults of the round.
func (m *Monitor) noteUnmatched(monitored []string, listed map[string]bool) {
	var unmatched []string
	m.unselected = nil
	for _, pattern := range m.opts.Topics {
		selects := func(topic string) bool { return lookup.Matches(topic, pattern) }
		if slices.ContainsFunc(monitored, selects) {
			continue
		}
		m.unselected = append(m.unselected, pattern)
		if listed[pattern] || isPattern(pattern) {
			unmatched = append(unmatched, pattern)
		}
	}
	slices.Sort(unmatched)
	for _, pattern := range without(unmatched, m.unmatched) {
		m.opts.Logger.Warn("an entry of monitor.topics selects no topic with remote storage; "+
			"patterns are not regular expressions: * stands for any text, ? for any character", "pattern", pattern)
	}
	m.unmatched = unmatched
}

func isPattern(name string) bool { return strings.ContainsAny(name, `*?[\`) }

// discover finds the topics to monitor and their configs. It leaves out topics without remote storage. A topic that
// is no longer listed may only be hidden, because the service client has lost the DESCRIBE permission. So it stays
// until locate finds that it does not exist, or for refusedFor.
func (m *Monitor) discover(ctx context.Context) error {
	resp, err := m.metadata(ctx, nil)
	if err != nil {
		return fmt.Errorf("list of topics: %w", err)
	}
	var names []string
	listed := map[string]bool{}
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		listed[*t.Topic] = true
		m.undescribable.Note(*t.Topic, false)
		if !t.IsInternal && m.matches(*t.Topic) {
			names = append(names, *t.Topic)
		}
	}
	m.absent = nil
	for _, name := range m.opts.Topics {
		if !listed[name] && !isPattern(name) {
			m.absent = errors.Join(m.absent, fmt.Errorf("topic %q does not exist, "+
				"or the service client lacks the DESCRIBE permission", name))
		}
	}
	for _, p := range m.Partitions() {
		if !listed[p.Topic] {
			names = append(names, p.Topic)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	storage := m.client.ResolveRemoteStorage(ctx, names)
	names = slices.DeleteFunc(names, func(topic string) bool { return storage[topic] == codec.RemoteStorageDisabled })
	m.noteUnmatched(names, listed)
	configs := m.readConfigs(ctx, names)
	m.topics = names
	m.listed = slices.Collect(maps.Keys(listed))
	m.discovered = m.opts.Now()
	m.mu.Lock()
	m.configs = configs
	m.mu.Unlock()
	return nil
}

// metadata requests the named topics, or all topics if topics is nil.
func (m *Monitor) metadata(ctx context.Context, topics []string) (*kmsg.MetadataResponse, error) {
	resp, err := lookup.MetadataRequest(topics).RequestWith(ctx, counted{m.opts.Client, m.metrics.requests})
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	return resp, err
}

// readConfigs returns the configs of topics, except where DESCRIBE_CONFIGS is denied. If a request
// fails, the last ones stay: alerts must not end because of that.
func (m *Monitor) readConfigs(ctx context.Context, topics []string) map[string]topicConfig {
	began := instantOf(m.opts.Now())
	all, err := lookup.TopicConfigs(ctx, counted{m.client, m.metrics.requests}, topics, remoteStorageEnable, copyLagTime, copyLagBytes,
		localRetentionTime, localRetentionBytes, retentionTime, retentionBytes, copyDisable, segmentTime, segmentBytes, minInSyncReplicas)
	if err != nil {
		m.opts.Logger.Debug("the configured copy lags cannot be read", "error", err)
	}
	configs := make(map[string]topicConfig, len(topics))
	for topic, read := range all {
		switch last, known := m.configs[topic]; {
		case read.Err == nil:
			config := configOf(read.Values)
			config.read = began
			config.since = last.since
			if config.segmentMs != last.segmentMs || config.segmentBytes != last.segmentBytes {
				config.since = instantOf(m.opts.Now())
			}
			configs[topic] = config
		case known && errors.Is(read.Err, err):
			configs[topic] = last
		}
	}
	return configs
}

func configOf(values map[string]string) (config topicConfig) {
	numbers := map[string]int64{}
	for name, value := range values {
		if v, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64); err == nil {
			numbers[name] = v
		}
	}
	config.tiered = values[remoteStorageEnable] == "true"
	config.copyDisabled = values[copyDisable] == "true"
	config.segmentMs = numbers[segmentTime]
	config.segmentBytes = numbers[segmentBytes]
	config.minInSync = int32(min(numbers[minInSyncReplicas], math.MaxInt32)) //nolint:gosec // Brokers accept no value below 1.
	config.localRetentionMs = localRetention(numbers, localRetentionTime, retentionTime)
	_, config.canDelay = numbers[copyLagTime]
	config.lag = lag{
		effective(numbers, copyLagTime, localRetentionTime, retentionTime),
		effective(numbers, copyLagBytes, localRetentionBytes, retentionBytes),
	}
	if config.lag.milliseconds == 0 || config.lag.bytes == 0 { // a broker uploads when either delay is over
		config.lag = lag{}
	}
	return config
}

// effective returns a lag as LogConfig.remoteCopyLagMs and remoteCopyLagBytes do: -1 stands for
// the local retention, and there -2 stands for the retention. -1: there is no such lag.
func effective(configs map[string]int64, lag, local, whole string) int64 {
	v, ok := configs[lag]
	if !ok {
		return -1
	}
	if v == -1 {
		return localRetention(configs, local, whole)
	}
	return max(v, -1)
}

// localRetention returns a local retention, or -1 if there is none.
func localRetention(configs map[string]int64, local, whole string) int64 {
	v, ok := configs[local]
	if v == -2 {
		v, ok = configs[whole]
	}
	if !ok || v < 0 {
		return -1
	}
	return v
}

// errNoLeader is a partition without a leader.
var errNoLeader = errors.New("the partition has no leader")

// locate returns the monitored partitions, sorted. Those of a topic that cannot be described are
// those of the last round, without offsets, for refusedFor.
func (m *Monitor) locate(ctx context.Context) ([]*Partition, error) {
	m.nodes = nil
	if len(m.topics) == 0 {
		return nil, nil // a request without topics would be one for all
	}
	resp, err := m.metadata(ctx, slices.DeleteFunc(slices.Clone(m.topics), m.undescribable.Paused))
	if err != nil {
		return nil, fmt.Errorf("leaders of partitions: %w", err)
	}
	for _, b := range resp.Brokers {
		m.nodes = append(m.nodes, b.NodeID)
	}
	var all []*Partition
	refused := map[string]error{}
	for _, topic := range m.undescribable.All() {
		refused[topic] = kerr.TopicAuthorizationFailed
	}
	for _, t := range resp.Topics {
		if t.Topic == nil || t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
			continue // it was deleted
		}
		m.undescribable.Note(*t.Topic, t.ErrorCode == kerr.TopicAuthorizationFailed.Code)
		if t.ErrorCode != 0 {
			refused[*t.Topic] = kerr.ErrorForCode(t.ErrorCode)
			continue
		}
		for _, p := range t.Partitions {
			one := &Partition{
				Topic: *t.Topic, Partition: p.Partition, Leader: p.Leader, topicID: t.TopicID, leaderEpoch: p.LeaderEpoch,
				replicas: int32(len(p.Replicas)), inSync: int32(len(p.ISR)), //nolint:gosec // counts
			}
			if p.Leader < 0 {
				one.Err = errNoLeader
			}
			all = append(all, one)
		}
	}
	if len(refused) > 0 {
		all = append(all, m.undescribed(refused)...)
	}
	slices.SortFunc(all, func(a, b *Partition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all, nil
}

// undescribed returns the partitions of the last round whose topics are refused now, without
// offsets. It leaves out those of topics that have been refused for refusedFor.
func (m *Monitor) undescribed(refused map[string]error) []*Partition {
	var all []*Partition
	var gone []string
	now := m.opts.Now()
	for _, p := range m.unlocated(nil) {
		if p.Err = refused[p.Topic]; p.Err == nil {
			continue
		}
		if p.refused.IsZero() {
			p.refused = now
		}
		if now.Sub(p.refused) < refusedFor {
			all = append(all, p)
		} else {
			gone = append(gone, p.Topic)
		}
	}
	if len(gone) > 0 {
		m.opts.Logger.Warn("topics are no longer monitored: "+
			"they were deleted, or the service client has lacked the right DESCRIBE for an hour", "topics", slices.Compact(gone))
	}
	return all
}
