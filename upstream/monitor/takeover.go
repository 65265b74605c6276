// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"maps"
	"slices"
)

// Inherit begins with what an earlier monitor of the same cluster has found out about the topics
// that both monitor, so that ages, trends, and stalled and overdue times continue. It is called
// before Start.
func (m *Monitor) Inherit(old *Monitor) {
	if m == nil || old == nil {
		return
	}
	old.mu.Lock()
	partitions, cutTopic, configs := slices.Clone(old.partitions), old.cutTopic, maps.Clone(old.configs)
	replicas, dirs := maps.Clone(old.replicas), old.dirs
	at, logged := old.findings.at, old.troubles
	old.mu.Unlock()
	maps.DeleteFunc(replicas, func(topic string, _ topicReplicas) bool { return !m.matches(topic) })
	partitions = slices.DeleteFunc(partitions, func(p *Partition) bool { return !m.matches(p.Topic) })
	maps.DeleteFunc(configs, func(topic string, _ topicConfig) bool { return !m.matches(topic) })
	m.mu.Lock()
	defer m.mu.Unlock()
	m.partitions = partitions
	m.cutTopic = cutTopic
	m.configs = configs
	m.replicas = replicas
	m.dirs = dirs
	m.troubles = logged
	if len(partitions) > 0 {
		m.findings.at = at
	}
}

// Measured reports whether the monitor can replace another one without a gap in its series: a round
// has ended, and it is not about to be repeated because __remote_log_metadata has been read since.
func (m *Monitor) Measured() bool {
	if m == nil {
		return true
	}
	m.mu.Lock()
	ended, withoutUploads := m.ended, m.withoutUploads
	m.mu.Unlock()
	return ended && (!withoutUploads || m.awaitsUploads())
}

// awaitsUploads reports whether __remote_log_metadata is needed, and has not been read yet.
func (m *Monitor) awaitsUploads() bool {
	return m.opts.Uploads != nil && !m.opts.Uploads.UploadsReady()
}
