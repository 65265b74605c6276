// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"cmp"
	"slices"
	"strings"

	dto "github.com/prometheus/client_model/go"
)

// deprecatedMetric is a metric name of release 9291c32. At each scrape, its series are computed from the current
// metric, so that old queries and alerts still match.
type deprecatedMetric struct {
	// name is the old metric and from is the current one, both without the prefix "tiergate_". For a histogram, from
	// names its _sum or _count.
	name, from string
	// only is the label and value that select the series to count. If it is empty, all series count. The old metric
	// does not have this label.
	only [2]string
	// rename returns the old form of a label. Series whose labels become equal are summed.
	rename func(name, value string) (string, string)
}

var deprecatedMetrics = []deprecatedMetric{
	{name: "requests_total", from: "frames_total", only: [2]string{"direction", "requests"}},
	{name: "pending_upload_requests_total", from: "pending_upload_seconds_count"},
	{name: "pending_upload_asks_total", from: "pending_upload_lookup_requests_sum"},
	{name: "pending_upload_epoch_rounds_total", from: "pending_upload_epoch_rounds_sum"},
	{
		name: "pending_upload_unknown_verdicts_total", from: "pending_upload_partitions_total",
		only: [2]string{"outcome", "none_unknown_remote_storage"},
	},
	{name: "upstream_verdict_cache_entries", from: "upstream_remote_storage_cache_entries"},
	{name: "upstream_verdict_cache_evictions_total", from: "upstream_remote_storage_cache_evictions_total"},
	{name: "upstream_verdict_cache_hits_total", from: "upstream_remote_storage_cache_hits_total"},
	{name: "upstream_verdict_cache_misses_total", from: "upstream_remote_storage_cache_misses_total"},
	{name: "upstream_verdict_failures_total", from: "upstream_remote_storage_failures_total"},
	{name: "upstream_verdict_requests_total", from: "upstream_remote_storage_requests_total"},
	{name: "upstream_verdicts_total", from: "upstream_remote_storage_lookups_total", rename: func(name, value string) (string, string) {
		if name != "status" {
			return name, value
		}
		return "verdict", strings.Replace(value, "unavailable", "unknown", 1) // the old metric did not distinguish them
	}},
}

// withDeprecated adds the deprecated metrics, and keeps the order by name.
func withDeprecated(families []*dto.MetricFamily) []*dto.MetricFamily {
	for _, old := range deprecatedMetrics {
		from := "tiergate_" + strings.TrimSuffix(strings.TrimSuffix(old.from, "_sum"), "_count")
		if i := slices.IndexFunc(families, func(f *dto.MetricFamily) bool { return f.GetName() == from }); i >= 0 {
			families = append(families, old.of(families[i]))
		}
	}
	slices.SortFunc(families, func(a, b *dto.MetricFamily) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return families
}

// of computes the deprecated metric from the current one.
func (old deprecatedMetric) of(today *dto.MetricFamily) *dto.MetricFamily {
	instead := "tiergate_" + old.from
	if old.only[0] != "" {
		instead += "{" + old.only[0] + `="` + old.only[1] + `"}`
	}
	family := &dto.MetricFamily{Name: new("tiergate_" + old.name), Help: new("Deprecated: use " + instead + "."), Type: today.Type}
	if today.GetType() == dto.MetricType_HISTOGRAM {
		family.Type = dto.MetricType_COUNTER.Enum()
	}
	for _, m := range today.GetMetric() {
		labels, counts := old.labels(m)
		if !counts {
			continue
		}
		if m.Gauge != nil {
			family.Metric = append(family.Metric, &dto.Metric{Label: labels, Gauge: m.Gauge})
			continue
		}
		i := slices.IndexFunc(family.Metric, func(other *dto.Metric) bool {
			return slices.EqualFunc(other.Label, labels, func(a, b *dto.LabelPair) bool { return a.GetValue() == b.GetValue() })
		})
		if i < 0 {
			i = len(family.Metric)
			family.Metric = append(family.Metric, &dto.Metric{Label: labels, Counter: &dto.Counter{Value: new(0.0)}})
		}
		*family.Metric[i].Counter.Value += old.count(m)
	}
	return family
}

// labels returns the old labels of a series, and whether it counts.
func (old deprecatedMetric) labels(m *dto.Metric) (labels []*dto.LabelPair, counts bool) {
	counts = true
	for _, l := range m.GetLabel() {
		name, value := l.GetName(), l.GetValue()
		if old.rename != nil {
			name, value = old.rename(name, value)
		}
		if name == old.only[0] {
			counts = value == old.only[1]
		} else if value != "" {
			labels = append(labels, &dto.LabelPair{Name: &name, Value: &value})
		}
	}
	return labels, counts
}

func (old deprecatedMetric) count(m *dto.Metric) float64 {
	switch {
	case strings.HasSuffix(old.from, "_sum"):
		return m.GetHistogram().GetSampleSum()
	case strings.HasSuffix(old.from, "_count"):
		return float64(m.GetHistogram().GetSampleCount())
	}
	return m.GetCounter().GetValue()
}
