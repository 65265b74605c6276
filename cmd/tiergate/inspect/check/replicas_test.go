// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"errors"
	"strings"
	"testing"

	"tiergate/config"
	"tiergate/rewrite"
	"tiergate/upstream"
)

func TestCheckSaysWhetherReplicasPass(t *testing.T) {
	route := config.Route{Listen: config.HostPort{Host: "10.0.0.1", Port: 9093}, Broker: config.HostPort{Host: "127.0.0.1", Port: 19093}}
	advertising := func(address string) replicaRoute {
		return replicaRoute{Route: route, NodeID: 1, Listener: "REPL", Advertised: address, Dialed: true}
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
		found := Cluster{
			replicas: []replicaRoute{c.route}, Direct: map[string]upstream.Capability{route.Broker.String(): broker},
			ReplicaBootstrap: c.mode,
		}
		text := strings.Join(found.replicaLines(), "\n")
		passes, get, gets := strings.Cut(text, "\n10.0.0.1:9093: replicas get: ")
		if !strings.HasPrefix(passes, "10.0.0.1:9093: replicas pass through: "+c.passes) || !strings.HasPrefix(get, c.get) || gets != (c.get != "") {
			t.Errorf("got\n%s\nwant %q and %q", text, c.passes, c.get)
		}
	}
}
