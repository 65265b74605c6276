// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"time"

	"tiergate/codec"
	"tiergate/test/kit/reserved"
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

func TestDialFollowsANodeThatMoves(t *testing.T) {
	server := listen(t, reserved.Address(t))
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

// dialedBootstrap returns the address that a bootstrap dial has reached, and its connection.
func dialedBootstrap(t *testing.T, c *Cluster) (string, bootstrapConn) {
	t.Helper()
	conn, err := c.DialBootstrap(testContext(t))
	connect(t, conn, err)
	return conn.RemoteAddr().String(), conn.(bootstrapConn)
}

// frozen returns the address of a port that accepts connections and responds to nothing.
func frozen(t *testing.T) string {
	t.Helper()
	return listen(t, reserved.Address(t)).Addr().String()
}

func TestBootstrapAvoidsBrokersThatDoNotRespond(t *testing.T) {
	for name, learn := range map[string]func(t *testing.T, c *Cluster, bad, good string){
		"silent to the service client": func(_ *testing.T, c *Cluster, bad, _ string) { c.silent.failed(bad, time.Minute) },
		"fenced": func(t *testing.T, c *Cluster, bad, good string) {
			c.ObserveNodes(nodeAt(t, 0, bad))
			c.nodes.syncNodes([]codec.Node{nodeAt(t, 1, good)}, 1)
		},
		"closed to a session": func(t *testing.T, c *Cluster, bad, _ string) {
			for {
				if address, conn := dialedBootstrap(t, c); address == bad {
					conn.ClosedAtOnce(errDown)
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
				if got := c.router.firstBrokers(); !slices.Equal(got, []route{{address: good}, {address: bad}}) {
					t.Fatalf("the servers are tried in the order %v, want %q first", got, good)
				}
			}
		})
	}
}
