// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	"tiergate/codec"
	"tiergate/rewrite"
	"tiergate/upstream"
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
		"the client may not read configs": func(_ *testing.T, c *upstream.Cluster, zero, one *simulatedNode) {
			one.deniesClients.Store(true)
			c.ObserveNodes(zero.Node)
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
		for _, denied := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, denied=%v", name, denied), func(t *testing.T) {
				zero, one := newNodes(t)
				zero.needsLogin.Store(true)
				zero.deniesClients.Store(denied)
				c := upstreamAt(t, zero.Address())
				c.ObserveNodes(zero.Node)
				client := loggedIn(t, newServerWithoutTicks(t, toNode(c, 0), rewrite.Rules{}))
				wantServedBy(t, client, 0)

				contradict(c, zero, one)
				for range 3 {
					wantServedBy(t, client, 0)
				}
				if lists, connections := zero.lists.Load(), zero.connections.Load(); lists != 1 || connections != 1 {
					t.Errorf("%d Metadata requests and %d connections, want 1 and 1", lists, connections)
				}
			})
		}
	}
}

// The name of node 0 leads elsewhere after the dial. Only the broker of the session knows whether that matters.
func TestNameLeadsElsewhere(t *testing.T) {
	for _, tc := range []struct {
		name          string
		wrong, denied bool
	}{
		{name: "it rotates"},
		{name: "it rotates, and clients may not read configs", denied: true},
		{name: "it was stale", wrong: true},
		{name: "it was stale, and clients may not read configs", wrong: true, denied: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			reached, later := newNodes(t)
			if tc.wrong {
				reached, later = later, reached
			}
			named := codec.Node{NodeID: 0, Host: "kafka-0.invalid", Port: 9092}
			reached.advertise("ours", named)
			reached.deniesClients.Store(tc.denied)
			var target atomic.Pointer[simulatedNode]
			target.Store(reached)
			c := newUpstream(t, upstream.Options{
				BootstrapServers: []string{named.Address()},
				ConnectTo:        func(string) string { return target.Load().Address() },
			})
			c.ObserveNodes(named)
			client := loggedIn(t, newServer(t, toNode(c, 0), rewrite.Rules{}))

			target.Store(later)
			if tc.wrong {
				await(t, "the session ends", func() bool { return servedBy(t, client) == ended })
				return
			}
			await(t, "the broker has told its node id", func() bool {
				wantServedBy(t, client, 0)
				return reached.described.Load() > 0
			})
			wantServedBy(t, client, 0)
			if denials := reached.denials.Load(); denials > 1 || reached.connections.Load() != 1+denials {
				t.Errorf("%d connections and %d denials, want a second connection only after the one denial",
					reached.connections.Load(), denials)
			}
		})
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
	if cause := conn.(verifiableConn).Elsewhere()(context.Background()); cause != "" {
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

func TestOnlyRequestsAtASparePortAreLogged(t *testing.T) {
	zero, _ := newNodes(t)
	var log journal
	s := newServerWithoutTicks(t, toNode(upstreamAt(t, zero.Address()), 7), rewrite.Rules{}, loggingTo(&log))
	for range 5 {
		connect(t, s).Close()
	}
	wantServedBy(t, connect(t, s), ended)

	awaitOnLoop(t, s, "all sessions end", func(l *loop) bool {
		return l.count.reasons[reasonClientClosed] == 5 && l.count.reasons[reasonDial] == 1
	})
	if got := log.with("node 7 is not known"); len(got) != 1 {
		t.Errorf("logged %q, want one line", got)
	}
}
