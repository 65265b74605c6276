// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/upstream/monitor/overdue"
	"tiergate/upstream/survey"
)

// metrics are the counters of a Monitor, and the gauges of its partitions, which are made from
// the last round and its digest when they are gathered. So a series ends with its partition.
type metrics struct {
	opts     *Options
	last     func() *Round
	requests prometheus.Counter
	rounds   *prometheus.CounterVec

	skipped, combined, duration *prometheus.Desc

	pendingUpload, latestTiered, end, pending, age, lagSeconds, lagBytes, partitions, faults *prometheus.Desc

	localStart, stalled, overdue, unknown, copyDisabled, replicas, hidden, states *prometheus.Desc

	localBytes, pendingBytes, kept, topicLocalBytes, topicPendingBytes, topicKept, usableBytes, totalBytes *prometheus.Desc

	topicPartitions, topicUnknown, topicPending, topicAge, topicStalled, topicOverdue *prometheus.Desc

	lateInfo, lateByTopic, lateByLeader *prometheus.Desc

	// descs are all of the above.
	descs []*prometheus.Desc
}

func counterOpts(name, help string) prometheus.CounterOpts {
	return prometheus.CounterOpts{Namespace: "tiergate", Subsystem: "monitor", Name: name, Help: help}
}

func newRequestCounter() prometheus.Counter {
	return prometheus.NewCounter(counterOpts("requests_total", "Requests of the upload monitor to brokers."))
}

