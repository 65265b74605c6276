// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"tiergate/codec"
)

// nodeAt returns a node with an address of the form host:port.
func nodeAt(t *testing.T, id int32, address string) codec.Node {
	t.Helper()
	host, port, err := splitAddress(address)
	if err != nil {
		t.Fatal(err)
	}
	return codec.Node{NodeID: id, Host: host, Port: int32(port)}
}

// sessionFor dials a node as a session does, and returns the context that ends with its route.
func sessionFor(t *testing.T, c *Cluster, id int32) context.Context {
	t.Helper()
	conn, err := c.DialNode(testContext(t), id)
	if err != nil {
		t.Fatal(err)
	}
	ctx, leave := conn.(*brokerConn).Route()
	t.Cleanup(func() {
		leave()
		conn.Close()
	})
	return ctx
}

func awaitEnd(t *testing.T, session context.Context) {
	t.Helper()
	eventually(t, "the session ends", func() bool { return session.Err() != nil })
}

func wantCause(t *testing.T, log *logged, cause string) {
	t.Helper()
	eventually(t, "a log line with "+cause, func() bool { return len(log.lines(cause)) == 1 })
}

// A dial by an outdated map reaches another broker. Each way in which the map is corrected ends the session.
func TestSessionWithAnotherBrokerEnds(t *testing.T) {
	for name, tc := range map[string]struct {
		node    int32
		correct func(t *testing.T, c *Cluster, addresses []string)
	}{
		"two nodes have swapped addresses": {0, func(t *testing.T, c *Cluster, addresses []string) {
			c.ObserveNodes(nodeAt(t, 0, addresses[0]), nodeAt(t, 1, addresses[1]))
		}},
		"another node has the address of a removed one": {7, func(t *testing.T, c *Cluster, addresses []string) {
			c.ObserveNodes(nodeAt(t, 1, addresses[1]))
		}},
		"the broker list has forgotten the node": {7, func(t *testing.T, c *Cluster, _ []string) {
			if err := c.BrokerList(testContext(t)); err != nil {
				t.Fatal(err)
			}
		}},
		"after a reload": {0, func(t *testing.T, c *Cluster, addresses []string) {
			next := newTestCluster(t, c.opts, time.Now)
			next.Inherit(c)
			c.Close()
			next.ObserveNodes(nodeAt(t, 0, addresses[0]))
		}},
		"after a reload that failed": {0, func(t *testing.T, c *Cluster, addresses []string) {
			next := newTestCluster(t, c.opts, time.Now)
			next.Inherit(c)
			next.Close()
			c.ObserveNodes(nodeAt(t, 0, addresses[0]))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			addresses := newKafka(t).ListenAddrs()
			var log logged
			c := newTestCluster(t, Options{BootstrapServers: addresses, Logger: log.logger()}, time.Now)
			c.ObserveNodes(nodeAt(t, tc.node, addresses[1]), nodeAt(t, 2, addresses[2]))
			wrong := sessionFor(t, c, tc.node)
			right := sessionFor(t, c, 2)
			tc.correct(t, c, addresses)
			awaitEnd(t, wrong)
			wantCause(t, &log, "node="+strconv.Itoa(int(tc.node))+" address="+addresses[1])
			if right.Err() != nil {
				t.Error("the session of a node that has not moved was ended")
			}
		})
	}
}

func TestMapChangesBetweenDialAndSession(t *testing.T) {
	addresses := newKafka(t).ListenAddrs()
	c := newTestCluster(t, Options{BootstrapServers: addresses}, time.Now)
	c.ObserveNodes(nodeAt(t, 0, addresses[1]))
	conn, err := c.DialNode(testContext(t), 0)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c.ObserveNodes(nodeAt(t, 0, addresses[0]))
	session, leave := conn.(*brokerConn).Route()
	defer leave()
	awaitEnd(t, session)
}

