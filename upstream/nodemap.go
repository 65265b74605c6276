// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/cache"
	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
)

const (
	// minRefresh is the shortest time between two requests for the broker list. All callers share one response for
	// that long.
	minRefresh = time.Second
	// recheckEvery replaces minRefresh after a failed dial, because the broker may just have moved.
	recheckEvery = 100 * time.Millisecond
	// recheckTimeout is how long a dial that has failed waits for such a list.
	recheckTimeout = 2 * time.Second
)

// nodeMap keeps the addresses of the nodes current, from broker lists and from the responses that sessions see. Its callers
// decide whether a response is from the right cluster. It is safe for concurrent use.
type nodeMap struct {
	cache.Nodes
	opts      *Options
	running   context.Context
	request   func(context.Context) ([]codec.Node, error) // gets a broker list
	refreshes *prometheus.CounterVec

	routes  *routes
	missing missingNodes
	lists   *cache.Loading[listKind, error]
	wanted  chan struct{} // one element: refresh soon

	listed    atomic.Bool               // the service client has had a broker list
	refusedBy atomic.Pointer[error]     // the last refresh, if it failed
	lostSince atomic.Pointer[time.Time] // see mayGuess
	countedAt time.Time                 // the last list that counts for brokers that are not in it; only loadBrokerList uses it
}

// learn gives the node map the brokers that a response of our cluster names.
func (m *nodeMap) learn(named []codec.Node) {
	if m.Observe(named...) {
		m.routes.changes.Add(1)
	}
	if m.lostSince.Load() != nil && len(named) > 0 {
		m.lostSince.Store(nil)
	}
}

// syncNodes gives the node map a whole broker list, and reports whether the map has changed.
func (m *nodeMap) syncNodes(live []codec.Node, counts int) bool {
	changed := m.Sync(live, counts)
	if changed {
		m.routes.changes.Add(1)
	}
	m.lostSince.Store(nil)
	return changed
}

// replace forgets all that is known of the nodes, and begins with those of another cluster.
func (m *nodeMap) replace(others []codec.Node) {
	var nodes cache.Nodes
	nodes.Observe(others...)
	m.CopyFrom(&nodes)
	m.routes.lastReached.Purge()
	m.routes.changes.Add(1)
	m.missing.mu.Lock()
	defer m.missing.mu.Unlock()
	clear(m.missing.byID)
}

func (m *nodeMap) isKnown(node codec.Node) bool {
	known, ok := m.Get(node.NodeID)
	return ok && known.Host == node.Host && known.Port == node.Port
}

func (m *nodeMap) isElsewhere(node codec.Node) bool {
	_, ok := m.Get(node.NodeID)
	return ok && node.Host != "" && !m.isKnown(node)
}

// hasList reports whether the service client's last request for the broker list has succeeded.
func (m *nodeMap) hasList() bool { return m.listed.Load() && m.refusedBy.Load() == nil }

// listKind says why the broker list is requested. Each kind shares its own result.
type listKind string

const (
	listRegular listKind = "regular"
	listRecheck listKind = "recheck" // a broker could not be dialed
)

// brokerList requests the broker list, or shares the outcome of a recent request of the same kind.
func (m *nodeMap) brokerList(ctx context.Context, kind listKind) error {
	got, err := m.lists.Load(ctx, []listKind{kind})
	if err != nil {
		return fmt.Errorf("requesting the broker list: %w", err)
	}
	return got[kind]
}

