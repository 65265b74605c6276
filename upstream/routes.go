// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tiergate/codec"
)

// route is the way by which sessions have reached a node: its address in the node map at the time
// of the dial, and the IP address that the host name led to.
type route struct {
	nodeID  int32
	address string
	ip      netip.Addr
}

// routeUsers are the sessions of one route.
type routeUsers struct {
	count int
	// ctx ends when the route no longer leads to its node, or when its last session has ended.
	ctx    context.Context
	cancel context.CancelFunc
}

// routes keeps the promise that a session for a node is with that node, or ends.
//
// A client sees one fixed address for each node, so it cannot notice that a broker has moved. If a
// dial by an outdated node map reaches another broker, the client would use that connection for
// ever. So each route that has sessions is watched by a goroutine: see routeWatch.
//
// Sessions outlive a Cluster that a reload replaces, so the new Cluster inherits the routes.
type routes struct {
	// cluster is the one whose node map counts: the oldest of clusters.
	cluster atomic.Pointer[Cluster]
	// anyShared is true while shared is not empty. It keeps the loops away from the lock.
	anyShared atomic.Bool
	// lastNamed is the list that shared already reflects, or nil. Most responses repeat it, and need no lock either.
	lastNamed atomic.Pointer[[]codec.Node]

	mu sync.Mutex
	// clusters are those that share the routes and are not closed. During a reload there are two, and
	// the one that is closed afterwards depends on whether the reload succeeds.
	clusters []*Cluster
	users    map[route]*routeUsers
	// changed is closed and replaced when the node map has changed.
	changed chan struct{}
	// shared has the addresses that several nodes have in the map, each with the nodes that the latest
	// response named there. It tells which of them has taken the address over.
	shared map[string][]int32
	// unverified has the routes whose sessions were ended without the word of the broker itself.
	unverified map[route]unverifiedEnd
}

// unverifiedEnd is when the sessions of a route were last ended on suspicion alone.
type unverifiedEnd struct {
	at time.Time
	// patience is how long the next suspicion must last.
	patience time.Duration
}

const (
	// firstPatience is how long a suspicion that cannot be verified must last before sessions end.
	firstPatience = time.Second
	// maxPatience bounds the patience, which grows fourfold with each such end. A broker with stale
	// metadata, or a name whose addresses rotate, thus cannot end healthy sessions again and again.
	maxPatience = 10 * time.Minute
	// forgetUnverified is how long such an end is remembered.
	forgetUnverified = time.Hour
)

func newRoutes(c *Cluster) *routes {
	r := &routes{users: map[route]*routeUsers{}, changed: make(chan struct{}), unverified: map[route]unverifiedEnd{}}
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
	r.clusters = slices.DeleteFunc(r.clusters, func(other *Cluster) bool { return other == c })
	if len(r.clusters) > 0 {
		r.cluster.Store(r.clusters[0])
	}
	r.mu.Unlock()
	r.mapChanged()
}

// join enters a session. The context ends if the route turns out not to lead to its node. The
// session calls leave once, when it ends.
func (r *routes) join(way route) (ctx context.Context, leave func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	users := r.users[way]
	if users == nil {
		users = &routeUsers{}
		users.ctx, users.cancel = context.WithCancel(context.Background())
		r.users[way] = users
		go r.watch(way, users)
	}
	users.count++
	return users.ctx, func() { r.leave(way, users) }
}

func (r *routes) leave(way route, users *routeUsers) {
	r.mu.Lock()
	defer r.mu.Unlock()
	users.count--
	if users.count == 0 {
		r.remove(way, users)
	}
}

// remove ends the sessions of a route. Later ones start afresh. r.mu is locked.
func (r *routes) remove(way route, users *routeUsers) {
	users.cancel()
	if r.users[way] == users {
		delete(r.users, way)
	}
}

// watch ends the sessions of a route once it no longer leads to its node.
func (r *routes) watch(way route, users *routeUsers) {
	watch := routeWatch{routes: r, route: way}
	cause := watch.run(users.ctx)
	if cause == "" {
		return
	}
	r.mu.Lock()
	sessions := users.count
	r.remove(way, users)
	r.mu.Unlock()
	r.cluster.Load().opts.Logger.Info("a node is no longer at the address of its sessions; they are closed, and their clients connect again",
		"node", way.nodeID, "address", way.address, "cause", cause, "sessions", sessions)
}

// nextChange returns a channel that is closed at the next change of the node map.
func (r *routes) nextChange() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changed
}

// mapChanged wakes the goroutines that wait for a change of the node map.
func (r *routes) mapChanged() {
	r.mu.Lock()
	defer r.mu.Unlock()
	seen := map[string]bool{}
	shared := map[string][]int32{}
	for _, n := range r.cluster.Load().nodes.Snapshot() {
		address := n.Address()
		if seen[address] {
			shared[address] = r.shared[address]
		}
		seen[address] = true
	}
	r.shared = shared
	r.lastNamed.Store(nil)
	r.anyShared.Store(len(shared) > 0)
	r.wake()
}

// wake needs r.mu.
func (r *routes) wake() {
	close(r.changed)
	r.changed = make(chan struct{})
}

// named notes which nodes a response has at addresses that several nodes share.
func (r *routes) named(nodes []codec.Node) {
	if !r.anyShared.Load() {
		return
	}
	last := r.lastNamed.Load()
	if last != nil && slices.Equal(*last, nodes) {
		return
	}
	byAddress := map[string][]int32{}
	for _, n := range nodes {
		byAddress[n.Address()] = append(byAddress[n.Address()], n.NodeID)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastNamed.Store(new(slices.Clone(nodes)))
	for address, ids := range byAddress {
		slices.Sort(ids)
		if before, shared := r.shared[address]; shared && !slices.Equal(before, ids) {
			r.shared[address] = ids
			r.wake()
		}
	}
}

// sharing reports whether another node has the address of a route too, and whether the latest
// response named only other nodes there.
func (r *routes) sharing(way route) (shared, displaced bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	latest, shared := r.shared[way.address]
	return shared, len(latest) > 0 && !slices.Contains(latest, way.nodeID)
}

// patience returns how long a suspicion of a route must last if it cannot be verified.
func (r *routes) patience(way route) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(r.unverified[withoutIP(way)].patience, firstPatience)
}

// endedUnverified makes the next suspicion of a route wait longer.
func (r *routes) endedUnverified(way route, now time.Time) {
	patience := min(4*r.patience(way), maxPatience)
	r.mu.Lock()
	defer r.mu.Unlock()
	for other, end := range r.unverified {
		if now.Sub(end.at) > forgetUnverified {
			delete(r.unverified, other)
		}
	}
	r.unverified[withoutIP(way)] = unverifiedEnd{at: now, patience: patience}
}

// unreachable notes that a node could not be dialed at an address. The broker there has stopped, so
// the next suspicion is about a new process, and starts with the shortest patience.
func (r *routes) unreachable(address string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for way := range r.unverified {
		if way.address == address {
			delete(r.unverified, way)
		}
	}
}

// withoutIP returns the key that all IP addresses of a name share.
func withoutIP(way route) route { return route{nodeID: way.nodeID, address: way.address} }
