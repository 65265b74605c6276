// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"tiergate/loadtest/rig/fault"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// Two clusters have node 1 and the same topics. Of two bootstrap servers, one has come to lead to the second cluster.
// The broker of the first cluster restarts. Later, that cluster is created anew, while the outdated server is dead.
func TestRestartBesideAnOutdatedBootstrapServer(t *testing.T) {
	stand.Tier(t, stand.Suite)
	ctx := realBrokers(t)
	const open, withLogin, directTopic, records = "OPEN", "USERS", "direct", 20
	launch := func(id string, ports []int) *kafka.Cluster {
		listeners := []kafka.Listener{{Name: open, Port: ports[0]}, {Name: withLogin, Protocol: "SASL_PLAINTEXT", Port: ports[1]}}
		c := stand.Brokers(t, kafka.Options{
			Version: kafka.Kafka41, ClusterID: id, Properties: security.SASLProperties(withLogin, map[string]string{alice: "secret"}, 0),
			Nodes: []kafka.NodeOptions{{NodeID: 1, Listeners: listeners}},
		})
		must(t, c.CreateTopics(ctx, []string{open, withLogin, directTopic}, 1, 1, nil))
		return c
	}
	ports, err := kafka.FreePorts(4)
	must(t, err)
	first, second := launch("Zmlyc3QtY2x1c3Rlci0wMQ", ports[:2]), launch("c2Vjb25kLWNsdXN0ZXItMg", ports[2:])

	// tiergate itself has no login, so only sessions see the cluster ids of the second listener.
	gates := []*movedBootstrap{
		startOutdated(t, ctx, open, first),
		startOutdated(t, ctx, withLogin, first, kgo.SASL(plain.Auth{User: alice, Pass: "secret"}.AsMechanism())),
	}
	direct := &movedBootstrap{listener: directTopic}
	direct.reader, err = kgo.NewClient(kgo.SeedBrokers(first.Node(1).ListenerAddress(open), gates[0].relay.Address()),
		kgo.DisableIdempotentWrite(), kgo.AlwaysRetryEOF())
	must(t, err)
	t.Cleanup(direct.reader.Close)
	all := append([]*movedBootstrap{direct}, gates...)
	for _, g := range all {
		g.produce(t, ctx, 1)
	}
	for _, g := range gates {
		g.leadTo(t, second)
	}

	must(t, first.Node(1).Stop(ctx))
	var knocking sync.WaitGroup
	for _, g := range gates {
		knocking.Go(func() { g.knock(t, ctx) })
	}
	knocking.Wait()
	must(t, first.Node(1).Start(ctx))

	direct.produce(t, ctx, records)
	for _, g := range gates {
		for range records {
			g.write(t, ctx)
		}
	}
	for _, g := range all {
		right, wrong := g.stored(t, ctx, first)-1, g.stored(t, ctx, second)
		t.Logf("%s: %d records are in the first cluster, and %d in the second", g.listener, right, wrong)
		if right != records || wrong != 0 {
			t.Errorf("%s: want all %d records in the first cluster", g.listener, records)
		}
	}
	for _, g := range gates {
		g.produce(t, ctx, 1)
		if got := g.stored(t, ctx, first); got != records+2 {
			t.Errorf("%s: after a write of the old client, the first cluster has %d records, want %d", g.listener, got, records+2)
		}
		log, err := os.ReadFile(g.LogPath())
		must(t, err)
		if entry := g.relay.Address(); !strings.Contains(string(log), " address="+entry+" bootstrap_server=true") &&
			!strings.Contains(string(log), " avoided_servers="+entry+"\n") {
			t.Errorf("%s: the log does not name %s", g.listener, entry)
		}
	}

	for _, g := range all {
		g.reader.Close()
	}
	must(t, first.Node(1).Stop(ctx))
	must(t, second.Node(1).Stop(ctx))
	anew := launch("dGhpcmQtY2x1c3Rlci0wMw", ports[:2])
	for _, g := range gates {
		g.wantServed(t, ctx, anew, "after the cluster was created anew")
	}
}

// startOutdated is startMoved with the broker's own address as a further bootstrap server.
func startOutdated(t *testing.T, ctx context.Context, listener string, first *kafka.Cluster, login ...kgo.Opt) *movedBootstrap {
	ports, err := kafka.FreePorts(3)
	must(t, err)
	broker := first.Node(1).ListenerAddress(listener)
	g := &movedBootstrap{listener: listener, address: kafka.Loopback(ports[0]), login: login}
	g.relay, err = fault.NewRelay(kafka.Loopback(ports[2]), broker, 1)
	must(t, err)
	t.Cleanup(func() { g.relay.Close() })

	g.gate = startGate(t, ctx, fmt.Sprintf(`
upstream: {bootstrap_servers: [%q, %q]}
listeners: [{name: a, bootstrap: %q, nodes: "127.0.0.1:%d-%[4]d", first_node_id: 1, advertised_host: 127.0.0.1}]
`, broker, g.relay.Address(), g.address, ports[1]))
	g.reader = g.client(t)
	return g
}

// produce writes records with the client that has bootstrapped from the first cluster.
func (g *movedBootstrap) produce(t *testing.T, ctx context.Context, records int) {
	for range records {
		must(t, g.reader.ProduceSync(ctx, &kgo.Record{Topic: g.listener}).FirstErr())
	}
}

// knock requests metadata during an outage, for several times as long as tiergate needs to follow another cluster.
func (g *movedBootstrap) knock(t *testing.T, ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	client := g.client(t)
	defer client.Close()
	_ = kafka.Poll(ctx, "metadata", func(ctx context.Context) error { // It is meant to time out.
		metadata, err := kafka.MetadataRequest(g.listener).RequestWith(ctx, client)
		if err == nil {
			t.Errorf("%s: during the outage, a client has got the metadata of cluster %s", g.listener, *metadata.ClusterID)
		}
		return err
	})
}