func TestDialFollowsANodeThatMoves(t *testing.T) {
	server := listen(t, "127.0.0.1:0")
	dialing := make(chan struct{})
	hangs := func(ctx context.Context, _ string) ([]netip.Addr, error) {
		close(dialing)
		<-ctx.Done()
		if cause := context.Cause(ctx); cause != context.Canceled { //nolint:errorlint // the cause itself is compared
			t.Errorf("the dial of the old address ended with %v, want it called off", cause)
		}
		return nil, ctx.Err()
	}
	c := newTestCluster(t, Options{BootstrapServers: []string{refusing(t)}, LookupHost: hangs}, time.Now)
	c.ObserveNodes(nodeAt(t, 0, "old.invalid:9092"))
	moved := nodeAt(t, 0, server.Addr().String())
	go func() {
		<-dialing
		c.ObserveNodes(moved)
	}()
	conn, err := c.DialNode(testContext(t), 0)
	connect(t, conn, err)
}

// The broker at the session's address knows better than any other response.
func TestStaleResponsesEndNoSession(t *testing.T) {
	addresses := newKafka(t).ListenAddrs()
	c := newTestCluster(t, Options{BootstrapServers: addresses}, time.Now)
	session := sessionFor(t, c, 0)
	for range 3 {
		c.ObserveNodes(nodeAt(t, 0, addresses[1]))
		eventually(t, "the broker corrects the map", func() bool {
			node, _ := c.nodes.Get(0)
			return node.Address() == addresses[0] || session.Err() != nil
		})
	}
	if session.Err() != nil {
		t.Error("a stale response has ended a healthy session")
	}
}

func TestBrokerOfAnotherClusterIsNotTheNode(t *testing.T) {
	ours := newKafka(t, kfake.ClusterID("ours")).ListenAddrs()
	theirs := newKafka(t, kfake.ClusterID("theirs")).ListenAddrs()
	c := newTestCluster(t, Options{BootstrapServers: ours}, time.Now)
	if err := c.BrokerList(testContext(t)); err != nil {
		t.Fatal(err)
	}
	const want = "the broker at this address belongs to another cluster"
	if cause, err := c.verify(testContext(t), route{nodeID: 0, address: theirs[0]}); cause != want || err != nil {
		t.Errorf("got %q and %v, want %q", cause, err, want)
	}
}

// unreachableCluster has no broker that can be asked. It needs no socket, so it works in a synctest bubble.
func unreachableCluster(t *testing.T, resolve func() netip.Addr) *Cluster {
	t.Helper()
	return newTestCluster(t, Options{
		BootstrapServers: []string{"127.0.0.1:1"},
		Own:              func(netip.AddrPort) (string, bool) { return "", true },
		LookupHost:       func(context.Context, string) ([]netip.Addr, error) { return []netip.Addr{resolve()}, nil },
	}, time.Now)
}

// endsWithin returns how often the sessions of a client end within a time. The client connects again
// at once, by the route that next returns.
func endsWithin(c *Cluster, limit time.Duration, next func() route) int {
	over := time.After(limit)
	for ends := 0; ; ends++ {
		session, leave := c.routes.join(next())
		select {
		case <-session.Done():
			leave()
		case <-over:
			leave()
			return ends
		}
	}
}

// An event loop observes every Metadata response, so a repeated list must be cheap even while nodes share an address.
func TestRepeatedListOfSharedAddressesAllocatesNothing(t *testing.T) {
	c := unreachableCluster(t, func() netip.Addr { return netip.Addr{} })
	way := route{nodeID: 0, address: "127.0.0.1:9092"}
	both := []codec.Node{nodeAt(t, 0, way.address), nodeAt(t, 1, way.address)}
	if got := testing.AllocsPerRun(100, func() { c.ObserveNodes(both...) }); got != 0 {
		t.Errorf("%v allocations, want 0", got)
	}
	c.ObserveNodes(both[1])
	if _, displaced := c.routes.sharing(way); !displaced {
		t.Error("a list without node 0 was not noticed")
	}
}

