// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"errors"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/codec"
	"tiergate/proxy/reactor"
)

// Values of the label direction.
const (
	directionRequests  = "requests"
	directionResponses = "responses"
)

// counts are what a loop counts for itself, without atomics. A tick adds them to the
// metrics and sets them to zero.
type counts struct {
	reasons [reasonCount]uint64
	// requests and responses are frames by the place of their API.
	requests, responses [maxKeys + 1]uint64
	// unknownKeys and unknownVersions are requests that are newer than this release.
	unknownKeys, unknownVersions uint64
	requestBytes, responseBytes  uint64
	memoryWaits                  uint64
	// stalls are, by side, sessions that have stalled, stalled those that are stalled now
	// minus those that were at the last tick.
	stalls  [peers]uint64
	stalled [peers]int
	// long is stalled for those that have been so for longStall.
	long [peers]int
	// events are those of sockets, useless those that changed nothing.
	events, useless uint64
	// loop is what the reactor has counted.
	loop reactor.Counts
}

// listenerCounts are the series of one listener.
type listenerCounts struct {
	name             string
	sessions         prometheus.Gauge
	opened, unmapped prometheus.Counter
	// users is the number of its endpoints and sessions. Sessions may outlive their listener, and
	// count in tiergate_sessions until they end.
	users int
}

// acquire returns the series of a listener. They are visible until each caller has called release.
func (m *metrics) acquire(listener string) *listenerCounts {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.listeners[listener]
	if c == nil {
		c = &listenerCounts{
			name: listener, sessions: m.sessions.WithLabelValues(listener),
			opened: m.opened.WithLabelValues(listener), unmapped: m.unmapped.WithLabelValues(listener),
		}
		m.listeners[listener] = c
	}
	c.users++
	return c
}

// release undoes one call of acquire.
func (m *metrics) release(c *listenerCounts) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c.users--; c.users == 0 {
		delete(m.listeners, c.name)
		m.sessions.DeleteLabelValues(c.name)
		m.opened.DeleteLabelValues(c.name)
		m.unmapped.DeleteLabelValues(c.name)
	}
}

// request counts a request.
func (c *counts) request(key, version int16) {
	place := keyPlace(key)
	c.requests[place]++
	switch {
	case place == unknownKeys:
		c.unknownKeys++
	case version > codec.HighestKnown(key):
		c.unknownVersions++
	}
}

// metrics are what Prometheus sees.
type metrics struct {
	// mu guards listeners and their users.
	mu        sync.Mutex
	listeners map[string]*listenerCounts

	registerer prometheus.Registerer
	sessions   *prometheus.GaugeVec
	opened     *prometheus.CounterVec
	ended      *prometheus.CounterVec
	frames     *prometheus.CounterVec
	unknown    *prometheus.CounterVec
	latencies  *latencies
	lag        prometheus.Histogram
	stalls     *prometheus.CounterVec
	stalled    *prometheus.GaugeVec
	long       *prometheus.GaugeVec
	bytes      *prometheus.CounterVec
	unmapped   *prometheus.CounterVec
	lookups    lookupMetrics
	replicas   *replicaDecisions
	refused    *prometheus.CounterVec
	delayed    prometheus.Counter
	buffered   prometheus.GaugeFunc
	handshakes prometheus.GaugeFunc
	pending    prometheus.GaugeFunc
	unaccepted *prometheus.CounterVec
	pipes      prometheus.Gauge
	unspliced  prometheus.Counter
	waits      prometheus.Counter
	waiting    prometheus.GaugeFunc
	unbound    prometheus.GaugeFunc
	limit      prometheus.GaugeFunc
	events     *prometheus.CounterVec
	calls      *prometheus.CounterVec
}

