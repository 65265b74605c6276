// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"maps"
	"slices"

	"tiergate/codec"
)

// Served is the Kafka cluster that a Cluster serves, as the next process needs it after an upgrade.
type Served struct {
	ClusterID string       `json:"cluster_id"`
	Nodes     []codec.Node `json:"nodes"`
}

// Served returns the cluster id and the brokers of the last broker list. The id is empty if no response has had one.
// It never blocks.
func (c *Cluster) Served() Served {
	id := c.identity.id.Load()
	if id == nil {
		return Served{}
	}
	missed := func(node codec.Node) bool { return c.nodes.Missed(node.NodeID) > 0 }
	return Served{*id, slices.DeleteFunc(slices.Clone(c.nodes.Snapshot()), missed)}
}

// Resume makes c serve the cluster of a previous process, instead of the first one that responds. Call it before Start.
func (c *Cluster) Resume(served Served) {
	if served.ClusterID == "" {
		return
	}
	c.identity.id.Store(&served.ClusterID)
	c.nodes.learn(served.Nodes)
	if len(c.opts.BootstrapServers) > 1 {
		c.identity.suspect() // The previous process may have avoided one of them.
	}
}

// Inherit copies the cluster id, the node map and the missing brokers from another Cluster for the same Kafka
// cluster. Without that, c would never learn of a broker that is down when c starts. Once from is closed, c also
// watches the sessions that from has dialed. Call Inherit before Start.
func (c *Cluster) Inherit(from *Cluster) {
	c.identity.id.Store(from.identity.id.Load())
	c.identity.servers.Store(from.identity.servers.Load())
	c.nodes.CopyFrom(&from.nodes.Nodes)
	c.nodes.routes = from.nodes.routes
	c.nodes.routes.share(c.router)
	from.nodes.missing.mu.Lock()
	defer from.nodes.missing.mu.Unlock()
	c.nodes.missing.byID = maps.Clone(from.nodes.missing.byID)
}
