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
	memoryWaits                  uint64
	// bytes are those received, by sender.
	bytes [peers]uint64
	// stalls counts, for each side, the stalls that began. stalled is the change in the number of stalled sessions
	// since the last tick.
	stalls  [peers]uint64
	stalled [peers]int
	// long is like stalled, for sessions that have been stalled for longStall.
	long [peers]int
	// events counts socket events, and useless counts those that changed nothing.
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
	c.users--
	if c.users == 0 {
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
	all        []prometheus.Collector

	opened, ended, refused, unaccepted   *prometheus.CounterVec
	frames, bytes, unknown, unmapped     *prometheus.CounterVec
	stalls, events, calls                *prometheus.CounterVec
	sessions, stalled, long              *prometheus.GaugeVec
	delayed, unspliced, waits, moves     prometheus.Counter
	buffered, handshakes, pending, limit prometheus.GaugeFunc
	pipes                                prometheus.Gauge
	lag                                  prometheus.Histogram
	latencies                            *latencies
	lookups                              lookupMetrics
	replicas                             *replicaMetrics
}

// track adds a metric to those that are registered.
func track[C prometheus.Collector](m *metrics, c C) C {
	m.all = append(m.all, c)
	return c
}

// newMetrics makes the metrics and registers them where a registerer is given.
func newMetrics(s *Server) (*metrics, error) {
	m := &metrics{
		registerer: s.opts.Load().Registerer, listeners: map[string]*listenerCounts{},
		latencies: newLatencies(), lookups: newLookupMetrics(), replicas: newReplicaMetrics(),
	}
	m.all = []prometheus.Collector{m.latencies, m.lookups.seconds, m.lookups.lookups, m.lookups.epochRounds, m.lookups.partitions, m.replicas}
	gauge := func(name, help string) prometheus.GaugeOpts {
		return prometheus.GaugeOpts{Namespace: "tiergate", Name: name, Help: help}
	}
	gauges := func(name, help string, labels ...string) *prometheus.GaugeVec {
		return track(m, prometheus.NewGaugeVec(gauge(name, help), labels))
	}
	counters := func(name, help string, labels ...string) *prometheus.CounterVec {
		return track(m, prometheus.NewCounterVec(prometheus.CounterOpts(gauge(name, help)), labels))
	}
	m.lag = track(m, prometheus.NewHistogram(latencyOpts("loop_lag_seconds",
		"Time until an event loop starts a new task, measured once a second for each loop in use. "+
			"It grows when tiergate is short of CPU time.")))
	m.sessions = gauges("sessions", "Sessions that are open now: a client connection and its broker connection.", "listener")
	m.opened = counters("sessions_opened_total", "Client connections that became a session with their first request.", "listener")
	m.ended = counters("sessions_ended_total", "Sessions that ended, by reason.", "reason")
	m.frames = counters("frames_total",
		"Client requests and their responses, by API. tiergate's own lookup requests are not counted.", "api", "direction")
	m.unknown = counters("unknown_requests_total",
		"Requests with an API key or version that is newer than this release of tiergate. They are forwarded like all others.", "unknown")
	m.stalls = counters("stalls_total",
		"Times that a client or broker stopped reading: it read nothing for a second or two although bytes were pending.", "side")
	m.stalled = gauges("stalled_sessions", "Sessions whose client or broker has stopped reading for now.", "side")
	m.long = gauges("long_stalled_sessions",
		"Stalled sessions (tiergate_stalled_sessions) whose client or broker has read nothing for 5 minutes.", "side")
	m.bytes = counters("received_bytes_total", "Bytes received: requests from clients, responses from brokers.", "direction")
	m.unmapped = counters("unmapped_nodes_total", "Broker addresses in responses whose node has no address on the listener.", "listener")
	m.refused = counters("connections_refused_total", "Client connections that got no session because of a limit, an ACL or a failed "+
		"handshake.", "reason")
	m.buffered = track(m, prometheus.NewGaugeFunc(gauge("buffered_bytes",
		"Memory that sessions keep, bounded by max_buffered_bytes: incomplete frames, rewritten copies, pending output, lookups."),
		func() float64 { return float64(s.account.total.Load()) }))
	m.waits = counters("memory_waits_total",
		"Times that reading stopped because max_buffered_bytes had no room for the next piece of a frame.").WithLabelValues()
	track(m, prometheus.NewGaugeFunc(gauge("memory_waiting", "Connections that are not read now because max_buffered_bytes has no room."),
		func() float64 { return float64(s.account.waiting.Load()) }))
	m.delayed = counters("connections_delayed_total", "Client connections that waited because of the accept rate.").WithLabelValues()
	m.handshakes = track(m, prometheus.NewGaugeFunc(gauge("handshakes",
		"TLS handshakes of clients that are being computed; those that wait for their client do not count."),
		func() float64 { return float64(s.pending.slots.taken()) }))
	m.pending = track(m, prometheus.NewGaugeFunc(gauge("pending_connections",
		"Client connections that have no session yet, because they have sent no request. That includes incomplete TLS handshakes."),
		func() float64 { return float64(s.pending.count()) }))
	m.unaccepted = counters("accept_failures_total",
		"Times that no connection could be accepted, by reason; clients wait in the kernel's queue meanwhile.", "reason")
	m.pipes = gauges("pipes", "Kernel pipes that are open now, for large frames to pass without being copied. "+
		"Those of 1 MiB count twice against max_pipes.").WithLabelValues()
	track(m, prometheus.NewGaugeFunc(gauge("unbound_ports",
		"Configured ports that tiergate does not listen on yet, because an outgoing connection of this machine holds them."),
		func() float64 { return float64(s.unbound.Load()) }))
	m.limit = track(m, prometheus.NewGaugeFunc(gauge("sessions_limit",
		"The maximum number of sessions: limits.max_sessions or what ulimit -n allows, whichever is less; 0: no limit."),
		func() float64 { return float64(s.admission.limit()) }))
	track(m, prometheus.NewGaugeFunc(gauge("active_loops",
		"Event loops that get sessions now. Their number follows the CPU time, up to runtime.event_loops."),
		func() float64 { return float64(s.active.Load()) }))
	m.moves = counters("session_moves_total", "Times that a session moved to another event loop.").WithLabelValues()
	m.unspliced = counters("pipes_missed_total", "Pieces of large frames that were copied because no pipe was left.").WithLabelValues()
	m.events = counters("loop_events_total", "Socket events that woke an event loop, by whether there was work to do.", "outcome")
	m.calls = counters("loop_system_calls_total", "System calls of the event loops, by call. Their waits for events are not counted.", "call")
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
	}
	m.add(&counts{})
	m.unaccepted.WithLabelValues("local_shortage")
	m.unaccepted.WithLabelValues("other")
	for _, why := range refusals {
		m.refused.WithLabelValues(why)
	}
}

func (m *metrics) register() error {
	if m.registerer == nil {
		return nil
	}
	var errs []error
	for _, c := range m.all {
		errs = append(errs, m.registerer.Register(c))
	}
	return errors.Join(errs...)
}

func (m *metrics) unregister() {
	if m.registerer == nil {
		return
	}
	for _, c := range m.all {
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
	m.bytes.WithLabelValues(directionRequests).Add(float64(c.bytes[PeerClient]))
	m.bytes.WithLabelValues(directionResponses).Add(float64(c.bytes[PeerBroker]))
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
