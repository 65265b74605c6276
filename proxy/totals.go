// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"cmp"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// Totals are the values of some metrics, for callers in the process.
type Totals struct {
	// BufferedBytes is what sessions keep in memory now.
	BufferedBytes int64
	// RequestBytes were received from clients, ResponseBytes from brokers, until the last tick.
	RequestBytes, ResponseBytes uint64
	// PendingUploadRequests were served by lookups, in PendingUploadTime together.
	PendingUploadRequests uint64
	PendingUploadTime     time.Duration
	// PendingUpload counts the partitions of these requests, Replicas the decisions on where a
	// replica starts. Both are sorted by Error and Name.
	PendingUpload, Replicas []Outcome
	// RefusedHandshakes counts the connections that got no session since their TLS handshake failed, or since the
	// identity in it was not accepted.
	RefusedHandshakes uint64
}

// Outcome is how many partitions had one outcome. Error is the name of a Kafka error, or empty.
type Outcome struct {
	Name, Error string
	Count       uint64
}

// Totals returns the totals since the start. It never blocks.
func (s *Server) Totals() Totals {
	m := s.metrics
	took := valueOf(m.lookups.seconds).GetHistogram()
	var refused uint64
	for _, why := range []string{refusalHandshake, refusalIdentityDenied, refusalIdentityUnavailable} {
		refused += uint64(valueOf(m.refused.WithLabelValues(why)).GetCounter().GetValue())
	}
	return Totals{
		BufferedBytes:         s.account.total.Load(),
		RequestBytes:          uint64(valueOf(m.bytes.WithLabelValues(directionRequests)).GetCounter().GetValue()),
		ResponseBytes:         uint64(valueOf(m.bytes.WithLabelValues(directionResponses)).GetCounter().GetValue()),
		PendingUploadRequests: took.GetSampleCount(),
		PendingUploadTime:     time.Duration(took.GetSampleSum() * float64(time.Second)),
		PendingUpload:         outcomes(m.lookups.partitions),
		Replicas:              outcomes(m.replicas.partitions),
		RefusedHandshakes:     refused,
	}
}

func valueOf(metric prometheus.Metric) *dto.Metric {
	var value dto.Metric
	_ = metric.Write(&value) // counters and histograms never fail
	return &value
}

func outcomes(counters *prometheus.CounterVec) []Outcome {
	series := make(chan prometheus.Metric)
	go func() {
		counters.Collect(series)
		close(series)
	}()
	var all []Outcome
	for one := range series {
		value, labels := valueOf(one), map[string]string{}
		for _, l := range value.GetLabel() {
			labels[l.GetName()] = l.GetValue()
		}
		all = append(all, Outcome{Name: labels["outcome"], Error: labels["error"], Count: uint64(value.GetCounter().GetValue())})
	}
	slices.SortFunc(all, func(a, b Outcome) int { return cmp.Or(cmp.Compare(a.Error, b.Error), cmp.Compare(a.Name, b.Name)) })
	return all
}
