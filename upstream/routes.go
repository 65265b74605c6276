// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	lru "github.com/hashicorp/golang-lru/v2"
)

// maxRoutes bounds each table that has an entry for a broker's address.
const maxRoutes = 1 << 14

// route is the way by which a connection has reached a broker.
type route struct {
	// address is host:port, as configured or as the broker advertises it.
	address string
	// at is where that address led at the time of the dial.
	at netip.AddrPort
}

// routes is what the sessions of one Kafka cluster share. Sessions outlive a Cluster that a reload replaces, so the
// new Cluster inherits it.
type routes struct {
	// cluster is the one whose node map counts: the oldest of clusters.
	cluster atomic.Pointer[Cluster]
	// changes counts the changes of the node map.
	changes atomic.Uint64
	// clientsDenied is set once a broker has refused to tell a client its node id. No further client is used for
	// that question, since brokers log each denial.
	clientsDenied atomic.Bool
	activities    *lru.Cache[netip.AddrPort, *activity]
	// lastReached has the address at which each node was last dialed with success.
	lastReached *lru.Cache[int32, string]

	mu sync.Mutex
	// clusters are those that share the routes and are not closed. During a reload there are two, and
	// the one that is closed afterwards depends on whether the reload succeeds.
	clusters []*Cluster
}

func newRoutes(c *Cluster) *routes {
	r := &routes{}
	r.activities, _ = lru.New[netip.AddrPort, *activity](maxRoutes) // It fails only for a size below 1.
	r.lastReached, _ = lru.New[int32, string](maxRoutes)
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

// activityAt returns what the sessions with one IP address and port have in common.
func (r *routes) activityAt(at netip.AddrPort) *activity {
	fresh := new(activity)
	if known, found, _ := r.activities.PeekOrAdd(at, fresh); found {
		return known
	}
	return fresh
}
