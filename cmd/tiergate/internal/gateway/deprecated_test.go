// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/testutil"
	dto "github.com/prometheus/client_model/go"
)

// internal/e2e/releases tests that a process has all the names. This tests their values.
func TestDeprecatedMetrics(t *testing.T) {
	today := prometheus.NewRegistry()
	with := promauto.With(today)
	counter := func(name string, labels ...string) *prometheus.CounterVec {
		return with.NewCounterVec(prometheus.CounterOpts{Namespace: "tiergate", Name: name}, labels)
	}
	frames := counter("frames_total", "api", "direction")
	frames.WithLabelValues("Fetch", "requests").Add(7)
	frames.WithLabelValues("Fetch", "responses").Add(6)
	frames.WithLabelValues("Produce", "requests").Add(2)
	partitions := counter("pending_upload_partitions_total", "outcome", "error")
	partitions.WithLabelValues("none_unknown_remote_storage", "").Add(3)
	partitions.WithLabelValues("error", "OFFSET_NOT_AVAILABLE").Add(4)
	lookups := counter("upstream_remote_storage_lookups_total", "cluster", "status")
	lookups.WithLabelValues("unavailable", "enabled").Add(8)
	lookups.WithLabelValues("unavailable", "unavailable").Add(1)
	lookups.WithLabelValues("unavailable", "unknown").Add(2)
	lookups.WithLabelValues("b", "unknown").Add(5)
	with.NewGauge(prometheus.GaugeOpts{Name: "tiergate_upstream_remote_storage_cache_entries"}).Set(9)
	for _, name := range []string{"tiergate_pending_upload_seconds", "tiergate_pending_upload_lookup_requests"} {
		h := with.NewHistogram(prometheus.HistogramOpts{Name: name})
		h.Observe(4)
		h.Observe(6)
	}

	const want = `
# HELP tiergate_pending_upload_asks_total Deprecated: use tiergate_pending_upload_lookup_requests_sum.
# TYPE tiergate_pending_upload_asks_total counter
tiergate_pending_upload_asks_total 10
# HELP tiergate_pending_upload_requests_total Deprecated: use tiergate_pending_upload_seconds_count.
# TYPE tiergate_pending_upload_requests_total counter
tiergate_pending_upload_requests_total 2
# HELP tiergate_pending_upload_unknown_verdicts_total Deprecated: use tiergate_pending_upload_partitions_total{outcome="none_unknown_remote_storage"}.
# TYPE tiergate_pending_upload_unknown_verdicts_total counter
tiergate_pending_upload_unknown_verdicts_total 3
# HELP tiergate_requests_total Deprecated: use tiergate_frames_total{direction="requests"}.
# TYPE tiergate_requests_total counter
tiergate_requests_total{api="Fetch"} 7
tiergate_requests_total{api="Produce"} 2
# HELP tiergate_upstream_verdict_cache_entries Deprecated: use tiergate_upstream_remote_storage_cache_entries.
# TYPE tiergate_upstream_verdict_cache_entries gauge
tiergate_upstream_verdict_cache_entries 9
# HELP tiergate_upstream_verdicts_total Deprecated: use tiergate_upstream_remote_storage_lookups_total.
# TYPE tiergate_upstream_verdicts_total counter
tiergate_upstream_verdicts_total{cluster="b",verdict="unknown"} 5
tiergate_upstream_verdicts_total{cluster="unavailable",verdict="enabled"} 8
tiergate_upstream_verdicts_total{cluster="unavailable",verdict="unknown"} 3
`
	var names []string
	for _, old := range deprecatedMetrics {
		names = append(names, "tiergate_"+old.name)
	}
	all := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := today.Gather()
		return withDeprecated(families), err
	})
	if err := testutil.GatherAndCompare(all, strings.NewReader(want), names...); err != nil {
		t.Error(err)
	}
}
