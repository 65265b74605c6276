// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"github.com/prometheus/client_golang/prometheus"

	"tiergate/codec"
	"tiergate/upstream/remotemetadata"
)

// tieredMetrics exports the Stats of a Consumer. Its own package cannot, because the load test would then link Prometheus.
type tieredMetrics struct{ consumer *remotemetadata.Consumer }

// Describe implements prometheus.Collector.
func (m tieredMetrics) Describe(to chan<- *prometheus.Desc) {
	prometheus.CollectorFunc(m.collect).Describe(to)
}

// Collect implements prometheus.Collector. A Consumer that nobody needs has no series, so that no alert misses its results.
func (m tieredMetrics) Collect(to chan<- prometheus.Metric) {
	if m.consumer.Needed() {
		m.collect(to)
	}
}

func (m tieredMetrics) collect(to chan<- prometheus.Metric) {
	ready := 0.0
	if m.consumer.Ready() == nil {
		ready = 1
	}
	n := m.consumer.Stats()

	const prefix = "tiergate_upstream_tiered_"
	const counter, gauge = prometheus.CounterValue, prometheus.GaugeValue
	send := func(kind prometheus.ValueType, name string, value float64, help string) {
		to <- prometheus.MustNewConstMetric(prometheus.NewDesc(prefix+name, help, nil, nil), kind, value)
	}
	send(counter, "reader_connects_total", float64(n.Connects), "Connections that the reader of "+codec.RemoteLogMetadata+" opened.")
	send(counter, "reader_restarts_total", float64(n.Restarts), "Times that "+codec.RemoteLogMetadata+" was read again from its start.")
	send(counter, "records_total", float64(n.Records), "Records read from "+codec.RemoteLogMetadata+".")
	send(counter, "refused_records_total", float64(n.Refused),
		"Records of partitions beyond tiering.max_tiered_partitions, which get UNKNOWN_SERVER_ERROR.")
	send(counter, "evictions_total", float64(n.Evictions), "Segments that were forgotten during their upload because of "+
		"tiering.max_in_flight_segments. If such an upload completes after all, the partition gets UNKNOWN_SERVER_ERROR until its next upload.")
	send(gauge, "lag_records", float64(n.Lag), "Records of "+codec.RemoteLogMetadata+" that are not read yet.")
	send(gauge, "in_flight_segments", float64(n.InFlight), "Segments whose upload is in progress.")
	send(gauge, "ready", ready, "1 while tiered offsets are known: "+codec.RemoteLogMetadata+" is read to its end, as it was at most 5 s ago.")
	partitions := prometheus.NewDesc(prefix+"partitions",
		"Partitions with tiered segments, by whether their highest tiered offset is known.", []string{"state"}, nil)
	to <- prometheus.MustNewConstMetric(partitions, gauge, float64(n.Partitions-n.Unknown), "known")
	to <- prometheus.MustNewConstMetric(partitions, gauge, float64(n.Unknown), "unknown")
}
