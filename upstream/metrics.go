// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"errors"
	"fmt"
	"strconv"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/cache"
	"tiergate/codec"
)

// dialTarget says what was dialed. A metric label: the set is closed.
type dialTarget string

const (
	targetBootstrap dialTarget = "bootstrap"
	targetNode      dialTarget = "node"
	targetAddress   dialTarget = "address"
	targetService   dialTarget = "service" // by the service client
)

// dialResult says how a dial ended. A metric label: the set is closed.
type dialResult string

const (
	dialConnected  dialResult = "connected"
	dialFailed     dialResult = "failed"
	dialRemembered dialResult = "remembered" // refused from memory
	dialGaveUp     dialResult = "gave_up"    // the caller's context ended
	dialOwn        dialResult = "own"        // not dialed: this process listens there
	dialShortage   dialResult = "shortage"   // no descriptor, local port or memory
)

type metrics struct {
	dials     *prometheus.CounterVec // by target, result
	refreshes *prometheus.CounterVec // by result
	requests  prometheus.Counter
	statuses  *prometheus.CounterVec // by status
	unknown   *prometheus.CounterVec // by reason
	fallbacks prometheus.Counter
	gauges    []prometheus.Collector // read from the cluster when gathered
	failures  *prometheus.CounterVec // by node

	mu sync.Mutex
	// failed are the nodes that have a series in failures.
	failed map[int32]struct{}
}

// maxFailedNodes bounds the series by node: an upstream may invent node ids.
const maxFailedNodes = 1000

// nodeFailed counts a connection to a node that could not be opened.
func (m *metrics) nodeFailed(nodeID int32) {
	m.mu.Lock()
	_, counted := m.failed[nodeID]
	if !counted && len(m.failed) < maxFailedNodes {
		m.failed[nodeID], counted = struct{}{}, true
	}
	m.mu.Unlock()
	node := "other"
	if counted {
		node = strconv.Itoa(int(nodeID))
	}
	m.failures.WithLabelValues(node).Inc()
}

func named(name, help string) prometheus.Opts {
	return prometheus.Opts{Namespace: "tiergate", Subsystem: "upstream", Name: name, Help: help}
}

// counterBy returns a counter with one label. It creates the series of values now, so that a rate includes their first increase.
func counterBy[T any](name, help, label string, values ...T) *prometheus.CounterVec {
	vector := prometheus.NewCounterVec(prometheus.CounterOpts(named(name, help)), []string{label})
	for _, value := range values {
		vector.WithLabelValues(fmt.Sprint(value))
	}
	return vector
}

// newMetrics keeps c for the gauges, so c needs its parts only when they are gathered.
func newMetrics(c *Cluster) *metrics {
	counter := func(name, help string) prometheus.CounterOpts { return prometheus.CounterOpts(named(name, help)) }
	m := &metrics{
		dials: prometheus.NewCounterVec(counter("dials_total",
			"Connection attempts to brokers, by target and result. "+
				"remembered: not tried, because it failed less than a second ago; "+
				"own: not tried, because tiergate itself listens there; shortage: this machine had no file descriptor, local port or memory."),
			[]string{"target", "result"}),
		refreshes: counterBy("broker_list_requests_total",
			"Requests of the service client for the broker list, by result.", "result", "ok", "failed"),
		requests: prometheus.NewCounter(counter("remote_storage_requests_total",
			"DescribeConfigs requests for remote.storage.enable, of up to 500 topics each.")),
		statuses: counterBy("remote_storage_lookups_total",
			"Topics that were looked up, by their remote storage status.", "status",
			codec.RemoteStorageUnavailable, codec.RemoteStorageUnknown, codec.RemoteStorageDisabled, codec.RemoteStorageEnabled),
		unknown: counterBy("remote_storage_failures_total",
			"Topics whose remote storage status could not be read, by reason.", "reason", unknownReasons...),
		fallbacks: prometheus.NewCounter(counter("remote_storage_fallbacks_total",
			"Topics for which the last known status was used, at most 3 s old, because the lookup failed or took more than a second.")),
		failures: counterBy("node_dial_failures_total",
			"Failed connection attempts to brokers, by node id. After 1,000 different nodes have failed, further nodes count as other.",
			"node", "other"),
		failed: map[int32]struct{}{},
		gauges: cacheMetrics(c),
	}
	for _, target := range []dialTarget{targetBootstrap, targetNode, targetAddress, targetService} {
		for _, result := range []dialResult{dialConnected, dialFailed, dialRemembered, dialGaveUp, dialOwn, dialShortage} {
			m.dials.WithLabelValues(string(target), string(result))
		}
	}
	return m
}

// cacheMetrics are read from the node map, the logins and the statuses in memory.
func cacheMetrics(c *Cluster) []prometheus.Collector {
	gauge := func(name, help string, read func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts(named(name, help)), read)
	}
	counter := func(name, help string, read func(cache.Counts) uint64) prometheus.Collector {
		return prometheus.NewCounterFunc(prometheus.CounterOpts(named(name, help)),
			func() float64 { return float64(read(c.Storage.statuses.Counts())) })
	}
	return []prometheus.Collector{
		gauge("nodes", "Brokers in the node map.", func() float64 { return float64(len(c.nodes.Snapshot())) }),
		gauge("missing_nodes",
			"Brokers that the cluster's broker list does not name any more: they are down, or were removed less than an hour ago.",
			func() float64 { return float64(len(c.Missing())) }),
		gauge("login_paused", "1 while tiergate does not send its secret because a broker, the KDC or the token endpoint has refused it.",
			func() float64 {
				if c.opts.logins.paused() {
					return 1
				}
				return 0
			}),
		gauge("remote_storage_cache_entries", "Topics whose remote storage status is in memory.",
			func() float64 { return float64(c.Storage.statuses.Len()) }),
		counter("remote_storage_cache_hits_total", "Remote storage statuses that were needed and found in memory.",
			func(n cache.Counts) uint64 { return n.Hits }),
		counter("remote_storage_cache_misses_total", "Remote storage statuses that were needed and not in memory, or too old.",
			func(n cache.Counts) uint64 { return n.Misses }),
		counter("remote_storage_cache_evictions_total",
			"Remote storage statuses that were removed from memory because tiering.max_topics was reached.",
			func(n cache.Counts) uint64 { return n.Evictions }),
	}
}

func (m *metrics) register(r prometheus.Registerer, tiered prometheus.Collector) error {
	if r == nil {
		return nil
	}
	var errs []error
	collectors := []prometheus.Collector{m.dials, m.refreshes, m.requests, m.statuses, m.unknown, m.fallbacks, m.failures, tiered}
	for _, collector := range append(collectors, m.gauges...) {
		errs = append(errs, r.Register(collector))
	}
	return errors.Join(errs...)
}