func newMetrics(opts *Options, requests prometheus.Counter, last func() *Round) *metrics {
	var descs []*prometheus.Desc
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		d := prometheus.NewDesc(prometheus.BuildFQName("tiergate", "monitor", name), help, labels, nil)
		descs = append(descs, d)
		return d
	}
	one := []string{"topic", "partition"}
	all := &metrics{
		opts:     opts,
		last:     last,
		requests: requests,
		rounds: prometheus.NewCounterVec(counterOpts("rounds_total",
			"Rounds of the upload monitor, by result. A round has failed if an offset of any partition is missing."), []string{"result"}),

		skipped:  desc("partitions_over_limit", "Partitions that are not monitored because of monitor.max_partitions."),
		duration: desc("round_duration_seconds", "Duration of the last round."),
		combined: desc("topics_combined", "Monitored topics that have no series of their own because of monitor.max_exported_topics."),

		pendingUpload: desc("earliest_pending_upload_offset",
			"First offset that is not in remote storage yet (-6). Absent if all is uploaded, or if the leader does not know.", one...),
		latestTiered: desc("latest_tiered_offset",
			"Last offset in remote storage (-5). Absent if nothing is uploaded, or if the leader does not know.", one...),
		end:     desc("log_end_offset", "Offset after the last record that consumers can read (-1).", one...),
		pending: desc("records_pending", "Records that are not in remote storage yet.", one...),
		age: desc("oldest_pending_age_seconds",
			"Time since the timestamp of the first record that is not in remote storage yet; 0 if all is uploaded.", one...),
		lagSeconds: desc("copy_lag_seconds", "Configured delay of uploads by time (remote.copy.lag.ms, KIP-1241).", "topic"),
		lagBytes:   desc("copy_lag_bytes", "Configured delay of uploads by size (remote.copy.lag.bytes, KIP-1241).", "topic"),
		partitions: desc("partitions", "Monitored partitions."),
		faults: desc("partitions_without_offsets", "Monitored partitions whose offsets could not be read in the last round, "+
			"or do not show what is uploaded although copying is enabled."),

		localStart: desc("local_log_start_offset", "First offset on the disk of the leader (-4).", one...),
		stalled: desc("upload_stalled_seconds",
			"Time for which records were appended while the first pending record stayed the same. "+
				"It does not depend on the producers' clocks.", one...),
		overdue: desc("upload_overdue_seconds",
			"Time for which the oldest closed segment has certainly been due for upload; "+
				"0 if no segment is due, or if the backlog falls. Absent if the state is unknown.", one...),
		unknown: desc("partitions_unknown", "Monitored partitions whose pending records are unknown, by reason.", "reason"),
		states: desc("partition_states", "Monitored partitions, by whether their uploads are on time. "+
			"A partition is overdue once a closed segment has been due for more than monitor.overdue_after.", "state"),
		copyDisabled: desc("copy_disabled", "1 if the topic has remote.log.copy.disable, otherwise 0.", "topic"),
		replicas: desc("replicas", "Replicas of the monitored topics, by state. "+
			"A damaged replica would delete remote data as leader. A damaged or suspect replica keeps its state while its broker is down.", "state"),
		hidden: desc("topics_hidden",
			"Topics that are not monitored because the service client may not describe them. Absent if that is not known."),

		localBytes:   desc("local_bytes", "Size of the log on the disk of the leader.", one...),
		pendingBytes: desc("pending_bytes", "Estimate of the bytes that are not in remote storage yet.", one...),
		kept: desc("local_retention_overdue_seconds",
			"Time for which an uploaded segment has stayed on the disk of the leader beyond local.retention.ms. "+
				"It begins again after a restart or a leader change, and ignores local.retention.bytes.", one...),
		topicLocalBytes: desc("topic_local_bytes",
			"Size of the topic's logs on the disks of their leaders. Absent unless all partitions are known.", "topic"),
		topicPendingBytes: desc("topic_pending_bytes",
			"Estimate of the topic's bytes that are not in remote storage yet. Absent unless all partitions are known.", "topic"),
		topicKept: desc("topic_local_retention_overdue_seconds",
			"Highest known local_retention_overdue_seconds of the topic's partitions.", "topic"),
		usableBytes: desc("log_dir_usable_bytes", "Free space on the file system of a broker's log directory.", "node", "dir"),
		totalBytes:  desc("log_dir_total_bytes", "Size of the file system of a broker's log directory.", "node", "dir"),

		topicPartitions: desc("topic_partitions", "Monitored partitions of the topic.", "topic"),
		topicUnknown:    desc("topic_partitions_unknown", "Monitored partitions of the topic whose pending records are unknown.", "topic"),
		topicPending: desc("topic_records_pending",
			"Records of the topic that are not in remote storage yet. Absent unless all partitions are known.", "topic"),
		topicAge:     desc("topic_oldest_pending_age_seconds", "Highest known oldest_pending_age_seconds of the topic's partitions.", "topic"),
		topicStalled: desc("topic_upload_stalled_seconds", "Highest known upload_stalled_seconds of the topic's partitions.", "topic"),
		topicOverdue: desc("topic_upload_overdue_seconds", "Highest known upload_overdue_seconds of the topic's partitions. "+
			"Absent if one partition is unknown and none is overdue, except for 2 minutes after a recovery.", "topic"),

		lateInfo: desc("overdue_partition_info",
			"1 for each overdue partition. The cause is empty if it is not known.", "topic", "partition", "leader", "cause"),
		lateByTopic:  desc("topic_partitions_overdue", "Overdue partitions of the topic, by cause. Absent if there is none.", "topic", "cause"),
		lateByLeader: desc("leader_partitions_overdue", "Overdue partitions of the leader, by cause. Absent if there is none.", "leader", "cause"),
	}
	all.descs = descs
	for _, result := range []string{"ok", "failed"} {
		all.rounds.WithLabelValues(result)
	}
	return all
}

