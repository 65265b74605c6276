// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"tiergate/codec"
)

// A session looks for contradictions after a quarter of its age, within these bounds. Wrong connections are made
// just after a broker has restarted, so they are young when the mistake comes to light.
const (
	minLookInterval = 500 * time.Millisecond
	maxLookInterval = 30 * time.Second
)

// nodeRoute is a route that was taken for one node.
type nodeRoute struct {
	route
	nodeID int32
}

// nodeConn is a session's connection for one node. Package proxy finds its methods at run time, and calls one at a
// time.
//
// A client sees one fixed address for each node, so it cannot notice that a broker has moved. If a dial by an
// outdated address reaches another broker, the client would use that connection for ever. The node map and DNS may
// be stale or rotate, so they only raise a doubt. The broker at the other end of the connection decides.
type nodeConn struct {
	*sessionConn
	nodeID int32
	opened time.Time
	// guessed is set if the node map had no working address, so that another one was dialed.
	guessed bool
	// confirmed is final, because the peer of a connection never changes.
	confirmed bool
	// changes is routes.changes at the last look.
	changes uint64
	// nextLook is when to look although the node map is unchanged. nextVerify is the earliest time to ask the broker.
	nextLook, nextVerify time.Time

	// nameMoved is set once the address has resolved to other IP addresses, and news until Doubted has seen that.
	nameMoved, news atomic.Bool
	// atSameIP is the verdict that tiergate has got on a connection of its own.
	atSameIP atomic.Int32
}

func (n *nodeConn) lookInterval(now time.Time) time.Duration {
	return min(max(now.Sub(n.opened)/4, minLookInterval), maxLookInterval)
}

// Doubted reports whether the session should call Verify before it forwards a request. It never blocks.
func (n *nodeConn) Doubted(now time.Time) bool {
	changes := n.routes.changes.Load()
	due := !now.Before(n.nextLook)
	if n.confirmed || changes == n.changes && !due && !n.news.Load() || now.Before(n.nextVerify) {
		return false
	}
	n.changes = changes
	n.news.Store(false)

	c := n.routes.cluster.Load()
	own := verdict(n.atSameIP.Load())
	if due {
		n.nextLook = now.Add(n.lookInterval(now))
	}
	if due && own == undecided && n.address != n.at.String() {
		go n.checkName(c)
	}

	askClient := n.nameMoved.Load() && !n.routes.clientsDenied.Load()
	return n.guessed || askClient || own == isOtherNode || n.contradictedBy(c)
}

// contradictedBy reports whether the node map lacks the node at the dialed address, or has another node there too.
func (n *nodeConn) contradictedBy(c *Cluster) bool {
	node, known := c.nodes.Get(n.nodeID)
	if !known || node.Address() != n.address {
		return true
	}
	return slices.ContainsFunc(c.nodes.Snapshot(), func(other codec.Node) bool {
		return other.NodeID != node.NodeID && other.Port == node.Port && other.Host == node.Host
	})
}

// checkName resolves the address again. It blocks, so it has a goroutine of its own.
func (n *nodeConn) checkName(c *Cluster) {
	query := nameQuery{address: n.address, ttl: minLookInterval}
	if n.lookInterval(time.Now()) == maxLookInterval {
		query.ttl = maxLookInterval
	}
	found := get(c.running, c.evidence.names, query)
	if len(found) == 0 || slices.Contains(found, n.at) {
		return
	}

	if n.routes.clientsDenied.Load() {
		own := get(c.running, c.evidence.identities, nodeRoute{n.route, n.nodeID})
		if own.asked.After(n.opened) {
			n.atSameIP.Store(int32(own.verdict))
		}
	}
	n.nameMoved.Store(true)
	n.news.Store(true)
}

// Verify asks the session's broker who it is, and corrects the node map. It returns why the session must end, or "".
// A broker responds in order, so by then it has responded to all earlier requests of the client.
func (n *nodeConn) Verify(ctx context.Context, send roundTrip) (cause string) {
	c := n.routes.cluster.Load()
	found := undecided
	broker := &sessionBroker{send: send, formatter: c.formatter()}
	if broker.learnVersions(ctx) == nil {
		found = n.identify(ctx, c, broker)
	}

	switch {
	case n.guessed && found != isNode:
		return "the node's address was not known, and the broker that was tried did not confirm that it is the node"
	case found == isOtherNode:
		return "the broker at this address says that it is another node, or belongs to another cluster"
	}
	now := time.Now()
	n.nextVerify = now.Add(n.lookInterval(now))
	n.guessed = false
	return ""
}

func (n *nodeConn) identify(ctx context.Context, c *Cluster, broker *sessionBroker) verdict {
	list, err := c.listBrokers(ctx, broker)
	switch {
	case err != nil:
		return undecided
	case c.isForeign(list), verdict(n.atSameIP.Load()) == isOtherNode:
		return isOtherNode
	}
	c.syncNodes(list.nodes, 0)

	// A list cannot tell which broker is behind a name.
	listed := list.verdict(n.nodeID, n.address)
	if listed == isNode && !n.nameMoved.Load() || n.routes.clientsDenied.Load() {
		return listed
	}

	switch askNodeID(ctx, broker, n.nodeID) {
	case isNode:
		n.confirmed = true
		return isNode
	case isOtherNode:
		return isOtherNode
	case notPermitted:
		n.routes.clientsDenied.Store(true)
	case undecided:
	}
	return listed
}

// Elsewhere is for a session whose broker does not respond, as when its machine is gone. If the node map has another
// address for the node, it returns a function that asks the broker there, and whose result is that of Verify.
// Otherwise it returns nil. Only that function blocks.
func (n *nodeConn) Elsewhere() func(context.Context) (cause string) {
	c := n.routes.cluster.Load()
	node, known := c.nodes.Get(n.nodeID)
	if !known || node.Address() == n.address || n.activity.serving() {
		return nil
	}

	return func(ctx context.Context) string {
		now := get(ctx, c.evidence.names, nameQuery{address: node.Address(), ttl: minLookInterval})
		renamed := slices.Contains(now, n.at)
		if renamed || !get(ctx, c.evidence.running, node) {
			return ""
		}

		ctx, cancel := context.WithTimeout(ctx, silentAfter)
		defer cancel()
		if get(ctx, c.evidence.responding, n.route) {
			return ""
		}
		return "nothing responds at this address, and the node responds at " + node.Address()
	}
}

// Node returns the node that the session is for, and the address that was dialed.
func (n *nodeConn) Node() (nodeID int32, address string) { return n.nodeID, n.address }
