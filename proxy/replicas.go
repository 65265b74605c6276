// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"tiergate/rewrite/pendingupload"
)

// replicaTimeout is how long a replica's request may wait for the lookups that only save it work.
// It is far below the 30 s after which a follower closes its connection.
const replicaTimeout = 5 * time.Second

// The lines of decisions have room for all partitions of a large broker at once. A follower repeats
// its request every second while it waits for remote storage, and any client can claim to be one.
const (
	decisionBurst      = 10_000
	decisionsPerSecond = 100
	// maxTopicName is the longest name of a topic that Kafka allows.
	maxTopicName = 249
)

// replicaDecisions counts and logs where replicas start. Safe for any goroutine.
type replicaDecisions struct {
	partitions *prometheus.CounterVec
	lines      *rate.Limiter
	suppressed atomic.Int64
}

func newReplicaDecisions() *replicaDecisions {
	r := &replicaDecisions{
		partitions: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "tiergate", Name: "replica_bootstrap_partitions_total",
			Help: "Decisions on where a replica of a partition starts: skipped (at the earliest pending upload offset), " +
				"or why it got the broker's own earliest local offset. A follower may repeat its request.",
		}, []string{"outcome"}),
		lines: rate.NewLimiter(decisionsPerSecond, decisionBurst),
	}
	for outcome := range pendingupload.Bootstraps {
		r.partitions.WithLabelValues(outcome.String())
	}
	return r
}

// observe counts and logs one decision.
func (r *replicaDecisions) observe(s *session, replicaID int32, d pendingupload.Decision) {
	r.partitions.WithLabelValues(d.Outcome.String()).Inc()
	if !r.lines.AllowN(s.loop.now, 1) {
		r.suppressed.Add(1)
		return
	}
	fields := []any{
		"listener", s.endpoint.Listener, "topic", d.Topic[:min(len(d.Topic), maxTopicName)], "partition", d.Partition,
		"replica", replicaID, "outcome", d.Outcome.String(),
	}
	if d.Start >= 0 {
		fields = append(fields, "start", d.Start, "skipped_records", d.Start-d.Local)
	}
	if d.ErrorCode != 0 {
		fields = append(fields, "error", errorName(d.ErrorCode))
	}
	if n := r.suppressed.Swap(0); n > 0 {
		fields = append(fields, "suppressed", n)
	}
	s.loop.server.log.Info("replica bootstrap", fields...)
}

// expireReplica gives a replica the broker's own response when the other lookups take too long.
// It is called at each tick.
func (s *session) expireReplica() {
	l := s.lookup
	if l == nil || l.machine == nil || s.memory.working > 0 || s.state != stateOpen {
		return
	}
	// Half of LookupTimeout, since that one closes the session.
	if s.loop.now.Sub(l.began) < min(replicaTimeout, s.opts().LookupTimeout/2) {
		return
	}
	if unanswered, ok := l.machine.Expire(); ok {
		s.lookups.abandoned += unanswered
		s.resume(nil, s.proceed)
	}
}
