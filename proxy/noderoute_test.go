// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"tiergate/codec"
	"tiergate/rewrite"
	"tiergate/upstream"
	"tiergate/upstream/dialed"
)

// An outdated map has led the session for node 0 to node 1. tiergate has no login of its own.
func TestSessionWithAnotherBrokerEnds(t *testing.T) {
	for name, correct := range map[string]func(t *testing.T, c *upstream.Cluster, zero, one *simulatedNode){
		"the node is elsewhere": func(_ *testing.T, c *upstream.Cluster, zero, _ *simulatedNode) {
			c.ObserveNodes(zero.Node)
		},
		"another node has the address": func(_ *testing.T, c *upstream.Cluster, _, one *simulatedNode) {
			c.ObserveNodes(one.Node)
		},
		"the broker is node 0 of another cluster": func(t *testing.T, c *upstream.Cluster, _, one *simulatedNode) {
			one.advertise("theirs", one.as(0))
			if err := c.BrokerList(t.Context()); err != nil {
				t.Fatal(err)
			}
		},
		"after a reload": func(t *testing.T, c *upstream.Cluster, zero, _ *simulatedNode) {
			next := upstreamAt(t, zero.Address())
			next.Inherit(c)
			c.Close()
			next.ObserveNodes(zero.Node)
		},
		"after a reload that failed": func(t *testing.T, c *upstream.Cluster, zero, _ *simulatedNode) {
			next := upstreamAt(t, zero.Address())
			next.Inherit(c)
			next.Close()
			c.ObserveNodes(zero.Node)
		},
	} {
		t.Run(name, func(t *testing.T) {
			zero, one := newNodes(t)
			one.needsLogin.Store(true)
			c := upstreamAt(t, zero.Address())
			c.ObserveNodes(one.as(0))
			s := newServerWithoutTicks(t, toNode(c, 0), rewrite.Rules{})
			client := loggedIn(t, s)
			wantServedBy(t, client, 1)
			unused := loggedIn(t, s)

			correct(t, c, zero, one)
			for _, conn := range []net.Conn{client, unused} {
				wantServedBy(t, conn, ended)
				conn.Close()
			}
			awaitOnLoop(t, s, "both ends are counted", func(l *loop) bool { return l.count.reasons[reasonMoved] == 2 })
			if got := one.served.Load(); got != 1 {
				t.Errorf("the wrong broker has got %d requests, want only the one whose response was delivered", got)
			}
		})
	}
}

func TestContradictedSessionStaysWithItsNode(t *testing.T) {
	renamed := codec.Node{NodeID: 0, Host: "renamed.invalid", Port: 9092}
	for name, contradict := range map[string]func(c *upstream.Cluster, zero, one *simulatedNode){
		"a stale response has its old address": func(c *upstream.Cluster, _, one *simulatedNode) {
			c.ObserveNodes(one.as(0))
		},
		"a dead node had its address": func(c *upstream.Cluster, zero, _ *simulatedNode) {
			zero.advertise("ours", zero.Node, zero.as(7))
			c.ObserveNodes(zero.as(7))
		},
		"it advertises a new name": func(c *upstream.Cluster, zero, _ *simulatedNode) {
			zero.advertise("ours", renamed)
			c.ObserveNodes(renamed)
		},
		"it is fenced": func(c *upstream.Cluster, zero, one *simulatedNode) {
			zero.advertise("ours", one.Node)
			c.ObserveNodes(renamed)
		},
	} {
		t.Run(name, func(t *testing.T) {
			zero, one := newNodes(t)
			zero.needsLogin.Store(true)
			c := upstreamAt(t, zero.Address())
			c.ObserveNodes(zero.Node)
			client := connect(t, newServerWithoutTicks(t, toNode(c, 0), rewrite.Rules{}))
			wantVersions(t, client)
			mustWrite(t, client, request(saslAuthenticateKey, 0, 1))
			mustRead(t, client)
			wantServedBy(t, client, 0)

			contradict(c, zero, one)
			for range 3 {
				wantServedBy(t, client, 0)
			}
			if lists, connections := zero.lists.Load(), zero.connections.Load(); lists != 1 || connections != 1 {
				t.Errorf("%d Metadata requests and %d connections, want 1 and 1", lists, connections)
			}
			// A second ApiVersions request would replace the client's software name, and any other one could be denied.
			if versions, others := zero.versions.Load(), zero.served.Load(); versions != 1 || others != 4 {
				t.Errorf("%d ApiVersions requests and %d others, want only the client's 1 and 4", versions, others)
			}
			if got := zero.listVersion.Load(); got != 9 {
				t.Errorf("Metadata v%d, want v9, which the broker has offered to the client", got)
			}
		})
	}
}