func (m *metrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{m.requests, m.rounds}
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(out chan<- *prometheus.Desc) {
	for _, c := range m.collectors() {
		c.Describe(out)
	}
	for _, d := range m.descs {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(out chan<- prometheus.Metric) {
	for _, c := range m.collectors() {
		c.Collect(out)
	}
	r := m.last()
	partitions, d := r.Partitions, &r.digest
	to, now := gauges(out), m.opts.Now()
	if !m.opts.ByTopic {
		for _, p := range partitions {
			m.collectPartition(to, p, measure(p, r.configs[p.Topic]), now)
		}
	}
	for _, sum := range d.topics {
		m.collectTopic(to, sum, now)
		if c, known := r.configs[sum.topic]; known {
			m.collectConfig(to, sum.topic, c)
		}
	}
	for of, n := range d.lateByLeader {
		to.set(m.lateByLeader, float64(n), strconv.Itoa(int(of.leader)), string(of.cause))
	}
	for _, dir := range r.LogDirs {
		node := strconv.Itoa(int(dir.Node))
		to.set(m.usableBytes, float64(dir.UsableBytes), node, dir.Path)
		to.set(m.totalBytes, float64(dir.TotalBytes), node, dir.Path)
	}
	for _, why := range overdue.Reasons() {
		to.set(m.unknown, float64(d.unknown[why]), string(why))
	}
	for _, state := range overdue.States() {
		to.setKnown(m.states, value{float64(d.summary.Uploads.Count(state)), len(partitions) > 0}, string(state))
	}
	replicas := r.ReplicaStates()
	for _, state := range survey.States() {
		if state != survey.Unreadable { // the monitor reads no remote data, so that count is not known
			to.set(m.replicas, float64(replicas[state]), string(state))
		}
	}
	hidden, searched := r.Hidden()
	to.setKnown(m.hidden, value{float64(len(hidden.Topics)), searched && (hidden.Unlisted == nil || len(hidden.Topics) > 0)})
	to.set(m.partitions, float64(len(partitions)))
	to.set(m.faults, float64(d.faults))
	to.set(m.combined, float64(d.combined))
	to.set(m.skipped, float64(r.overLimit))
	to.set(m.duration, r.duration.Seconds())
}

func (m *metrics) collectPartition(to gauges, p *Partition, of measures, now time.Time) {
	if p.Progress().Unknown() == overdue.ReasonNoOffsets {
		return
	}
	labels := []string{p.Topic, strconv.Itoa(int(p.Partition))}
	offset := func(d *prometheus.Desc, at int64) { to.setKnown(d, value{float64(at), at >= 0}, labels...) }
	offset(m.end, p.End)
	offset(m.localStart, p.LocalLogStart)
	offset(m.latestTiered, p.LatestTiered)
	offset(m.pendingUpload, p.PendingUpload)
	to.setKnown(m.pending, of.pending, labels...)
	to.setKnown(m.age, of.age(now), labels...)
	to.setKnown(m.stalled, of.stalled, labels...)
	to.setKnown(m.overdue, of.overdue, labels...)
	to.setKnown(m.localBytes, of.localBytes, labels...)
	to.setKnown(m.pendingBytes, of.pendingBytes, labels...)
	to.setKnown(m.kept, of.kept, labels...)
	if p.verdict.State == overdue.Overdue {
		to.set(m.lateInfo, 1, append(labels, strconv.Itoa(int(p.Leader)), string(p.verdict.Cause))...)
	}
}

func (m *metrics) collectTopic(to gauges, sum *topicSum, now time.Time) {
	topic := sum.topic
	to.set(m.topicPartitions, float64(sum.partitions), topic)
	to.set(m.topicUnknown, float64(sum.unknown), topic)
	to.setKnown(m.topicPending, sum.pending, topic)
	to.setKnown(m.topicAge, sum.age(now), topic)
	to.setKnown(m.topicStalled, sum.stalled, topic)
	to.setKnown(m.topicOverdue, sum.overdue, topic)
	to.setKnown(m.topicLocalBytes, sum.localBytes, topic)
	to.setKnown(m.topicPendingBytes, sum.pendingBytes, topic)
	to.setKnown(m.topicKept, sum.kept, topic)
	for cause, n := range sum.late {
		to.set(m.lateByTopic, float64(n), topic, string(cause))
	}
}

func (m *metrics) collectConfig(to gauges, topic string, c topicConfig) {
	to.setKnown(m.lagSeconds, value{float64(c.lag.milliseconds) / 1000, c.lag.milliseconds >= 0}, topic)
	to.setKnown(m.lagBytes, value{float64(c.lag.bytes), c.lag.bytes >= 0}, topic)
	disabled := 0.0
	if c.copyDisabled {
		disabled = 1
	}
	to.set(m.copyDisabled, disabled, topic)
}

type gauges chan<- prometheus.Metric

func (g gauges) set(d *prometheus.Desc, number float64, labels ...string) {
	g <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, number, labels...)
}

func (g gauges) setKnown(d *prometheus.Desc, v value, labels ...string) {
	if v.known {
		g.set(d, v.number, labels...)
	}
}

// value is that of a gauge. One that is not known has no series.
type value struct {
	number float64
	known  bool
}

// higher returns the higher of two values. A value above 0 shows a problem, so it is reported even if the other
// value is unknown. The result 0 is known only if both values are known.
func higher(a, b value) value {
	number := max(a.number, b.number)
	return value{number, number > 0 || a.known && b.known}
}

// plus returns the sum, which is known only if both values are.
func plus(a, b value) value { return value{a.number + b.number, a.known && b.known} }

// measures say how far a partition or a topic is uploaded.
type measures struct {
	pending, stalled, overdue, localBytes, pendingBytes, kept value
	// oldest is the earliest known timestamp of a first pending record, or zero.
	oldest time.Time
}

// age is the only value that changes between two rounds. A timestamp in the future has none.
func (m *measures) age(now time.Time) value {
	if !m.oldest.IsZero() && now.After(m.oldest) {
		return value{now.Sub(m.oldest).Seconds(), true}
	}
	return value{0, m.pending == value{0, true}}
}

func measure(p *Partition, config topicConfig) measures {
	local := value{float64(p.size), p.sized}
	pending, known := p.Progress().Pending()
	if !known {
		return measures{localBytes: local}
	}
	bytes, hasBytes := p.PendingBytes()
	due, hasDue := p.Overdue()
	return measures{
		pending:      value{float64(pending), true},
		oldest:       p.Oldest,
		stalled:      value{p.stall.Grew.since(p.stall.Since), true},
		overdue:      value{due.Seconds(), hasDue},
		localBytes:   local,
		pendingBytes: value{float64(bytes), hasBytes},
		kept:         p.retentionOverdue(config),
	}
}

// topicSum combines the measures of partitions. It begins with those of the first one.
type topicSum struct {
	topic string
	measures
	partitions, unknown int
	// late counts the overdue partitions by cause. It is nil if there is none.
	late      map[overdue.Cause]int
	catchesUp bool
	claim
}

// sumOf returns the sum of a single partition.
func sumOf(p *Partition, config topicConfig) topicSum {
	sum := topicSum{topic: p.Topic, measures: measure(p, config), partitions: 1, catchesUp: p.verdict.State == overdue.CatchingUp}
	if !sum.pending.known {
		sum.unknown = 1
	}
	if p.verdict.State == overdue.Overdue {
		sum.late = map[overdue.Cause]int{p.verdict.Cause: 1}
	}
	return sum
}

func (t *topicSum) add(other *topicSum) {
	t.merge(other.measures)
	t.partitions += other.partitions
	t.unknown += other.unknown
	t.catchesUp = t.catchesUp || other.catchesUp
	for cause, n := range other.late {
		if t.late == nil {
			t.late = map[overdue.Cause]int{}
		}
		t.late[cause] += n
	}
}

func (t *topicSum) merge(of measures) {
	t.pending = plus(t.pending, of.pending)
	t.localBytes = plus(t.localBytes, of.localBytes)
	t.pendingBytes = plus(t.pendingBytes, of.pendingBytes)
	t.kept = higher(t.kept, of.kept)
	if t.oldest.IsZero() || !of.oldest.IsZero() && of.oldest.Before(t.oldest) {
		t.oldest = of.oldest
	}
	t.stalled = higher(t.stalled, of.stalled)
	// A segment that is on time says nothing about a partition that is unknown, and must not resolve its alert.
	longest := max(t.overdue.number, of.overdue.number)
	t.overdue = value{longest, longest > overdue.After.Seconds() || t.overdue.known && of.overdue.known}
}
