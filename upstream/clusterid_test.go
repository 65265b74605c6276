// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kversion"

	"tiergate/codec"
)

// oneBroker is a simulated cluster that is too old to refuse the clients of another one by itself (KIP-1242).
type oneBroker struct {
	*kafka
	id    string
	nodes []codec.Node
}

func newOneBroker(n *network, id string, opts ...kfake.Opt) oneBroker {
	k := n.kafka(append(opts, kfake.NumBrokers(1), kfake.ClusterID(id), kfake.MaxVersions(kversion.V4_1_0()))...)
	return oneBroker{k, id, []codec.Node{nodeAt(n.t, 0, k.ListenAddrs()[0])}}
}

// movingBootstrap is a Cluster whose only bootstrap server has moved from one running cluster to another.
type movingBootstrap struct {
	*Cluster
	first, second oneBroker
	broker        atomic.Pointer[string]
	clock         *clock
	log           logged
}

func moveBootstrap(t *testing.T, n *network, opts ...kfake.Opt) *movingBootstrap {
	m := &movingBootstrap{first: newOneBroker(n, "first", opts...), second: newOneBroker(n, "second", opts...), clock: newClock()}
	m.leadTo(m.first)
	m.Cluster = newTestCluster(t, n.options(Options{BootstrapServers: []string{balancer}, Own: leadsTo(&m.broker), Logger: m.log.logger()}), m.clock.now)
	if err := m.BrokerList(testContext(t)); (err != nil) != (len(opts) > 0) {
		t.Fatalf("the first broker list: %v", err)
	}
	m.respond(t, m.first, true)
	m.leadTo(m.second)
	return m
}

func (m *movingBootstrap) leadTo(to oneBroker) { m.broker.Store(&to.ListenAddrs()[0]) }

// respond gives the Cluster a session's Metadata response.
func (m *movingBootstrap) respond(t *testing.T, from oneBroker, want bool) {
	t.Helper()
	if got := m.ObserveBrokers(from.id, from.nodes); got != want {
		t.Fatalf("a response of the %s cluster is passed on: %t, want %t", from.id, got, want)
	}
}

// serves checks where new sessions arrive, at the bootstrap port and at the node's port.
func (m *movingBootstrap) serves(t *testing.T, want oneBroker) {
	t.Helper()
	conn, err := m.DialNode(testContext(t), 0)
	connect(t, conn, err)
	bootstrap, _ := dialedBootstrap(t, m.Cluster)
	if node := conn.RemoteAddr().String(); node != want.nodes[0].Address() || bootstrap != node {
		t.Fatalf("the bootstrap port leads to %s, and the node's port to %s; want the %s cluster, %v", bootstrap, node, want.id, want.nodes)
	}
}

func TestFirstClusterIsServedUntilItStops(t *testing.T) {
	inBubble(t, func(t *testing.T, n *network) {
		m := moveBootstrap(t, n)
		for range 3 {
			m.respond(t, m.second, false)
			m.serves(t, m.first)
			m.checkServers(testContext(t))
			m.clock.pass(goneAfter)
			if err := m.BrokerList(testContext(t)); err != nil {
				t.Fatal(err)
			}
			m.serves(t, m.first)
		}
		if got := m.identity.seeds(); !slices.Equal(got, m.first.ListenAddrs()) {
			t.Errorf("new clients of our own begin at %q, want the first cluster", got)
		}
		if lines := m.log.lines("leads to another cluster"); len(lines) != 1 {
			t.Errorf("the warnings are %q, want one", lines)
		}

		m.first.Close()
		m.checkServers(testContext(t))
		m.serves(t, m.second)
		m.respond(t, m.second, true)
		m.respond(t, m.first, false)
	})
}

// The service client finds the other cluster by itself, when kgo turns to its bootstrap server.
func TestServiceClientStaysWithTheFirstCluster(t *testing.T) {
	inBubble(t, func(t *testing.T, n *network) {
		m := moveBootstrap(t, n)
		m.client.fresh.Store(true)
		m.clock.pass(minRefresh)
		if err := m.BrokerList(testContext(t)); err != nil {
			t.Fatal(err)
		}
		m.serves(t, m.first)

		m.first.Close()
		eventually(t, "a broker list", func() bool {
			m.clock.pass(minRefresh)
			return m.BrokerList(testContext(t)) == nil
		})
		m.serves(t, m.second)
	})
}

func TestBootstrapServerReturnsToTheFirstCluster(t *testing.T) {
	inBubble(t, func(t *testing.T, n *network) {
		m := moveBootstrap(t, n)
		m.respond(t, m.second, false)
		m.leadTo(m.first)
		m.Start(t.Context())
		eventually(t, "the use of the bootstrap server", func() bool { return !m.identity.mayBeForeign(balancer) })
		m.serves(t, m.first)
	})
}

// FindCoordinator, and Metadata before version 2, have no cluster id.
func TestResponsesWithoutAClusterID(t *testing.T) {
	inBubble(t, func(t *testing.T, n *network) {
		m := moveBootstrap(t, n)
		m.ObserveNodes(m.second.nodes...)
		if m.ObserveBrokers("", m.second.nodes) || !m.ObserveBrokers("", m.first.nodes) {
			t.Error("want only the list of the first cluster to be passed on")
		}
		m.Start(t.Context())
		eventually(t, "a check of the bootstrap server", func() bool { return m.identity.mayBeForeign(balancer) })
		m.serves(t, m.first)
	})
}

// The brokers want a login that tiergate lacks, so only the responses to sessions have a cluster id.
func TestSessionsDecideWithoutALogin(t *testing.T) {
	inBubble(t, func(t *testing.T, n *network) {
		m := moveBootstrap(t, n, kfake.EnableSASL(), kfake.Superuser("PLAIN", "user", "secret"))
		for range 3 {
			m.respond(t, m.second, false)
			m.serves(t, m.first)
			m.respond(t, m.first, true)
			m.clock.pass(goneAfter)
		}

		m.first.Close()
		m.respond(t, m.second, false)
		m.clock.pass(goneAfter)
		m.respond(t, m.second, false)
		m.checkServers(testContext(t))
		m.respond(t, m.second, true)
		m.serves(t, m.second)
	})
}

// A reload that keeps a bootstrap server keeps the cluster. After any other reload, nothing is inherited.
func TestReloadKeepsTheCluster(t *testing.T) {
	inBubble(t, func(t *testing.T, n *network) {
		m := moveBootstrap(t, n)
		for _, want := range []oneBroker{m.first, m.second} {
			next := newTestCluster(t, n.options(Options{BootstrapServers: []string{balancer}, Own: leadsTo(&m.broker)}), m.clock.now)
			if want.id == m.first.id {
				next.Inherit(m.Cluster)
			}
			if err := next.BrokerList(testContext(t)); err != nil || !next.nodes.isKnown(want.nodes[0]) {
				t.Errorf("the nodes are %v (%v), want %v", next.Nodes(), err, want.nodes)
			}
		}
	})
}

// A former broker that runs again must not get the clients of a node id that the new cluster lacks.
func TestReplacedBrokersAreForgotten(t *testing.T) {
	inBubble(t, func(t *testing.T, n *network) {
		m := moveBootstrap(t, n)
		m.ObserveNodes(nodeAt(t, 7, refusing(t)))
		m.first.Close()
		m.checkServers(testContext(t))
		if got := m.Nodes(); len(got) != 1 || len(m.Missing()) > 0 {
			t.Errorf("the nodes are %v, and %v are missing; want only %v", got, m.Missing(), m.second.nodes)
		}
	})
}
