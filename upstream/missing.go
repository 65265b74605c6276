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
func (c *Cluster) Missing() []Missing {
	c.missing.mu.Lock()
	defer c.missing.mu.Unlock()
	var all []Missing
	for _, m := range c.missing.byID {
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b Missing) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return all
}

func (m *missingNodes) forget() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.byID)
}

// Inherit copies the cluster id, the node map and the missing brokers from another Cluster for the same Kafka
// cluster. Without that, c would never learn of a broker that is down when c starts. Once from is closed, c also
// watches the sessions that from has dialed. Call Inherit before Start.
func (c *Cluster) Inherit(from *Cluster) {
	c.id.Store(from.id.Load())
	c.foreign.servers.Store(from.foreign.servers.Load())
	c.nodes.CopyFrom(&from.nodes)
	c.routes = from.routes
	c.routes.share(c)
	from.missing.mu.Lock()
	defer from.missing.mu.Unlock()
	c.missing.byID = maps.Clone(from.missing.byID)
}

// noteMissing records and logs the brokers that have gone missing or come back. Call it after the node map has
// taken a broker list.
func (c *Cluster) noteMissing(live []codec.Node) {
	c.missing.mu.Lock()
	defer c.missing.mu.Unlock()
	now := c.now()
	for id, m := range c.missing.byID {
		about := []any{"node", id, "address", m.Address(), "after", now.Sub(m.Since).Round(time.Second).String()}
		switch {
		case slices.ContainsFunc(live, func(n codec.Node) bool { return n.NodeID == id }):
			delete(c.missing.byID, id)
			c.opts.Logger.Info("a broker is in the cluster's broker list again", about...)
		case slices.ContainsFunc(live, func(n codec.Node) bool { return n.Address() == m.Address() }):
			delete(c.missing.byID, id) // another broker has its place
		case c.nodes.Missed(id) == 0 && now.Sub(m.Since) >= missingFor:
			delete(c.missing.byID, id)
		}
	}
	for _, n := range c.nodes.Snapshot() {
		if len(c.missing.byID) == maxMissing {
			return
		}
		if _, known := c.missing.byID[n.NodeID]; known || c.nodes.Missed(n.NodeID) < missingLists {
			continue
		}
		if c.missing.byID == nil {
			c.missing.byID = map[int32]Missing{}
		}
		c.missing.byID[n.NodeID] = Missing{n, now}
		c.opts.Logger.Warn("a broker is missing from the cluster's broker list: it is down or was removed",
			"node", n.NodeID, "address", n.Address())
	}
}
