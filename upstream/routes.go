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
	// current is the one whose node map counts: the oldest of routers.
	current atomic.Pointer[router]
	// changes counts the changes of the node map, from 1.
	changes atomic.Uint64
	// lastReached has the address at which each node was last dialed with success.
	lastReached *lru.Cache[int32, string]

	mu sync.Mutex
	// routers are those that share the routes and are not closed. During a reload there are two, and
	// the one that is closed afterwards depends on whether the reload succeeds.
	routers []*router
}

func newRoutes(one *router) *routes {
	r := &routes{}
	r.changes.Store(1)
	r.lastReached, _ = lru.New[int32, string](maxRoutes) // It fails only for a size below 1.
	r.share(one)
	return r
}

// share adds a router whose sessions use the routes.
func (r *routes) share(one *router) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.routers = append(r.routers, one)
	r.current.Store(r.routers[0])
}

// unshare removes a router whose Cluster is closed.
func (r *routes) unshare(one *router) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.routers = slices.DeleteFunc(r.routers, func(other *router) bool { return other == one })
	if len(r.routers) > 0 {
		r.current.Store(r.routers[0])
	}
	r.changes.Add(1)
}
