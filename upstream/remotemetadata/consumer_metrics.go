// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package remotemetadata

import (
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"tiergate/cache/tiered"
	"tiergate/codec"
)

const metricPrefix = "tiergate_upstream_tiered_"

func newCounter(name, help string) prometheus.Counter {
	return prometheus.NewCounter(prometheus.CounterOpts{Name: metricPrefix + name, Help: help})
}

// connectHook counts the connections of a client.
type connectHook struct{ connects prometheus.Counter }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (h connectHook) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil {
		h.connects.Inc()
	}
}

// counts returns the counts of the index, with the totals of earlier readings added. The caller holds the lock.
func (c *Consumer) counts() (n tiered.Counts) {
	if c.index != nil {
		n = c.index.Counts()
	}
	n.Records += c.earlier.Records
	n.Refused += c.earlier.Refused
	n.Evictions += c.earlier.Evictions
	return n
}

// Describe implements prometheus.Collector.
func (c *Consumer) Describe(to chan<- *prometheus.Desc) {
	prometheus.CollectorFunc(c.collect).Describe(to)
}

// Collect implements prometheus.Collector. A Consumer that nobody needs has no series, so that no alert misses its results.
func (c *Consumer) Collect(to chan<- prometheus.Metric) {
	if c.Needed() {
		c.collect(to)
	}
}

func (c *Consumer) collect(to chan<- prometheus.Metric) {
	ready := 0.0
	if c.Ready() == nil {
		ready = 1
	}
	c.mu.RLock()
	n := c.counts()
	var lag int64
	for i, s := range c.sources {
		lag += max(0, s.end-c.index.Position(int32(i)))
	}
	c.mu.RUnlock()

	to <- c.connects
	to <- c.restarts
	const counter, gauge = prometheus.CounterValue, prometheus.GaugeValue
	send := func(kind prometheus.ValueType, name string, value float64, help string) {
		to <- prometheus.MustNewConstMetric(prometheus.NewDesc(metricPrefix+name, help, nil, nil), kind, value)
	}
	send(counter, "records_total", float64(n.Records), "Records read from "+codec.RemoteLogMetadata+".")
	send(counter, "refused_records_total", float64(n.Refused),
		"Records of partitions beyond tiering.max_tiered_partitions, which get UNKNOWN_SERVER_ERROR.")
	send(counter, "evictions_total", float64(n.Evictions), "Segments that were forgotten during their upload because of "+
		"tiering.max_in_flight_segments. If such an upload completes after all, the partition gets UNKNOWN_SERVER_ERROR until its next upload.")
	send(gauge, "lag_records", float64(lag), "Records of "+codec.RemoteLogMetadata+" that are not read yet.")
	send(gauge, "in_flight_segments", float64(n.InFlight), "Segments whose upload is in progress.")
	send(gauge, "ready", ready, "1 while tiered offsets are known: "+codec.RemoteLogMetadata+" is read to its end, as it was at most 5 s ago.")
	partitions := prometheus.NewDesc(metricPrefix+"partitions",
		"Partitions with tiered segments, by whether their highest tiered offset is known.", []string{"state"}, nil)
	to <- prometheus.MustNewConstMetric(partitions, gauge, float64(n.Partitions-n.Unknown), "known")
	to <- prometheus.MustNewConstMetric(partitions, gauge, float64(n.Unknown), "unknown")
}
