// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiergate/codec"
)

const (
	// maxStandIns is the number of other known brokers that are tried after the bootstrap servers.
	maxStandIns = 3
	// maxListed is the largest number of node ids that an error lists.
	maxListed = 20
	// guessAfter is how long clients of unknown nodes are refused while tiergate cannot read the broker list. Most
	// clients turn to the bootstrap port meanwhile, and their responses fill the node map.
	guessAfter = 500 * time.Millisecond
)

// DialBootstrap opens a connection to any of the bootstrap servers. Each call starts with the next server in the
// list. If that server fails or is slow, the call goes on to the other servers, and then to current brokers of the
// cluster. It tries every IP address of each name. A server that had to be passed over is tried last for 30 s. A
// server whose broker is known to be silent, or is missing from the broker list, is tried last too. The error names
// every address that was tried, and why it failed.
//
// All Dial methods may be called concurrently, but not on a loop: they block until ctx ends. The
// connection is a Conn on which nothing was sent, and is the caller's. The error has a DialError
// in its tree if an address was tried.
func (c *Cluster) DialBootstrap(ctx context.Context) (net.Conn, error) {
	servers := c.firstBrokers()
	conn, winner, errs := race(ctx, len(servers), func(ctx context.Context, i int) (net.Conn, error) {
		return c.dialer.dial(ctx, servers[i], targetBootstrap)
	})
	if conn == nil {
		return nil, fmt.Errorf("no bootstrap server can be reached: %w", listed(errs))
	}
	c.dialer.prefer.reached(servers, winner)
	return bootstrapConn{c.forSession(conn)}, nil
}

// firstBrokers returns the bootstrap servers, followed by a few current brokers of the cluster, because over the
// years all configured servers may be replaced. Servers that are known to be silent or missing come last.
func (c *Cluster) firstBrokers() []string {
	turn := int(c.nextServer.Add(1) - 1)
	servers := rotate(c.opts.BootstrapServers, turn)
	configured := len(servers)
	known := c.nodes.Snapshot() // of thousands maybe: it is not copied for each client
	for i := 0; i < len(known) && len(servers) < configured+maxStandIns; i++ {
		n := known[(turn+i)%len(known)]
		if c.nodes.Missed(n.NodeID) == 0 && !slices.Contains(servers, n.Address()) && c.silent.refusal(n.Address()) == nil {
			servers = append(servers, n.Address())
		}
	}
	var responding, doubtful []string
	missing := c.missingAddresses()
	for _, address := range servers {
		if missing[address] || c.silent.refusal(address) != nil {
			doubtful = append(doubtful, address)
		} else {
			responding = append(responding, address)
		}
	}
	return slices.Concat(c.dialer.prefer.order(responding), doubtful)
}

// missingAddresses returns the addresses of the brokers that the last broker list did not name. Such
// a broker is down or fenced, yet its port may still accept connections.
func (c *Cluster) missingAddresses() map[string]bool {
	addresses := map[string]bool{}
	for _, n := range c.nodes.Snapshot() {
		if c.nodes.Missed(n.NodeID) > 0 {
			addresses[n.Address()] = true
		}
	}
	for _, m := range c.Missing() {
		addresses[m.Address()] = true
	}
	return addresses
}

// DialNode opens a connection to the broker with the given node id, at its current address in the node map. If the
// node is not in the map, DialNode first requests the broker list, at most once a second for all callers together.
// If the node is unreachable, DialNode requests the list too, at most ten times a second, and dials the new address
// if the node has moved. If the node moves during a dial, DialNode stops waiting for the old address.
func (c *Cluster) DialNode(ctx context.Context, nodeID int32) (net.Conn, error) {
	node, known := c.nodes.Get(nodeID)
	if lost := c.lostSince.Load(); !known && lost != nil && c.now().Sub(*lost) >= guessAfter {
		return c.guessNode(ctx, nodeID)
	}
	if !known {
		began := c.now()
		err := c.BrokerList(ctx)
		if node, known = c.nodes.Get(nodeID); !known {
			if err != nil {
				c.lostSince.CompareAndSwap(nil, &began)
			}
			// No failure is counted, because the node may not exist: load balancers check spare ports too.
			return nil, unknownNodeError{c.unknownNode(nodeID, err)}
		}
	}
	conn, err := c.dialUntilMoved(ctx, node)
	if err != nil {
		if now, moved := c.movedTo(ctx, node); moved {
			node = now
			conn, err = c.dialUntilMoved(ctx, node)
		}
	}
	if last, ok := c.routes.lastReached.Peek(nodeID); err != nil && ok && last != node.Address() {
		// One stale response may have put an old address into the map.
		if conn, err := c.dialer.dial(ctx, last, targetNode); err == nil {
			return c.asGuess(c.forSession(conn), nodeID), nil
		}
	}
	if err != nil && calledOff(ctx) {
		return nil, fmt.Errorf("node %d: %w", nodeID, err)
	}
	if err != nil {
		c.metrics.nodeFailed(nodeID)
		c.wantRefresh() // the broker may be about to move: the next dial shall know
		if n := c.nodes.Missed(nodeID); n > 0 {
			return nil, fmt.Errorf("node %d: %w; it is down or was removed: the cluster's last %s", nodeID, err, without(n))
		}
		if errors.As(err, new(*net.DNSError)) && !isShortage(err) {
			return nil, fmt.Errorf("node %d: %w; if this machine reaches the broker at another address, "+
				"name that in upstream.connect_to, or with --connect-to %s=HOST:PORT", nodeID, err, node.Address())
		}
		return nil, fmt.Errorf("node %d: %w", nodeID, err)
	}
	c.routes.lastReached.Add(nodeID, node.Address())
	return c.forNode(c.forSession(conn), nodeID), nil
}