// loadBrokerList is the LoadFunc of nodeMap.lists. Success and failure are both shared.
func (m *nodeMap) loadBrokerList(ctx context.Context, kinds []listKind) map[listKind]cache.Loaded[error] {
	kind, ttl := kinds[0], minRefresh
	if kind == listRecheck {
		ttl = recheckEvery
	}
	live, err := m.request(ctx)
	switch {
	case err == nil:
		m.refreshes.WithLabelValues("ok").Inc()
		// A recheck, or a list that a dial requests long before the next regular one, does not count against a
		// broker that it lacks. Otherwise a broker that is down would be forgotten within seconds.
		counts := 0
		if now := m.opts.Now(); kind == listRegular && now.Sub(m.countedAt) >= m.opts.MetadataRefresh/2 {
			m.countedAt, counts = now, 1
		}
		changed := m.syncNodes(live, counts)
		m.listed.Store(true)
		m.noteMissing(live)
		if last := m.refusedBy.Swap(nil); last != nil || changed {
			m.opts.Logger.Info("brokers of the cluster", "nodes", describe(m.Snapshot()))
		}
	case m.running.Err() == nil:
		m.refreshes.WithLabelValues("failed").Inc()
		if last := m.refusedBy.Swap(&err); last == nil {
			m.opts.Logger.Warn("no broker list from the cluster; trying again until there is one", "error", err)
		}
	}
	return map[listKind]cache.Loaded[error]{kind: {Value: err, TTL: ttl}}
}

// wantRefresh makes the loop that Start began request the broker list soon.
func (m *nodeMap) wantRefresh() {
	select {
	case m.wanted <- struct{}{}:
	default: // one is wanted already
	}
}

// keepNodes refreshes the broker list until ctx ends. After a failure it retries after 1 s, then 2 s, and so on.
// The pause never exceeds MetadataRefresh or one minute, because alerts count the failures.
func (m *nodeMap) keepNodes(ctx context.Context) {
	retry := minRefresh
	for {
		err := m.brokerList(ctx, listRegular)
		wait := m.opts.MetadataRefresh
		if err != nil {
			wait = min(retry, wait)
			retry = min(2*retry, m.opts.MetadataRefresh, time.Minute)
		} else {
			retry = minRefresh
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(lookup.Jitter(wait)):
		case <-m.wanted:
		}
	}
}

// listForUnknown is a regular brokerList, but does not wait long for a login that has failed before, as at a token endpoint that
// hangs.
func (m *nodeMap) listForUnknown(ctx context.Context) error {
	last := m.refusedBy.Load()
	if last == nil || !IsLoginError(*last) {
		return m.brokerList(ctx, listRegular)
	}
	ctx, cancel := context.WithTimeout(ctx, guessAfter)
	defer cancel()
	err := m.brokerList(ctx, listRegular)
	if ctx.Err() != nil {
		return *last
	}
	return err
}

// mayGuess reports whether its first call since a response last named brokers was guessAfter ago.
func (m *nodeMap) mayGuess() bool {
	now := m.opts.Now()
	m.lostSince.CompareAndSwap(nil, &now)
	since := m.lostSince.Load()
	return since != nil && now.Sub(*since) >= guessAfter
}

// awaitMove returns when the node map has another address for a node, or when ctx ends.
func (m *nodeMap) awaitMove(ctx context.Context, node codec.Node) {
	for {
		if now, known := m.Get(node.NodeID); known && now.Address() != node.Address() {
			return
		}
		if program.Sleep(ctx, recheckEvery) != nil {
			return
		}
	}
}

// movedTo returns the new address of a node that could not be dialed, if the node has moved. If the last request
// for the broker list failed, movedTo does not wait for another.
func (m *nodeMap) movedTo(ctx context.Context, was codec.Node) (now codec.Node, moved bool) {
	now, known := m.Get(was.NodeID)
	if known && now.Address() == was.Address() && m.refusedBy.Load() == nil {
		ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
		defer cancel()
		_ = m.brokerList(ctx, listRecheck) // what it found is in the map
		now, known = m.Get(was.NodeID)
	}
	return now, known && now.Address() != was.Address()
}

func (m *nodeMap) unknownNode(nodeID int32, refreshed error) error {
	seen := "no broker was seen yet"
	if nodes := m.Snapshot(); len(nodes) > 0 {
		ids := output.Texts(nodes, func(n codec.Node) string { return strconv.Itoa(int(n.NodeID)) })
		seen = "brokers seen are " + output.First(ids, maxListed, ", ")
	}
	if refreshed != nil {
		return fmt.Errorf("node %d is not known: %s: %w", nodeID, seen, refreshed)
	}
	return fmt.Errorf("node %d is not known: %s", nodeID, seen)
}