// newMetrics makes the metrics and registers them where a registerer is given.
func newMetrics(s *Server) (*metrics, error) {
	counter := func(name, help string) prometheus.CounterOpts {
		return prometheus.CounterOpts{Namespace: "tiergate", Name: name, Help: help}
	}
	m := &metrics{
		registerer: s.opts.Load().Registerer,
		listeners:  map[string]*listenerCounts{},
		sessions: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Namespace: "tiergate", Name: "sessions", Help: "Sessions that are open now: a client connection and its broker connection.",
		}, []string{"listener"}),
		opened: prometheus.NewCounterVec(counter("sessions_opened_total", "Client connections that were accepted."), []string{"listener"}),
		ended:  prometheus.NewCounterVec(counter("sessions_ended_total", "Sessions that ended, by reason."), []string{"reason"}),
		frames: prometheus.NewCounterVec(counter("frames_total",
			"Requests of clients and the responses to them, by API. Those that tiergate makes for lookups do not count."), []string{"api", "direction"}),
		unknown: prometheus.NewCounterVec(counter("unknown_requests_total",
			"Requests with an API key or version that is newer than this release of tiergate. They pass like all others."), []string{"unknown"}),
		latencies: newLatencies(),
		lag: prometheus.NewHistogram(latencyOpts("loop_lag_seconds",
			"Time that an event loop takes to begin something new, measured once a second for each loop. It grows when the CPU time is not enough.")),
		stalls: prometheus.NewCounterVec(counter("stalls_total",
			"Times that a client or broker stopped reading: it read nothing for a second or two although bytes were pending."), []string{"side"}),
		stalled: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Namespace: "tiergate", Name: "stalled_sessions", Help: "Sessions whose client or broker has stopped reading for now.",
		}, []string{"side"}),
		long: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Namespace: "tiergate", Name: "long_stalled_sessions", Help: "Those of tiergate_stalled_sessions whose client or broker has read nothing for 5 minutes.",
		}, []string{"side"}),
		lookups:  newLookupMetrics(),
		replicas: newReplicaDecisions(),
		bytes:    prometheus.NewCounterVec(counter("received_bytes_total", "Bytes received: requests from clients, responses from brokers."), []string{"direction"}),
		unmapped: prometheus.NewCounterVec(counter("unmapped_nodes_total", "Broker addresses in responses whose node has no address on the listener."), []string{"listener"}),
	}
	m.refused = prometheus.NewCounterVec(counter("connections_refused_total", "Client connections that got no session: a limit, or a failed handshake."), []string{"reason"})
	m.buffered = prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "tiergate", Name: "buffered_bytes", Help: "Memory that sessions keep, bounded by max_buffered_bytes: incomplete frames, rewritten copies, pending output, lookups.",
	}, func() float64 { return float64(s.account.total.Load()) })
	m.waits = prometheus.NewCounter(counter("memory_waits_total", "Times that reading stopped because max_buffered_bytes had no room for the next piece of a frame."))
	m.waiting = prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "tiergate", Name: "memory_waiting", Help: "Connections that are not read now because max_buffered_bytes has no room.",
	}, func() float64 { return float64(s.account.waiting.Load()) })
	m.delayed = prometheus.NewCounter(counter("connections_delayed_total", "Client connections that waited because of the accept rate."))
	m.handshakes = prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "tiergate", Name: "handshakes", Help: "TLS handshakes of clients that are being computed; those that wait for their client do not count.",
	}, func() float64 { return float64(s.pending.turns.taken()) })
	m.pending = prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "tiergate", Name: "pending_connections", Help: "Client connections that have no session yet: their PROXY protocol header or TLS handshake is not complete.",
	}, func() float64 { return float64(s.pending.count()) })
	m.unaccepted = prometheus.NewCounterVec(counter("accept_failures_total", "Times that no connection could be accepted, by reason; clients wait in the kernel's queue meanwhile."), []string{"reason"})
	m.pipes = prometheus.NewGauge(prometheus.GaugeOpts{
		Namespace: "tiergate", Name: "pipes", Help: "Kernel pipes that are open now, for large frames to pass without being copied.",
	})
	m.unbound = prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "tiergate", Name: "unbound_ports", Help: "Configured ports that tiergate does not listen on yet, because an outgoing connection of this machine holds them.",
	}, func() float64 { return float64(s.unbound.Load()) })
	m.limit = prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "tiergate", Name: "sessions_limit", Help: "The maximum number of sessions: limits.max_sessions or what ulimit -n allows, whichever is less; 0: no limit.",
	}, func() float64 { return float64(s.admission.limit()) })
	m.unspliced = prometheus.NewCounter(counter("pipes_missed_total", "Pieces of large frames that were copied because no pipe was left."))
	m.events = prometheus.NewCounterVec(counter("loop_events_total", "Events of sockets that woke an event loop, by whether anything could be done."), []string{"outcome"})
	m.calls = prometheus.NewCounterVec(counter("loop_system_calls_total", "System calls of the event loops, by call. Their waits for events are not counted."), []string{"call"})
	m.touch()
	return m, m.register()
}

