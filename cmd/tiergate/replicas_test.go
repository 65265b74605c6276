// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"tiergate/config"
	"tiergate/rewrite"
	"tiergate/upstream"
)

// A new client would make the reload fail while the bootstrap server is down, as a broker that is rebuilt is.
func TestModeForReplicasKeepsTheServiceClient(t *testing.T) {
	var all [2]clusters
	for i, mode := range []string{"always", "off"} {
		cfg, err := config.Parse("f", []byte(`{upstream: {bootstrap_servers: ["127.0.0.1:19093"]}, `+
			`listeners: [{name: r, direct: {"127.0.0.1:9093": "127.0.0.1:19093"}}], replica_bootstrap: `+mode+"}"))
		if err != nil {
			t.Fatal(err)
		}
		if all[i], err = all[0].next(cfg, &surroundings{own: newOwn(cfg)}, slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}
	}
	defer all[0].close()
	if all[0][0].brokers != all[1][0].brokers {
		all[1].close()
		t.Error("the service client was replaced")
	}
}

func TestCheckSaysWhetherReplicasPass(t *testing.T) {
	route := config.Route{Listen: config.HostPort{Host: "10.0.0.1", Port: 9093}, Broker: config.HostPort{Host: "127.0.0.1", Port: 19093}}
	advertising := func(address string) replicaRoute {
		return replicaRoute{Route: route, InterBroker: upstream.InterBroker{NodeID: 1, Listener: "REPL", Advertised: address, Dialed: true}}
	}
	elsewhere := advertising("k1:9094")
	elsewhere.Dialed = false
	for _, c := range []struct {
		route       replicaRoute
		mode        rewrite.ReplicaBootstrap
		listOffsets int16
		passes, get string
	}{
		{advertising("10.0.0.1:9093"), rewrite.ReplicaBootstrapAlways, 10, `yes: node 1 advertises "10.0.0.1:9093" to them`, "all followers skip"},
		{advertising("k1:9093"), rewrite.ReplicaBootstrapRequested, 10, `yes, if "k1" leads to this tiergate`, "followers with KIP-1023 skip"},
		{advertising("lb:443"), rewrite.ReplicaBootstrapOff, 10, "only if their address is forwarded to 10.0.0.1:9093", "the broker's own responses: replica_bootstrap"},
		{advertising("k1:9093"), rewrite.ReplicaBootstrapAlways, 8, "yes, if", "the broker's own responses: skipping needs"},
		{advertising("k1:19093"), rewrite.ReplicaBootstrapAlways, 10, `no: node 1 advertises "k1:19093" to them, its own port`, ""},
		{elsewhere, rewrite.ReplicaBootstrapAlways, 10, `no: node 1 advertises "k1:9094" to them, on another listener ("REPL")`, ""},
		{replicaRoute{Route: route, err: errors.New("denied")}, rewrite.ReplicaBootstrapAlways, 10, `unknown: "denied"`, "all followers skip"},
	} {
		var broker upstream.Capability
		broker.Versions.ListOffsets.Highest = c.listOffsets
		found := brokers{replicas: []replicaRoute{c.route}, direct: map[string]upstream.Capability{route.Broker.String(): broker}}
		found.ReplicaBootstrap = c.mode
		text := strings.Join(found.replicaLines(), "\n")
		passes, get, gets := strings.Cut(text, "\n10.0.0.1:9093: replicas get: ")
		if !strings.HasPrefix(passes, "10.0.0.1:9093: replicas pass through: "+c.passes) || !strings.HasPrefix(get, c.get) || gets != (c.get != "") {
			t.Errorf("got\n%s\nwant %q and %q", text, c.passes, c.get)
		}
	}
}
