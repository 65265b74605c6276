// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"tiergate/loadtest/rig/tierlog"
	"tiergate/rewrite"
)

// The metrics of a few sessions whose every byte is known, and nothing registered once
// the server is closed.
func TestMetrics(t *testing.T) {
	registry := prometheus.NewRegistry()
	old, b := newOldBroker(t, 10, tierlog.Vectors()[3].Log())
	old.logs["unknown"] = []*tierlog.Log{tieredWithoutUploads()}
	s := newServerWithoutTicks(t, b.dial, rewrite.Rules{}, func(o *Options) { o.Registerer = registry })
	c := connect(t, s)
	pending := frameOfRequest(old.offsetsRequest(11, -6), 3)
	requests := [][]byte{request(3, 1, 1), request(3, 99, 2), request(10_000, 0, 4, 1, 2, 3), request(-1, 0, 5), pending}
	sent := 0
	for _, r := range requests {
		mustWrite(t, c, r)
		sent += len(r)
		mustRead(t, c)
	}
	foreign := connect(t, s)
	mustWrite(t, foreign, httpGet)
	_ = ending(t, foreign)
	sent += len(httpGet)
	awaitSessions(t, s, 1)
	tickAfter(t, s, 0)
	want := `
# HELP tiergate_sessions Sessions that are open now: a client connection and its broker connection.
# TYPE tiergate_sessions gauge
tiergate_sessions{listener="test"} 1
# HELP tiergate_sessions_opened_total Client connections that became a session with their first request.
# TYPE tiergate_sessions_opened_total counter
tiergate_sessions_opened_total{listener="test"} 2
# HELP tiergate_frames_total Client requests and their responses, by API. tiergate's own lookup requests are not counted.
# TYPE tiergate_frames_total counter
tiergate_frames_total{api="ApiVersions",direction="requests"} 0
tiergate_frames_total{api="ApiVersions",direction="responses"} 0
tiergate_frames_total{api="ListOffsets",direction="requests"} 1
tiergate_frames_total{api="ListOffsets",direction="responses"} 1
tiergate_frames_total{api="Metadata",direction="requests"} 2
tiergate_frames_total{api="Metadata",direction="responses"} 2
tiergate_frames_total{api="unknown",direction="requests"} 2
tiergate_frames_total{api="unknown",direction="responses"} 2
# HELP tiergate_unknown_requests_total Requests with an API key or version that is newer than this release of tiergate. They are forwarded like all others.
# TYPE tiergate_unknown_requests_total counter
tiergate_unknown_requests_total{unknown="api_key"} 2
tiergate_unknown_requests_total{unknown="api_version"} 1
# HELP tiergate_pending_upload_lookup_requests Lookup requests to the broker for one ListOffsets request that is served by lookups.
# TYPE tiergate_pending_upload_lookup_requests histogram
tiergate_pending_upload_lookup_requests_bucket{le="2"} 0
tiergate_pending_upload_lookup_requests_bucket{le="4"} 0
tiergate_pending_upload_lookup_requests_bucket{le="5"} 1
tiergate_pending_upload_lookup_requests_bucket{le="6"} 1
tiergate_pending_upload_lookup_requests_bucket{le="8"} 1
tiergate_pending_upload_lookup_requests_bucket{le="10"} 1
tiergate_pending_upload_lookup_requests_bucket{le="15"} 1
tiergate_pending_upload_lookup_requests_bucket{le="20"} 1
tiergate_pending_upload_lookup_requests_bucket{le="+Inf"} 1
tiergate_pending_upload_lookup_requests_sum 5
tiergate_pending_upload_lookup_requests_count 1
# HELP tiergate_pending_upload_partitions_total Partitions that were requested, by outcome: an offset, none (-1) with the reason, or an error with its name. With none_unknown_remote_storage and none_unknown_uploads, the client got UNKNOWN_SERVER_ERROR, and the log names the cause.
# TYPE tiergate_pending_upload_partitions_total counter
tiergate_pending_upload_partitions_total{error="",outcome="none_all_uploaded"} 0
tiergate_pending_upload_partitions_total{error="",outcome="none_no_records"} 0
tiergate_pending_upload_partitions_total{error="",outcome="none_not_tiered"} 0
tiergate_pending_upload_partitions_total{error="",outcome="none_unknown_remote_storage"} 1
tiergate_pending_upload_partitions_total{error="",outcome="none_unknown_uploads"} 0
tiergate_pending_upload_partitions_total{error="",outcome="offset"} 1
tiergate_pending_upload_partitions_total{error="OFFSET_NOT_AVAILABLE",outcome="error"} 0
# HELP tiergate_buffered_bytes Memory that sessions keep, bounded by max_buffered_bytes: incomplete frames, rewritten copies, pending output, lookups.
# TYPE tiergate_buffered_bytes gauge
tiergate_buffered_bytes 0
`
	var names []string
	for line := range strings.Lines(want) {
		if fields := strings.Fields(line); len(fields) > 2 && fields[1] == "TYPE" {
			names = append(names, fields[2])
		}
	}
	if err := testutil.GatherAndCompare(registry, strings.NewReader(want), names...); err != nil {
		t.Error(err)
	}
	if got := testutil.ToFloat64(s.metrics.ended.WithLabelValues("not_kafka")); got != 1 {
		t.Errorf("%v sessions ended as not_kafka, want 1", got)
	}
	if got := testutil.ToFloat64(s.metrics.bytes.WithLabelValues("requests")); got != float64(sent) {
		t.Errorf("%v bytes of requests, want %d", got, sent)
	}
	// Responses to lookup requests count too.
	if got, want := testutil.ToFloat64(s.metrics.bytes.WithLabelValues("responses")), float64(old.responded.Load()); got != want {
		t.Errorf("%v bytes of responses, want %v", got, want)
	}
	_ = s.Close()
	if left, err := registry.Gather(); err != nil || len(left) != 0 {
		t.Errorf("%d metrics are registered after Close (%v)", len(left), err)
	}
}
