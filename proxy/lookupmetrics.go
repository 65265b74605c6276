// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/rewrite/pendingupload"
)

// latencyOpts are those of a histogram with the buckets of all latencies.
func latencyOpts(name, help string) prometheus.HistogramOpts {
	opts := prometheus.HistogramOpts{
		Namespace: "tiergate", Name: name, Help: help, NativeHistogramBucketFactor: 1.19, NativeHistogramMaxBucketNumber: nativeBuckets,
	}
	for _, bound := range latencyBounds {
		opts.Buckets = append(opts.Buckets, bound.Seconds())
	}
	return opts
}

// Outcomes of a partition that -6 was requested for: values of a label.
const (
	outcomeOffset          = "offset"
	outcomeUploaded        = "none_all_uploaded"
	outcomeUntiered        = "none_not_tiered"
	outcomeUnreadable      = "none_no_records"
	outcomeUnknownStatus   = "none_unknown_remote_storage"
	outcomeUnknownUploaded = "none_unknown_uploads"
	outcomeError           = "error"
)

// lookupMetrics are those of requests whose response is made from lookups. Such a request costs
// several round trips, so sessions count it in the metrics themselves.
type lookupMetrics struct {
	seconds, lookups, epochRounds prometheus.Histogram
	partitions                    *prometheus.CounterVec
	// conversionSuggested is true once the log has named any_list_offsets_version. All endpoints share it.
	conversionSuggested *atomic.Bool
}

func newLookupMetrics() lookupMetrics {
	counts := func(name, help string, buckets ...float64) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{Namespace: "tiergate", Name: name, Help: help, Buckets: buckets})
	}
	m := lookupMetrics{
		seconds: prometheus.NewHistogram(latencyOpts("pending_upload_seconds",
			"Time from a ListOffsets request that is served by lookups (-6; in front of Kafka 3.6 to 3.8 also -5) to its response.")),
		lookups: counts("pending_upload_lookup_requests",
			"Lookup requests to the broker for one ListOffsets request that is served by lookups.", 2, 4, 5, 6, 8, 10, 15, 20),
		epochRounds: counts("pending_upload_epoch_rounds",
			"Successive OffsetForLeaderEpoch requests to the broker for one ListOffsets request that is served by lookups.", 0, 1, 2, 3, 5, 10),
		partitions: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "tiergate", Name: "pending_upload_partitions_total",
			Help: "Partitions that were requested, by outcome: an offset, none (-1) with the reason, or an error with its name. " +
				"With none_unknown_remote_storage and none_unknown_uploads, the client got UNKNOWN_SERVER_ERROR, and the log names the cause.",
		}, []string{"outcome", "error"}),
		conversionSuggested: new(atomic.Bool),
	}
	for _, outcome := range []string{
		outcomeOffset, outcomeUploaded, outcomeUntiered, outcomeUnreadable, outcomeUnknownStatus, outcomeUnknownUploaded,
	} {
		m.partitions.WithLabelValues(outcome, "")
	}
	m.partitions.WithLabelValues(outcomeError, errorName(kerr.OffsetNotAvailable.Code))
	return m
}

// errorName returns Kafka's name of an error code: a closed set, in which unknown codes are
// UNKNOWN_SERVER_ERROR.
func errorName(code int16) string { return kerr.TypedErrorForCode(code).Message }

// observe counts a request whose response is complete.
func (m *lookupMetrics) observe(r pendingupload.Report, took time.Duration) {
	m.seconds.Observe(took.Seconds())
	m.lookups.Observe(float64(r.Lookups))
	m.epochRounds.Observe(float64(r.EpochRounds))
	unreadable := r.Empty - r.Uploaded - r.Untiered
	for outcome, n := range map[string]int{
		outcomeOffset: r.Offsets, outcomeUploaded: r.Uploaded, outcomeUntiered: r.Untiered, outcomeUnreadable: max(0, unreadable),
		outcomeUnknownStatus: r.UnknownRemoteStorage, outcomeUnknownUploaded: r.UnknownUploads,
	} {
		if n > 0 {
			m.partitions.WithLabelValues(outcome, "").Add(float64(n))
		}
	}
	for code, n := range r.Codes {
		if code == kerr.UnknownServerError.Code {
			n -= r.UnknownRemoteStorage + r.UnknownUploads // They have outcomes of their own.
		}
		if n > 0 {
			m.partitions.WithLabelValues(outcomeError, errorName(code)).Add(float64(n))
		}
	}
}
