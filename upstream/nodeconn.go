// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"slices"
	"time"

	"tiergate/codec"
	"tiergate/upstream/dialed"
)

// If a broker's list decides nothing, the session asks again after a quarter of its age, within these bounds. Wrong
// connections are made just after a broker has restarted, so they are young when the mistake comes to light.
const (
	minVerifyInterval = 500 * time.Millisecond
	maxVerifyInterval = 30 * time.Second
)

var _ dialed.Node = (*nodeConn)(nil)

// nodeConn is a session's connection for one node.
//
// A client sees one fixed address for each node, so it cannot notice that a broker has moved. If a dial by an
// outdated address reaches another broker, the client would use that connection for ever. The node map may be
// stale, so it only raises a doubt. The broker at the other end of the connection decides.
//
// A stale DNS name goes unnoticed, as it does for a direct client.
type nodeConn struct {
	*sessionConn
	nodeID int32
	opened time.Time
	// guessed is set if the node map had no working address, so that another one was dialed.
	guessed bool
	// confirmed is final, because the peer of a connection never changes.
	confirmed bool
	// agreed is the value of routes.changes at which the node map last agreed with the connection, or 0.
	agreed     uint64
	nextVerify time.Time
}

// Doubted implements dialed.Node.
func (n *nodeConn) Doubted(now time.Time) bool {
	changes := n.routes.changes.Load()
	if n.confirmed || changes == n.agreed || now.Before(n.nextVerify) {
		return false
	}
	if n.guessed || n.contradictedBy(n.routes.current.Load()) {
		return true
	}
	n.agreed = changes
	return false
}

// contradictedBy reports whether the node map lacks the node at the dialed address, or has another node there too.
func (n *nodeConn) contradictedBy(r *router) bool {
	node, known := r.nodes.Get(n.nodeID)
	if !known || node.Address() != n.address {
		return true
	}
	return slices.ContainsFunc(r.nodes.Snapshot(), func(other codec.Node) bool {
		return other.NodeID != node.NodeID && other.Port == node.Port && other.Host == node.Host
	})
}

// Verify implements dialed.Node, and corrects the node map. A broker responds in order, so by then it has responded
// to all earlier requests of the client.
func (n *nodeConn) Verify(ctx context.Context, send dialed.RoundTrip, metadataVersion int16) (cause string) {
	r := n.routes.current.Load()
	found := undecided
	list, err := r.listBrokers(ctx, sessionBroker{send: send, formatter: r.formatter(), version: metadataVersion})
	switch {
	case err != nil:
	case r.identity.isForeign(list):
		found = isOtherNode
	default:
		r.nodes.syncNodes(list.nodes, 0)
		found = list.verdict(n.nodeID, n.address)
	}
	if found == undecided && n.guessed && n.isOnlyNodeAtIP(ctx, r, list) {
		found = isNode
	}

	switch {
	case n.guessed && found != isNode:
		return "the node's address was not known, and the broker that was tried did not confirm that it is the node"
	case found == isOtherNode:
		return "the broker at this address says that it is another node, or belongs to another cluster"
	}
	n.confirmed = found == isNode
	n.nextVerify = time.Now().Add(min(max(time.Since(n.opened)/4, minVerifyInterval), maxVerifyInterval))
	return ""
}

// isOnlyNodeAtIP reports whether the node's address leads to the connection's IP address and port, and no other node's
// does. That confirms a bootstrap server whose name differs from the one that it advertises.
func (n *nodeConn) isOnlyNodeAtIP(ctx context.Context, r *router, list listedBrokers) bool {
	leadsHere := func(node codec.Node) bool { return slices.Contains(get(ctx, r.evidence.names, node.Address()), n.at) }
	i := slices.IndexFunc(list.nodes, func(node codec.Node) bool { return node.NodeID == n.nodeID })
	return i >= 0 && leadsHere(list.nodes[i]) && !slices.ContainsFunc(list.nodes, func(other codec.Node) bool {
		return other.NodeID != n.nodeID && other.Port == list.nodes[i].Port && leadsHere(other)
	})
}

// Moved implements dialed.Node. It helps if the broker's machine is gone, so that nothing ends the connection.
func (n *nodeConn) Moved() func(context.Context) (cause string) {
	r := n.routes.current.Load()
	node, known := r.nodes.Get(n.nodeID)
	if !known || node.Address() == n.address || r.health.serving(n.route) {
		return nil
	}

	return func(ctx context.Context) string {
		renamed := slices.Contains(get(ctx, r.evidence.names, node.Address()), n.at)
		if renamed || !get(ctx, r.evidence.running, node) {
			return ""
		}

		ctx, cancel := context.WithTimeout(ctx, silentAfter)
		defer cancel()
		if get(ctx, r.evidence.probes, n.route) {
			return ""
		}
		return "nothing responds at this address, and the node responds at " + node.Address()
	}
}

// Node implements dialed.Node.
func (n *nodeConn) Node() (nodeID int32, address string) { return n.nodeID, n.address }

// Refused implements Conn.
func (n *nodeConn) Refused() func() {
	return func() { n.routes.current.Load().metrics.nodeFailed(n.nodeID) }
}

// ClosedAtOnce implements dialed.Watched. A node that serves other connections is not unreachable.
func (n *nodeConn) ClosedAtOnce(err error) error {
	r := n.routes.current.Load()
	err = n.sessionConn.ClosedAtOnce(err)
	if r.health.serving(n.route) {
		return err
	}
	return r.unreachable(n.nodeID, err)
}
