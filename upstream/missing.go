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
	// missingLists is how many whole broker lists in a row a broker is not in before it counts
	// as missing: a broker that has just started may respond with a part of the list.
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

// Inherit copies the node map and the missing brokers of another client of the same cluster. A
// broker that is down when a client starts is in no broker list that this client reads. Once the
// other client is closed, c also watches the sessions that it has dialed. Call it before Start.
func (c *Cluster) Inherit(from *Cluster) {
	c.nodes.CopyFrom(&from.nodes)
	c.routes = from.routes
	c.routes.share(c)
	from.missing.mu.Lock()
	defer from.missing.mu.Unlock()
	c.missing.byID = maps.Clone(from.missing.byID)
}

// noteMissing finds and logs who is missing, and who is back, after the node map has taken a
// broker list.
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
		c.opts.Logger.Warn("a broker is missing from the cluster's broker list: it is down or was removed", "node", n.NodeID, "address", n.Address())
	}
}