func TestUnverifiedSuspicions(t *testing.T) {
	first, second := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")
	way := route{nodeID: 0, address: "127.0.0.1:9092", ip: first}
	named := route{nodeID: 0, address: "kafka-0.invalid:9092", ip: first}
	for name, tc := range map[string]struct {
		route     route
		resolves  netip.Addr
		responses [][]codec.Node
		limit     time.Duration
		want      int
	}{
		"the node has moved": {way, first, [][]codec.Node{{nodeAt(t, 0, "127.0.0.2:9092")}}, 3 * time.Second, 1},
		// The patience is 1, 4, 16, 64, 256 and then 600 s.
		"the map stays wrong for half an hour": {way, first, [][]codec.Node{{nodeAt(t, 0, "127.0.0.2:9092")}}, 30 * time.Minute, 7},
		"another node has taken the address":   {way, first, [][]codec.Node{{nodeAt(t, 0, way.address)}, {nodeAt(t, 1, way.address)}}, 3 * time.Second, 1},
		"the node has taken another's address": {way, first, [][]codec.Node{{nodeAt(t, 1, way.address)}, {nodeAt(t, 0, way.address)}}, time.Hour, 0},
		"the node is only missing":             {way, first, [][]codec.Node{{nodeAt(t, 1, "127.0.0.2:9092")}}, time.Hour, 0},
		"the name resolves as before":          {named, first, [][]codec.Node{{nodeAt(t, 0, named.address)}}, time.Hour, 0},
		"the name resolves elsewhere":          {named, second, [][]codec.Node{{nodeAt(t, 0, named.address)}}, 3 * time.Second, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := unreachableCluster(t, func() netip.Addr { return tc.resolves })
				for _, nodes := range tc.responses {
					c.ObserveNodes(nodes...)
				}
				if got := endsWithin(c, tc.limit, func() route { return tc.route }); got != tc.want {
					t.Errorf("the sessions ended %d times within %v, want %d", got, tc.limit, tc.want)
				}
			})
		})
	}
}

// A name behind a load balancer may resolve to another address each time.
func TestRotatingNameEndsSessionsRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lookups atomic.Uint32
		next := func() netip.Addr {
			n := lookups.Add(1)
			return netip.AddrFrom4([4]byte{127, 1, byte(n >> 8), byte(n)})
		}
		c := unreachableCluster(t, next)
		c.ObserveNodes(nodeAt(t, 0, "kafka-0.invalid:9092"))
		got := endsWithin(c, 30*time.Minute, func() route { return route{nodeID: 0, address: "kafka-0.invalid:9092", ip: next()} })
		if got != 7 {
			t.Errorf("the sessions ended %d times within half an hour, want 7", got)
		}
	})
}

// dialedBootstrap returns the address that a bootstrap dial has reached, and its connection.
func dialedBootstrap(t *testing.T, c *Cluster) (string, *brokerConn) {
	t.Helper()
	conn, err := c.DialBootstrap(testContext(t))
	connect(t, conn, err)
	return conn.RemoteAddr().String(), conn.(*brokerConn)
}

// frozen returns the address of a port that accepts connections and responds to nothing.
func frozen(t *testing.T) string {
	t.Helper()
	return listen(t, "127.0.0.1:0").Addr().String()
}

func TestBootstrapAvoidsBrokersThatDoNotRespond(t *testing.T) {
	for name, learn := range map[string]func(t *testing.T, c *Cluster, bad, good string){
		"silent to the service client": func(_ *testing.T, c *Cluster, bad, _ string) { c.silent.failed(bad, time.Minute) },
		"fenced": func(t *testing.T, c *Cluster, bad, good string) {
			c.ObserveNodes(nodeAt(t, 0, bad))
			c.syncNodes([]codec.Node{nodeAt(t, 1, good)}, 1)
		},
		"silent to a session": func(t *testing.T, c *Cluster, bad, _ string) {
			for {
				if address, conn := dialedBootstrap(t, c); address == bad {
					conn.Silent()()
					return
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			bad, good := frozen(t), frozen(t)
			c := newTestCluster(t, Options{BootstrapServers: []string{bad, good}}, newClock().now)
			learn(t, c, bad, good)
			for range 4 {
				if got := c.firstBrokers(); !slices.Equal(got, []string{good, bad}) {
					t.Fatalf("the servers are tried in the order %q, want %q first", got, good)
				}
			}
		})
	}
}

func TestOnlyServerIsNotReplaced(t *testing.T) {
	c := newTestCluster(t, Options{BootstrapServers: []string{frozen(t)}}, time.Now)
	if _, conn := dialedBootstrap(t, c); conn.Silent() != nil {
		t.Error("a session is told that another broker may replace the only one")
	}
}
