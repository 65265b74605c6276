// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import "maps"

// Inherit begins with what an earlier monitor of the same cluster has found out about the topics
// that both monitor, so that ages, trends, and stalled and overdue times continue. It is called
// before Start.
func (m *Monitor) Inherit(old *Monitor) {
	if m == nil || old == nil {
		return
	}
	last := old.Last()
	r := &Round{LogDirs: last.LogDirs, Disks: last.Disks, cutTopic: last.cutTopic, troubles: last.troubles}
	r.Partitions = where(last.Partitions, func(p *Partition) bool { return m.opts.matches(p.Topic) })
	r.configs = monitoredOf(last.configs, m.opts)
	if len(r.Partitions) > 0 {
		r.at = last.at
	}
	m.prober.last = r
	m.digest = last.digest // The same topics keep their series.
	m.prober.catalog.configs = r.configs
	m.surveyor.replicas = monitoredOf(last.replicas, m.opts)
	m.publish()
}

// monitoredOf returns a copy of a map by topic, without the topics that are not monitored.
func monitoredOf[V any](byTopic map[string]V, opts *Options) map[string]V {
	monitored := maps.Clone(byTopic)
	maps.DeleteFunc(monitored, func(topic string, _ V) bool { return !opts.matches(topic) })
	return monitored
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
