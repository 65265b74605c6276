// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"slices"
	"sync"
	"sync/atomic"

	lru "github.com/hashicorp/golang-lru/v2"
)

// routes is what the sessions of one Kafka cluster share. Sessions outlive a Cluster that a reload replaces, so the
// new Cluster inherits it.
type routes struct {
	// cluster is the one whose node map counts: the oldest of clusters.
	cluster atomic.Pointer[Cluster]
	// changes counts the changes of the node map, from 1.
	changes atomic.Uint64
	// lastReached has the address at which each node was last dialed with success.
	lastReached *lru.Cache[int32, string]

	mu sync.Mutex
	// clusters are those that share the routes and are not closed. During a reload there are two, and
	// the one that is closed afterwards depends on whether the reload succeeds.
	clusters []*Cluster
}

func newRoutes(c *Cluster) *routes {
	r := &routes{}
	r.changes.Store(1)
	r.lastReached, _ = lru.New[int32, string](maxRoutes) // It fails only for a size below 1.
	r.share(c)
	return r
}

// share adds a Cluster whose sessions use the routes.
func (r *routes) share(c *Cluster) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clusters = append(r.clusters, c)
	r.cluster.Store(r.clusters[0])
}

// unshare removes a Cluster that is closed.
func (r *routes) unshare(c *Cluster) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clusters = slices.DeleteFunc(r.clusters, func(other *Cluster) bool { return other == c })
	if len(r.clusters) > 0 {
		r.cluster.Store(r.clusters[0])
	}
	r.changes.Add(1)
}
