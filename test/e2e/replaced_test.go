// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"tiergate/loadtest/rig/fault"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/security"
	"tiergate/test/kit/stand"
)

// movedBootstrap is a tiergate whose only bootstrap server is a relay, as a DNS name or a load balancer would be.
type movedBootstrap struct {
	*gate
	// listener is that of the brokers, and also the name of the topic.
	listener, config, address string
	login                     []kgo.Opt
	relay                     *fault.Relay
	// reader is a client of the first cluster.
	reader *kgo.Client
}

// Two clusters have node 1 and the same topics. The bootstrap address moves from the first to the second.
func TestBootstrapServerMovesToAnotherCluster(t *testing.T) {
	stand.Tier(t, stand.Suite)
	ctx := realBrokers(t)
	const open, withLogin, reloaded = "OPEN", "USERS", "RELOADED"
	launch := func(id string) *kafka.Cluster {
		c := stand.Brokers(t, kafka.Options{
			Version: kafka.Kafka41, ClusterID: id, Properties: security.SASLProperties(withLogin, map[string]string{alice: "secret"}, 0),
			Nodes: []kafka.NodeOptions{{
				NodeID: 1, Listeners: []kafka.Listener{{Name: open}, {Name: withLogin, Protocol: "SASL_PLAINTEXT"}, {Name: reloaded}},
			}},
		})
		must(t, c.CreateTopics(ctx, []string{open, withLogin, reloaded}, 1, 1, nil))
		return c
	}
	first, second := launch("Zmlyc3QtY2x1c3Rlci0wMQ"), launch("c2Vjb25kLWNsdXN0ZXItMg")

	gates := map[string]*movedBootstrap{
		open:      startMoved(t, ctx, open, first),
		withLogin: startMoved(t, ctx, withLogin, first, kgo.SASL(plain.Auth{User: alice, Pass: "secret"}.AsMechanism())),
		reloaded:  startMoved(t, ctx, reloaded, first),
	}
	for _, g := range gates {
		g.leadTo(t, second)
		const writes = 40
		bootstrapped := map[string]int64{}
		for range writes {
			bootstrapped[g.write(t, ctx)]++
		}
		for _, c := range []*kafka.Cluster{first, second} {
			if got := g.stored(t, ctx, c); got != bootstrapped[c.ClusterID()] {
				t.Errorf("%s: %d records are in cluster %s; the clients have bootstrapped from %v", g.listener, got, c.ClusterID(), bootstrapped)
			}
		}
	}

	g := gates[reloaded]
	must(t, g.Configure(fmt.Sprintf(g.config, second.Node(1).ListenerAddress(reloaded))))
	g.addKey(t, ctx, "") // It reloads.
	g.reader.Close()
	g.wantServed(t, ctx, second, "after the reload")

	must(t, first.Node(1).Stop(ctx))
	for _, g := range gates {
		g.reader.Close()
		g.wantServed(t, ctx, second, "after the first cluster has stopped")
	}
}

func startMoved(t *testing.T, ctx context.Context, listener string, first *kafka.Cluster, login ...kgo.Opt) *movedBootstrap {
	ports, err := kafka.FreePorts(3)
	must(t, err)
	g := &movedBootstrap{listener: listener, address: kafka.Loopback(ports[0]), login: login}
	g.relay, err = fault.NewRelay(kafka.Loopback(ports[2]), first.Node(1).ListenerAddress(listener), 1)
	must(t, err)
	t.Cleanup(func() { g.relay.Close() })

	g.config = fmt.Sprintf(`
upstream: {bootstrap_servers: [%%q]}
listeners: [{name: a, bootstrap: %q, nodes: "127.0.0.1:%d-%[2]d", first_node_id: 1, advertised_host: 127.0.0.1}]
`, g.address, ports[1])
	g.gate = startGate(t, ctx, fmt.Sprintf(g.config, g.relay.Address()))
	g.reader = g.client(t)
	_, err = kafka.MetadataRequest(listener).RequestWith(ctx, g.reader.Broker(1))
	must(t, err)
	return g
}

func (g *movedBootstrap) leadTo(t *testing.T, c *kafka.Cluster) {
	g.relay.Close()
	relay, err := fault.NewRelay(g.relay.Address(), c.Node(1).ListenerAddress(g.listener), 1)
	must(t, err)
	g.relay = relay
}

func (g *movedBootstrap) client(t *testing.T) *kgo.Client {
	client, err := kgo.NewClient(append(g.login, kgo.SeedBrokers(g.address), kgo.DisableIdempotentWrite(), kgo.AlwaysRetryEOF())...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

// write stores one record with a new client, and returns the cluster that the client has bootstrapped from. The old
// client reads metadata between the two steps.
func (g *movedBootstrap) write(t *testing.T, ctx context.Context) (clusterID string) {
	client := g.client(t)
	defer client.Close()
	var metadata *kmsg.MetadataResponse
	must(t, kafka.Poll(ctx, "metadata", func(ctx context.Context) (err error) {
		metadata, err = kafka.MetadataRequest(g.listener).RequestWith(ctx, client)
		return err
	}))
	_, _ = kafka.MetadataRequest(g.listener).RequestWith(ctx, g.reader.Broker(1)) // It fails once the reader is closed.
	must(t, client.ProduceSync(ctx, &kgo.Record{Topic: g.listener}).FirstErr())
	return *metadata.ClusterID
}

func (g *movedBootstrap) stored(t *testing.T, ctx context.Context, c *kafka.Cluster) int64 {
	ends, err := c.ListOffsets(ctx, []string{g.listener}, []int32{0}, -1)
	must(t, err)
	return ends[g.listener][0].Offset
}

func (g *movedBootstrap) wantServed(t *testing.T, ctx context.Context, want *kafka.Cluster, when string) {
	before := g.stored(t, ctx, want)
	began := time.Now()
	if id := g.write(t, ctx); id != want.ClusterID() || g.stored(t, ctx, want) != before+1 {
		t.Errorf("%s, %s: a client of cluster %s has not written to cluster %s", g.listener, when, id, want.ClusterID())
	}
	t.Logf("%s, %s: a write took %v", g.listener, when, time.Since(began).Round(time.Millisecond))
}
