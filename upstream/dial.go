// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"tiergate/codec"
)

const (
	// maxStandIns is the number of other known brokers that are tried after the bootstrap servers.
	maxStandIns = 3
	// maxListed is the largest number of node ids that an error lists.
	maxListed = 20
	// guessAfter is how long clients of unknown nodes are refused while tiergate lacks a login. Most
	// clients turn to the bootstrap port meanwhile, and their responses fill the node map.
	guessAfter = 500 * time.Millisecond
)

// router chooses the broker for a session, and finds out later whether that is still the right one. It is safe for concurrent use.
type router struct {
	*connector
	nodes      *nodeMap
	identity   *identity
	metrics    *metrics
	evidence   evidence
	nextServer atomic.Uint32 // where the next dialBootstrap begins
}

// DialBootstrap opens a connection to any of the bootstrap servers. Each call starts with the next server in the
// list. If that server fails or is slow, the call goes on to the other servers, and then to current brokers of the
// cluster. It tries every IP address of each name. A server that had to be passed over is tried last for 30 s. A
// server whose broker is known to be silent, or is missing from the broker list, is tried last too. The error names
// every address that was tried, and why it failed.
//
// All Dial methods may be called concurrently, but not on a loop: they block until ctx ends. An address that does
// not respond gets all the time until ctx's deadline. The connection is a Conn on which nothing was sent, and is the
// caller's. The error has a DialError in its tree if an address was tried.
func (c *Cluster) DialBootstrap(ctx context.Context) (net.Conn, error) {
	return c.router.dialBootstrap(ctx)
}

func (r *router) dialBootstrap(ctx context.Context) (net.Conn, error) {
	conn, err := persist(ctx, func() (net.Conn, error) { return r.dialAny(ctx) })
	if err != nil {
		if len(r.identity.foreignServers()) > 0 {
			r.identity.suspect() // A server that was left out may lead to ours again, or ours may have been replaced.
		}
		return nil, err
	}
	return r.forBootstrap(conn), nil
}

func (r *router) dialAny(ctx context.Context) (net.Conn, error) {
	servers := r.firstBrokers()
	if len(servers) == 0 {
		return nil, errNotReplaced
	}
	conn, winner, errs := race(ctx, servers, r.health.accepting, func(ctx context.Context, i int) (net.Conn, error) {
		return r.dialer.dial(ctx, servers[i].address, targetBootstrap)
	})
	if conn == nil {
		return nil, fmt.Errorf("no bootstrap server can be reached: %w", listed(errs))
	}
	r.health.tryLast(servers[:winner]...)
	return conn, nil
}

// firstBrokers returns the bootstrap servers, followed by a few current brokers of the cluster, because over the
// years all configured servers may be replaced. Servers that are known to be silent or missing, or that may lead to
// another cluster, come last.
func (r *router) firstBrokers() []route {
	turn := int(r.nextServer.Add(1) - 1)
	servers := rotate(r.opts.BootstrapServers, turn)
	configured := len(servers)
	known := r.nodes.Snapshot() // of thousands maybe: it is not copied for each client
	for i := 0; i < len(known) && len(servers) < configured+maxStandIns; i++ {
		n := known[(turn+i)%len(known)]
		if r.nodes.Missed(n.NodeID) == 0 && !slices.Contains(servers, n.Address()) && r.silent.refusal(n.Address()) == nil {
			servers = append(servers, n.Address())
		}
	}
	var responding, doubtful []route
	missing := r.nodes.missingAddresses()
	for _, address := range servers {
		if _, isForeign := r.identity.identified.Load(address); isForeign {
			continue // A client that writes without requesting Metadata would not notice the other cluster.
		}
		if missing[address] || r.silent.refusal(address) != nil || r.identity.mayBeForeign(address) {
			doubtful = append(doubtful, route{address: address})
		} else {
			responding = append(responding, route{address: address})
		}
	}
	return slices.Concat(r.health.order(responding), doubtful)
}

// DialNode opens a connection to the broker with the given node id, at its current address in the node map. If the
// node is not in the map, DialNode first requests the broker list, at most once a second for all callers together.
// If the node is unreachable, DialNode requests the list too, at most ten times a second, and dials the new address
// if the node has moved. If the node moves during a dial, DialNode stops waiting for the old address.
func (c *Cluster) DialNode(ctx context.Context, nodeID int32) (net.Conn, error) {
	return c.router.dialNode(ctx, nodeID)
}

func (r *router) dialNode(ctx context.Context, nodeID int32) (net.Conn, error) {
	node, known := r.nodes.Get(nodeID)
	if !known {
		err := r.nodes.listForUnknown(ctx)
		if node, known = r.nodes.Get(nodeID); !known {
			return r.dialUnknown(ctx, nodeID, err)
		}
	}
	conn, err := persist(ctx, func() (conn net.Conn, err error) {
		if now, known := r.nodes.Get(nodeID); known {
			node = now
		}
		conn, node, err = r.dialKnown(ctx, node)
		return conn, err
	})
	switch {
	case err == nil:
		return conn, nil
	case calledOff(ctx):
		return nil, fmt.Errorf("node %d: %w", nodeID, err)
	}
	return nil, r.unreachable(nodeID, fmt.Errorf("node %d: %w%s", nodeID, err, r.hint(node, err)))
}

