// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"tiergate/codec"
)

const (
	// verifyTimeout bounds the wait for a broker's word on who it is.
	verifyTimeout = 2 * time.Second
	// A route is looked at again after a quarter of its age, or of the age of a suspicion, within
	// these bounds. Mistakes are made just after a broker has restarted, when routes are young.
	minLookInterval = 500 * time.Millisecond
	maxLookInterval = 30 * time.Second
)

// routeWatch finds out whether one route still leads to its node.
//
// The node map only raises the suspicion, since any response may be late, or come from a broker
// with stale metadata. The broker at the route's address decides: it may be wrong about others,
// but it serves no client before it knows its own registration. If that broker cannot be asked, as
// without credentials, sessions end once the suspicion has lasted for routes.patience.
//
// Metadata cannot tell which broker is behind a host name. So a name is resolved again, and
// sessions end if it has not led to their IP address for the same patience.
type routeWatch struct {
	routes *routes
	route  route

	// suspected is since when the node map contradicts the route, and resolvedElsewhere since when
	// the host name does. They are zero while there is no contradiction.
	suspected, resolvedElsewhere time.Time
	// nextVerify and nextResolve are the earliest times to ask the broker and the resolver again.
	nextVerify, nextResolve time.Time
}

// run returns why the route no longer leads to its node, or "" if ctx has ended first.
func (w *routeWatch) run(ctx context.Context) (cause string) {
	began := time.Now()
	w.nextResolve = began.Add(minLookInterval)
	for {
		changed := w.routes.nextChange()
		if cause := w.checkMap(ctx); cause != "" {
			return cause
		}
		if cause := w.checkName(ctx, began); cause != "" {
			return cause
		}
		var due <-chan time.Time
		if next, ok := w.nextLook(); ok {
			due = time.After(time.Until(next))
		}
		select {
		case <-ctx.Done():
			return ""
		case <-changed:
		case <-due:
		}
	}
}

// nextLook returns when there is something to do even if the node map stays as it is.
func (w *routeWatch) nextLook() (time.Time, bool) {
	_, named := w.hostName()
	switch {
	case !w.suspected.IsZero() && (!named || w.nextVerify.Before(w.nextResolve)):
		return w.nextVerify, true
	case named:
		return w.nextResolve, true
	}
	return time.Time{}, false
}

// lookInterval returns the time until the next look at something that began at since.
func lookInterval(since time.Time) time.Duration {
	return min(max(time.Since(since)/4, minLookInterval), maxLookInterval)
}

// checkMap returns a cause if the sessions must end because of the node map.
func (w *routeWatch) checkMap(ctx context.Context) (cause string) {
	if suspicious, _ := w.contradiction(); !suspicious {
		w.suspected = time.Time{}
		return ""
	}
	if w.suspected.IsZero() {
		w.suspected = time.Now()
	}
	if time.Now().Before(w.nextVerify) {
		return ""
	}
	cause, err := w.routes.cluster.Load().verify(ctx, w.route)
	w.nextVerify = time.Now().Add(lookInterval(w.suspected))
	if err == nil || ctx.Err() != nil {
		return cause
	}
	_, cause = w.contradiction()
	return w.afterPatience(w.suspected, cause)
}

// contradiction reports whether the node map contradicts the route. cause is empty if that alone is
// no reason to end sessions, because the map does not say who is at the address now.
func (w *routeWatch) contradiction() (suspicious bool, cause string) {
	nodes := &w.routes.cluster.Load().nodes
	node, known := nodes.Get(w.route.nodeID)
	shared, displaced := w.routes.sharing(w.route)
	switch {
	case known && node.Address() != w.route.address:
		return true, "the cluster lists the node at " + node.Address()
	case displaced:
		return true, "the cluster lists another node at this address"
	case known:
		return shared, ""
	}
	if other, taken := nodes.ByAddress(w.route.address); taken {
		return true, fmt.Sprintf("the cluster lists node %d at this address", other.NodeID)
	}
	return true, ""
}

// afterPatience returns cause if a suspicion that began at since has lasted long enough, else "".
func (w *routeWatch) afterPatience(since time.Time, cause string) string {
	if cause == "" || time.Since(since) < w.routes.patience(w.route) {
		return ""
	}
	w.routes.endedUnverified(w.route, time.Now())
	return cause
}

// hostName returns the host of the route's address, and whether it is a name.
func (w *routeWatch) hostName() (string, bool) {
	host, _, _ := splitAddress(w.route.address) // it has been dialed
	_, err := netip.ParseAddr(host)
	return host, err != nil
}

// checkName returns a cause if the sessions must end because the host name resolves elsewhere. A
// failed lookup says nothing: connections outlive an outage of the name servers.
func (w *routeWatch) checkName(ctx context.Context, began time.Time) (cause string) {
	host, named := w.hostName()
	if !named || time.Now().Before(w.nextResolve) {
		return ""
	}
	ips, err := w.routes.cluster.Load().dialer.lookup(ctx, host)
	w.nextResolve = time.Now().Add(lookInterval(began))
	if err != nil || len(ips) == maxAddresses || slices.Contains(ips, w.route.ip) {
		w.resolvedElsewhere = time.Time{}
		return ""
	}
	if w.resolvedElsewhere.IsZero() {
		w.resolvedElsewhere = time.Now()
	}
	w.nextResolve = time.Now().Add(lookInterval(w.resolvedElsewhere))
	return w.afterPatience(w.resolvedElsewhere, fmt.Sprintf("the name resolves to %v, not to %v", ips[0], w.route.ip))
}

// verify asks the broker at the address of a route who it is, and corrects the node map. It returns
// a cause if that broker is not the route's node, and an error if it gives no broker list.
func (c *Cluster) verify(ctx context.Context, way route) (cause string, err error) {
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	defer context.AfterFunc(c.running, cancel)()
	list, err := c.brokerListOf(ctx, way.address)
	if err != nil {
		return "", err
	}
	if ours := c.id.Load(); ours != nil && list.clusterID != "" && list.clusterID != *ours {
		return "the broker at this address belongs to another cluster", nil
	}
	here := slices.DeleteFunc(slices.Clone(list.nodes), func(n codec.Node) bool { return n.Address() != way.address })
	isNode := func(n codec.Node) bool { return n.NodeID == way.nodeID }
	switch {
	case slices.ContainsFunc(here, isNode):
		// If it lists two nodes here, one has died and is not fenced yet. The next look will tell which.
		c.ObserveNodes(here...)
		return "", nil
	case len(here) > 0:
		c.syncNodes(list.nodes, 0)
		return fmt.Sprintf("the broker at this address is node %d", here[0].NodeID), nil
	case slices.ContainsFunc(list.nodes, isNode):
		return "the broker at this address lists the node elsewhere", nil
	}
	return "", nil // a fenced broker does not list itself
}
