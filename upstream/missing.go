// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"tiergate/codec"
)

const (
	// missingLists is the number of consecutive complete broker lists that must lack a broker before it counts as
	// missing. One is not enough, because a broker that has just started may return a partial list.
	missingLists = 2
	// missingFor is how long a broker counts as missing after the node map has forgotten it.
	// After that it counts as removed.
	missingFor = time.Hour
	// maxMissing bounds the missing brokers in memory, and with missingFor their log lines: an
	// upstream may invent node ids.
	maxMissing = 1000
)

// Missing is a broker that the cluster's broker list does not name any more: it is down, or was
// removed less than an hour ago.
type Missing struct {
	codec.Node
	Since time.Time
}

// missingNodes are the missing brokers by node id. The zero value has none.
type missingNodes struct {
	mu   sync.Mutex
	byID map[int32]Missing
}

// Missing returns the missing brokers, sorted by node id. It never blocks.
func (c *Cluster) Missing() []Missing { return c.nodes.missing.sorted() }

func (m *missingNodes) sorted() []Missing {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.SortedFunc(maps.Values(m.byID), func(a, b Missing) int { return cmp.Compare(a.NodeID, b.NodeID) })
}

// missingAddresses returns the addresses of the brokers that the last broker list did not name. Such
// a broker is down or fenced, yet its port may still accept connections.
func (m *nodeMap) missingAddresses() map[string]bool {
	addresses := map[string]bool{}
	for _, n := range m.Snapshot() {
		if m.Missed(n.NodeID) > 0 {
			addresses[n.Address()] = true
		}
	}
	for _, gone := range m.missing.sorted() {
		addresses[gone.Address()] = true
	}
	return addresses
}

// noteMissing records and logs the brokers that have gone missing or come back. Call it after the node map has
// taken a broker list.
func (m *nodeMap) noteMissing(live []codec.Node) {
	m.missing.mu.Lock()
	defer m.missing.mu.Unlock()
	now := m.opts.Now()
	for id, gone := range m.missing.byID {
		about := []any{"node", id, "address", gone.Address(), "after", now.Sub(gone.Since).Round(time.Second).String()}
		switch {
		case slices.ContainsFunc(live, func(n codec.Node) bool { return n.NodeID == id }):
			delete(m.missing.byID, id)
			m.opts.Logger.Info("a broker is in the cluster's broker list again", about...)
		case slices.ContainsFunc(live, func(n codec.Node) bool { return n.Address() == gone.Address() }):
			delete(m.missing.byID, id) // another broker has its place
		case m.Missed(id) == 0 && now.Sub(gone.Since) >= missingFor:
			delete(m.missing.byID, id)
		}
	}
	for _, n := range m.Snapshot() {
		if len(m.missing.byID) == maxMissing {
			return
		}
		if _, known := m.missing.byID[n.NodeID]; known || m.Missed(n.NodeID) < missingLists {
			continue
		}
		if m.missing.byID == nil {
			m.missing.byID = map[int32]Missing{}
		}
		m.missing.byID[n.NodeID] = Missing{n, now}
		m.opts.Logger.Warn("a broker is missing from the cluster's broker list: it is down or was removed",
			"node", n.NodeID, "address", n.Address())
	}
}