// dialKnown is one round of DialNode for a node of the map. It also returns the node's latest address.
func (r *router) dialKnown(ctx context.Context, node codec.Node) (net.Conn, codec.Node, error) {
	conn, err := r.dialUntilMoved(ctx, node)
	if err != nil {
		if now, moved := r.nodes.movedTo(ctx, node); moved {
			node = now
			conn, err = r.dialUntilMoved(ctx, node)
		}
	}
	if err == nil {
		r.nodes.routes.lastReached.Add(node.NodeID, node.Address())
		return r.forNode(conn, node.NodeID), node, nil
	}

	// One stale response may have put an old address into the map, and no broker list corrects that.
	if last, ok := r.nodes.routes.lastReached.Peek(node.NodeID); ok && last != node.Address() && r.nodes.refusedBy.Load() != nil {
		if conn, err := r.dialer.dial(ctx, last, targetNode); err == nil {
			return r.asGuess(conn, node.NodeID), node, nil
		}
	}
	return nil, node, err
}

// hint returns what else is known about a failed dial, for the end of its error.
func (r *router) hint(node codec.Node, err error) string {
	if n := r.nodes.Missed(node.NodeID); n > 0 {
		return "; it is down or was removed: the cluster's last " + without(n)
	}
	mapped := r.opts.ConnectTo(node.Address()) != node.Address()
	if errors.As(err, new(*net.DNSError)) && !isShortage(err) && !mapped {
		return "; if this machine reaches the broker at another address, " +
			"name that in upstream.connect_to, or with --connect-to " + node.Address() + "=HOST:PORT"
	}
	return ""
}

// unreachable counts a failed dial of a node, and returns err. If no current broker list has the node, it may have been
// removed, so the dial counts only once the client sends a request.
func (r *router) unreachable(nodeID int32, err error) error {
	r.nodes.wantRefresh() // The broker may be about to move.
	count := func() { r.metrics.nodeFailed(nodeID) }
	if r.nodes.Missed(nodeID) > 0 || r.nodes.refusedBy.Load() != nil {
		return sparePortError{err, count}
	}
	count()
	return err
}

func (r *router) forNode(conn net.Conn, nodeID int32) *nodeConn {
	return &nodeConn{sessionConn: r.forSession(conn), nodeID: nodeID, opened: time.Now()}
}

// asGuess is forNode for a connection that gets no request until its broker has confirmed that it is the node.
func (r *router) asGuess(conn net.Conn, nodeID int32) *nodeConn {
	n := r.forNode(conn, nodeID)
	n.guessed = true
	return n
}

// dialUnknown is DialNode for a node that the map lacks. refreshed is the error of the broker list.
//
// Some clients never return to the bootstrap port. So if tiergate cannot log in, it dials any broker, and the session
// reads the broker list once its client has logged in: see nodeConn.Verify. A wrong guess costs the client its
// connection, so no other failure is a reason to guess.
func (r *router) dialUnknown(ctx context.Context, nodeID int32, refreshed error) (net.Conn, error) {
	lacksLogin := IsLoginError(refreshed)
	if lacksLogin && r.nodes.mayGuess() {
		conn, err := r.dialAny(ctx)
		if err == nil {
			return r.asGuess(conn, nodeID), nil
		}
		refreshed = err
		lacksLogin = false
	}

	requested := func() {}
	if refreshed != nil && !lacksLogin && !calledOff(ctx) {
		requested = func() { r.metrics.nodeFailed(nodeID) }
	}
	return nil, sparePortError{r.nodes.unknownNode(nodeID, refreshed), requested}
}

// dialUntilMoved dials a node, and gives up as soon as the node map has another address for it. The
// old host may be gone, and then nothing would refuse the connection.
func (r *router) dialUntilMoved(ctx context.Context, node codec.Node) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Most dials end before the timer starts its goroutine.
	watch := time.AfterFunc(recheckEvery, func() {
		defer cancel()
		r.nodes.awaitMove(ctx, node)
	})
	defer watch.Stop()
	return r.dialer.dial(ctx, node.Address(), targetNode)
}

// calledOff reports whether the caller of a dial gave up, as when the client has closed its
// connection. Such a dial says nothing about the broker; one that took too long does.
func calledOff(ctx context.Context) bool { return errors.Is(ctx.Err(), context.Canceled) }

// without says that a node is missing from the last n broker lists.
func without(n int) string {
	if n == 1 {
		return "broker list does not name it"
	}
	return fmt.Sprintf("%d broker lists do not name it", n)
}

// DialAddress opens a connection to one address, host:port.
func (c *Cluster) DialAddress(ctx context.Context, address string) (net.Conn, error) {
	return c.router.dialAddress(ctx, address)
}

func (r *router) dialAddress(ctx context.Context, address string) (net.Conn, error) {
	conn, err := persist(ctx, func() (net.Conn, error) { return r.dialer.dial(ctx, address, targetAddress) })
	if err != nil {
		return nil, err
	}
	return r.forSession(conn), nil
}

// rotate returns a copy of list that starts at its element n modulo its length.
func rotate(list []string, n int) []string {
	n %= len(list)
	return slices.Concat(list[n:], list[:n])
}