// A name that leads elsewhere after the dial is no reason to end a session, or to resolve it again.
func TestNameLeadsElsewhere(t *testing.T) {
	reached, later := newNodes(t)
	named := codec.Node{NodeID: 0, Host: "kafka-0.invalid", Port: 9092}
	var lookups atomic.Int32
	c := newUpstream(t, upstream.Options{BootstrapServers: []string{named.Address()}, ConnectTo: func(string) string {
		if lookups.Add(1) == 1 {
			return reached.Address()
		}
		return later.Address()
	}})
	c.ObserveNodes(named)
	s := newServerWithoutTicks(t, toNode(c, 0), rewrite.Rules{})
	client := loggedIn(t, s)

	tickAfter(t, s, time.Minute)
	wantServedBy(t, client, 0)
	if lookups.Load() != 1 || reached.lists.Load() != 0 {
		t.Errorf("%d lookups and %d Metadata requests, want only the lookup of the dial", lookups.Load(), reached.lists.Load())
	}
}

func TestSilentSessionEndsIfItsNodeRespondsElsewhere(t *testing.T) {
	zero, gone := newNodes(t)
	gone.frozen.Store(true)
	c := upstreamAt(t, zero.Address())
	c.ObserveNodes(gone.as(0))
	s := newServer(t, toNode(c, 0), rewrite.Rules{})
	client := connect(t, s)
	mustWrite(t, client, request(nodeIDKey, 0, 1))
	awaitSession(t, s, "the request is sent", func(se *session) bool { return se.exchanges.len() == 1 })

	c.ObserveNodes(zero.Node)
	awaitOnLoop(t, s, "the session ends", func(l *loop) bool { return len(l.sessions) == 0 })
	wantServedBy(t, connect(t, s), 0)
}

func TestSilentSessionOutlastsAStaleResponse(t *testing.T) {
	zero, one := newNodes(t)
	zero.frozen.Store(true)
	c := upstreamAt(t, one.Address())
	c.ObserveNodes(zero.Node)
	conn, err := c.DialNode(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	c.ObserveNodes(one.as(0))
	if cause := conn.(dialed.Node).Moved()(context.Background()); cause != "" {
		t.Errorf("the session would end: %s", cause)
	}
}

func TestNewSessionOutlastsAStaleResponse(t *testing.T) {
	zero, _ := newNodes(t)
	zero.needsLogin.Store(true)
	c := upstreamAt(t, zero.Address())
	c.ObserveNodes(zero.Node)
	s := newServer(t, toNode(c, 0), rewrite.Rules{})
	wantServedBy(t, loggedIn(t, s), 0)

	c.ObserveNodes(codec.Node{NodeID: 0, Host: "127.0.0.1", Port: 1})
	wantServedBy(t, loggedIn(t, s), 0)
}

// After a restart, tiergate has no node map and no login, and the client never returns to the bootstrap port.
func TestClientReachesItsNodeWithoutTiergatesLogin(t *testing.T) {
	zero, one := newNodes(t)
	zero.needsLogin.Store(true)
	one.needsLogin.Store(true)
	s := newServer(t, toNode(upstreamAt(t, zero.Address()), 1), rewrite.Rules{})

	await(t, "node 1 responds", func() bool {
		client := loggedIn(t, s)
		defer client.Close()
		return servedBy(t, client) == 1
	})
	if got := zero.served.Load(); got != 0 {
		t.Errorf("the bootstrap server has got %d requests for node 1", got)
	}
}

// A session that ends would lose its requests with acks=0.
func TestRightGuessIsKept(t *testing.T) {
	for name, tc := range map[string]struct {
		// router leads the names of both nodes to the broker's IP address and port.
		router bool
		want   int
	}{
		"the bootstrap server has another name": {want: 0},
		"a router may have chosen any broker":   {router: true, want: ended},
	} {
		t.Run(name, func(t *testing.T) {
			zero, one := newNodes(t)
			zero.needsLogin.Store(true)
			zero.advertise("ours", codec.Node{Host: "zero.invalid", Port: 9092}, codec.Node{NodeID: 1, Host: "one.invalid", Port: 9092})
			c := newUpstream(t, upstream.Options{BootstrapServers: []string{"bootstrap.invalid:9092"}, ConnectTo: func(address string) string {
				if address == "one.invalid:9092" && !tc.router {
					return one.Address()
				}
				return zero.Address()
			}})
			awaitGuess(t, c)
			wantServedBy(t, loggedIn(t, newServer(t, toNode(c, 0), rewrite.Rules{})), tc.want)
		})
	}
}

// awaitGuess waits until a dial of node 0 succeeds, although tiergate has no broker list.
func awaitGuess(t *testing.T, c *upstream.Cluster) {
	t.Helper()
	await(t, "a connection for node 0", func() bool {
		conn, err := c.DialNode(t.Context(), 0)
		return err == nil && conn.Close() == nil
	})
}

func TestOnlyRequestsAtASparePortAreLogged(t *testing.T) {
	zero, _ := newNodes(t)
	var log journal
	s := newServerWithoutTicks(t, toNode(upstreamAt(t, zero.Address()), 7), rewrite.Rules{}, loggingTo(&log))
	for range 5 {
		connect(t, s).Close()
	}
	wantServedBy(t, connect(t, s), ended)

	awaitOnLoop(t, s, "all sessions end", func(l *loop) bool {
		return s.pending.count() == 0 && l.count.reasons[reasonDial] == 1
	})
	if got := log.with("node 7 is not known"); len(got) != 1 {
		t.Errorf("logged %q, want one line", got)
	}
}
