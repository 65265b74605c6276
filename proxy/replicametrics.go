// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"tiergate/proxy/replica"
)

// The burst lets the log show all partitions of a large broker at once. A rate limit is still needed, because any
// client can claim to be a replica.
const (
	replicaLinesBurst     = 10_000
	replicaLinesPerSecond = 100
)

// replicaMetrics counts and logs what happens to replicas. Safe for any goroutine.
type replicaMetrics struct {
	partitions *prometheus.CounterVec
	heldBack   *prometheus.Desc
	board      replica.Board
	lines      *rate.Limiter
	suppressed atomic.Int64
	noRights   logLimiter
	// refusals limit the warnings of each of refusalCauses, which would be the same for every partition.
	refusals map[replica.Outcome]*logLimiter
}

func newReplicaMetrics() *replicaMetrics {
	r := &replicaMetrics{
		partitions: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "tiergate", Name: "replica_bootstrap_partitions_total",
			Help: "Decisions on where a replica of a partition starts: skipped (at the earliest pending upload offset), " +
				"or why it got the broker's own earliest local offset. A follower may repeat its request.",
		}, []string{"outcome"}),
		heldBack: prometheus.NewDesc("tiergate_replicas_held_back",
			"1 for each replica that tiergate keeps out of the ISR until it has built its leader epochs from remote storage.",
			[]string{"listener", "topic", "partition", "replica", "reason"}, nil),
		lines:    rate.NewLimiter(replicaLinesPerSecond, replicaLinesBurst),
		refusals: map[replica.Outcome]*logLimiter{},
	}
	for outcome := range refusalCauses {
		r.refusals[outcome] = new(logLimiter)
	}
	for outcome := range replica.Outcomes {
		r.partitions.WithLabelValues(outcome.String())
	}
	return r
}

// Replicas returns the replicas that are held back, and those whose move is not complete.
func (s *Server) Replicas() []replica.Status { return s.metrics.replicas.board.List(s.sys.now()) }

// Describe implements prometheus.Collector.
func (r *replicaMetrics) Describe(to chan<- *prometheus.Desc) {
	r.partitions.Describe(to)
	to <- r.heldBack
}

// Collect implements prometheus.Collector.
func (r *replicaMetrics) Collect(to chan<- prometheus.Metric) {
	r.partitions.Collect(to)
	for _, s := range r.board.List(time.Now()) {
		if s.Reason.HeldBack() {
			to <- prometheus.MustNewConstMetric(r.heldBack, prometheus.GaugeValue, 1,
				s.Listener, strings.ToValidUTF8(s.Topic, "?"), strconv.Itoa(int(s.Partition)), strconv.Itoa(int(s.Replica)), s.Reason.String())
		}
	}
}

// observe counts and logs one event.
func (r *replicaMetrics) observe(s *Server, listener string, e replica.Event) {
	d := e.Decision
	if e.Kind == replica.Decided {
		r.partitions.WithLabelValues(d.Outcome.String()).Inc()
	}
	if !r.lines.AllowN(s.sys.now(), 1) {
		r.suppressed.Add(1)
		return
	}
	fields := []any{"listener", listener, "topic", e.Topic, "partition", e.Partition, "replica", e.Replica}
	if n := r.suppressed.Swap(0); n > 0 {
		fields = append(fields, "suppressed", n)
	}
	switch e.Kind {
	case replica.Decided:
		fields = append(fields, "outcome", d.Outcome.String())
		if d.Start >= 0 {
			fields = append(fields, "start", d.Start, "skipped_records", d.Start-d.Local)
		}
		if d.ErrorCode != 0 {
			fields = append(fields, "error", errorName(d.ErrorCode))
		}
		s.log.Info("replica bootstrap", fields...)
		r.warnOfRefusal(s, d.Outcome, fields)
		if d.Outcome == replica.NoSafeStart {
			s.log.Warn("a replica starts inside an aborted transaction, as it does without tiergate; rebuild it after the next uploads, "+
				"or as leader it can deliver aborted records", fields...)
		}
	case replica.Built:
		s.log.Debug("replica built", append(fields, "start", d.Start)...)
	case replica.HeldBack:
		s.log.Warn("replica held back: it stays out of the ISR until it has built its leader epochs; "+
			"check that its broker can read remote storage",
			append(fields, "reason", e.Reason.String())...)
	case replica.Released:
		s.log.Info("replica released", append(fields, "reason", e.Reason.String())...)
	case replica.Unchecked:
		r.warnUnchecked(s, e.Reason, append(fields, "reason", e.Reason.String()))
	case replica.Fetched:
	}
}

// refusalCauses are the outcomes whose cause an operator can remove.
var refusalCauses = map[replica.Outcome]string{
	replica.MetadataAtRisk: "__remote_log_metadata has a single replica or none in sync on another broker",
	replica.Denied:         "a lookup was denied; grant DESCRIBE and READ on its topic to the brokers",
	replica.ConfigDenied:   "its topic's config is not known; grant DESCRIBE_CONFIGS on the topic to the brokers or to tiergate",
	replica.MetadataDenied: "__remote_log_metadata cannot be checked; grant DESCRIBE on it to the brokers or to tiergate",
	replica.OtherMetadataManager: "the cluster has no __remote_log_metadata; " +
		"set trust_metadata_manager if the data of its metadata manager survives the loss of a disk",
}

func (r *replicaMetrics) warnOfRefusal(s *Server, outcome replica.Outcome, fields []any) {
	cause, known := refusalCauses[outcome]
	if !known {
		return
	}
	if n, ok := r.refusals[outcome].allow(); ok {
		s.log.Warn("a replica does not skip, because "+cause, append(fields, "similar", n)...)
	}
}

func (r *replicaMetrics) warnUnchecked(s *Server, why replica.Reason, fields []any) {
	const msg = "replica not held back, although it may lack its leader epochs; if its topic has remote storage, run tiergate replicas"
	if why != replica.NoPermission {
		s.log.Warn(msg, fields...)
	} else if n, ok := r.noRights.allow(); ok { // each empty partition of such a topic has it
		s.log.Warn(msg+", and grant DESCRIBE on it to the brokers and to tiergate", append(fields, "similar", n)...)
	}
}