func (c *Cluster) forNode(conn *sessionConn, nodeID int32) *nodeConn {
	conn.refused = func() { c.metrics.nodeFailed(nodeID) }
	now := time.Now()
	n := &nodeConn{sessionConn: conn, nodeID: nodeID, opened: now, nextLook: now.Add(minLookInterval)}
	n.news.Store(true) // The node map may have changed during the dial.
	return n
}

// guessNode dials any broker in place of a node whose address is unknown. Some clients never return to the bootstrap
// port, and tiergate may have no login of its own. So the session reads the broker list once its client has logged
// in, and before it forwards a request: see nodeConn.Verify.
func (c *Cluster) guessNode(ctx context.Context, nodeID int32) (net.Conn, error) {
	conn, err := c.DialBootstrap(ctx)
	if err != nil {
		if !calledOff(ctx) {
			c.metrics.nodeFailed(nodeID)
		}
		return nil, unknownNodeError{c.unknownNode(nodeID, err)}
	}
	return c.asGuess(conn.(bootstrapConn).sessionConn, nodeID), nil
}

// asGuess is forNode for a connection that gets no request until its broker has confirmed that it is the node.
func (c *Cluster) asGuess(conn *sessionConn, nodeID int32) *nodeConn {
	n := c.forNode(conn, nodeID)
	n.guessed = true
	return n
}

// dialUntilMoved dials a node, and gives up as soon as the node map has another address for it. The
// old host may be gone, and then nothing would refuse the connection.
func (c *Cluster) dialUntilMoved(ctx context.Context, node codec.Node) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Most dials end before the timer starts its goroutine.
	watch := time.AfterFunc(recheckEvery, func() {
		defer cancel()
		c.awaitMove(ctx, node)
	})
	defer watch.Stop()
	return c.dialer.dial(ctx, node.Address(), targetNode)
}

// awaitMove returns when the node map has another address for a node, or when ctx ends.
func (c *Cluster) awaitMove(ctx context.Context, node codec.Node) {
	for {
		if now, known := c.nodes.Get(node.NodeID); known && now.Address() != node.Address() {
			return
		}
		select {
		case <-time.After(recheckEvery):
		case <-ctx.Done():
			return
		}
	}
}

// calledOff reports whether the caller of a dial gave up, as when the client has closed its
// connection. Such a dial says nothing about the broker; one that took too long does.
func calledOff(ctx context.Context) bool { return errors.Is(ctx.Err(), context.Canceled) }

// movedTo returns the new address of a node that could not be dialed, if the node has moved. If the last request
// for the broker list failed, movedTo does not wait for another.
func (c *Cluster) movedTo(ctx context.Context, was codec.Node) (now codec.Node, moved bool) {
	now, known := c.nodes.Get(was.NodeID)
	if known && now.Address() == was.Address() && c.refusedBy.Load() == nil {
		ctx, cancel := context.WithTimeout(ctx, recheckPatience)
		defer cancel()
		_ = c.brokerList(ctx, listRecheck) // what it found is in the map
		now, known = c.nodes.Get(was.NodeID)
	}
	return now, known && now.Address() != was.Address()
}

// without says that a node is missing from the last n broker lists.
func without(n int) string {
	if n == 1 {
		return "broker list does not name it"
	}
	return fmt.Sprintf("%d broker lists do not name it", n)
}

func (c *Cluster) unknownNode(nodeID int32, refreshed error) error {
	seen := "no broker was seen yet"
	if nodes := c.nodes.Snapshot(); len(nodes) > 0 {
		var ids []string
		for _, n := range nodes[:min(len(nodes), maxListed)] {
			ids = append(ids, strconv.Itoa(int(n.NodeID)))
		}
		seen = "brokers seen are " + strings.Join(ids, ", ")
		if more := len(nodes) - maxListed; more > 0 {
			seen += fmt.Sprintf(" and %d more", more)
		}
	}
	if refreshed != nil {
		return fmt.Errorf("node %d is not known: %s: %w", nodeID, seen, refreshed)
	}
	return fmt.Errorf("node %d is not known: %s", nodeID, seen)
}

// DialAddress opens a connection to one address, host:port.
func (c *Cluster) DialAddress(ctx context.Context, address string) (net.Conn, error) {
	conn, err := c.dialer.dial(ctx, address, targetAddress)
	if err != nil {
		return nil, err
	}
	return c.forSession(conn), nil
}

// rotate returns a copy of list that starts at its element n modulo its length.
func rotate(list []string, n int) []string {
	n %= len(list)
	return slices.Concat(list[n:], list[:n])
}