// touch makes every series of a closed set visible from the start.
func (m *metrics) touch() {
	for r := range reasonCount {
		m.ended.WithLabelValues(r.String())
	}
	for _, direction := range []string{directionRequests, directionResponses} {
		m.frames.WithLabelValues(placeName(int(codec.KeyApiVersions)), direction)
		m.bytes.WithLabelValues(direction)
	}
	for _, what := range []string{"api_key", "api_version"} {
		m.unknown.WithLabelValues(what)
	}
	for p := range peers {
		m.stalls.WithLabelValues(p.String())
		m.stalled.WithLabelValues(p.String())
		m.long.WithLabelValues(p.String())
	}
	for _, outcome := range []string{"used", "useless"} {
		m.events.WithLabelValues(outcome)
	}
	for _, call := range []string{"control", "read", "write", "splice"} {
		m.calls.WithLabelValues(call)
	}
	m.unaccepted.WithLabelValues("local_shortage")
	m.unaccepted.WithLabelValues("other")
	for _, why := range refusals {
		m.refused.WithLabelValues(why)
	}
}

// collectors lists all metrics.
func (m *metrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{
		m.sessions, m.opened, m.ended, m.frames, m.bytes, m.unmapped, m.unknown, m.latencies, m.lag, m.stalls, m.stalled, m.long,
		m.lookups.seconds, m.lookups.lookups, m.lookups.epochRounds, m.lookups.partitions, m.replicas.partitions, m.refused, m.delayed, m.buffered,
		m.handshakes, m.pending, m.unaccepted, m.pipes, m.unspliced, m.waits, m.waiting, m.unbound, m.limit, m.events, m.calls,
	}
}

func (m *metrics) register() error {
	if m.registerer == nil {
		return nil
	}
	var errs []error
	for _, c := range m.collectors() {
		errs = append(errs, m.registerer.Register(c))
	}
	return errors.Join(errs...)
}

func (m *metrics) unregister() {
	if m.registerer == nil {
		return
	}
	for _, c := range m.collectors() {
		m.registerer.Unregister(c)
	}
}

// add moves a loop's counts to the metrics. Loops call it.
func (m *metrics) add(c *counts) {
	for r, n := range c.reasons {
		if n > 0 {
			m.ended.WithLabelValues(reason(r).String()).Add(float64(n))
		}
	}
	for direction, frames := range map[string]*[maxKeys + 1]uint64{directionRequests: &c.requests, directionResponses: &c.responses} {
		for place, n := range frames {
			if n > 0 {
				m.frames.WithLabelValues(placeName(place), direction).Add(float64(n))
			}
		}
	}
	m.unknown.WithLabelValues("api_key").Add(float64(c.unknownKeys))
	m.unknown.WithLabelValues("api_version").Add(float64(c.unknownVersions))
	m.bytes.WithLabelValues(directionRequests).Add(float64(c.requestBytes))
	m.bytes.WithLabelValues(directionResponses).Add(float64(c.responseBytes))
	for p := range peers {
		m.stalls.WithLabelValues(p.String()).Add(float64(c.stalls[p]))
		m.stalled.WithLabelValues(p.String()).Add(float64(c.stalled[p]))
		m.long.WithLabelValues(p.String()).Add(float64(c.long[p]))
	}
	m.pipes.Add(float64(c.loop.Pipes))
	m.unspliced.Add(float64(c.loop.PipesMissed))
	m.waits.Add(float64(c.memoryWaits))
	m.events.WithLabelValues("used").Add(float64(c.events - c.useless))
	m.events.WithLabelValues("useless").Add(float64(c.useless))
	for call, n := range map[string]uint64{
		"control": c.loop.Controls, "read": c.loop.Reads, "write": c.loop.Writes, "splice": c.loop.Splices,
	} {
		m.calls.WithLabelValues(call).Add(float64(n))
	}
	*c = counts{}
}
