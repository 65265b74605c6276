// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"tiergate/cmd/tiergate/hostacl"
	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/rewrite"
	"tiergate/upstream"
)

// replicaRoute is what check found out about replication through one address of a direct listener.
type replicaRoute struct {
	config.Route
	upstream.InterBroker
	// err says why nothing could be found out.
	err error
}

// probeReplicas looks at the broker of each address of the direct listeners.
func probeReplicas(ctx context.Context, of *clusters.Cluster, direct map[string]upstream.Capability) []replicaRoute {
	var routes []replicaRoute
	for _, l := range of.Listeners {
		for _, r := range l.Direct {
			route := replicaRoute{Route: r, err: direct[r.Broker.String()].Err}
			if route.err == nil {
				route.InterBroker, route.err = of.Brokers.InterBrokerOf(ctx, r.Broker.String())
			}
			routes = append(routes, route)
		}
	}
	return routes
}

// passes says whether the broker's followers do connect to the route. may says whether they could.
func (r replicaRoute) passes() (text string, may bool) {
	if r.err != nil {
		return fmt.Sprintf("unknown: %q", r.err), true
	}
	advertises := fmt.Sprintf("node %d advertises %q to them", r.NodeID, r.Advertised)
	host, port, _ := net.SplitHostPort(r.Advertised)
	switch {
	case !r.Dialed:
		return fmt.Sprintf("no: %s, on another listener (%q)", advertises, r.Listener), false
	case !hostacl.MayReplicate(r.Route, r.InterBroker):
		return fmt.Sprintf("no: %s, its own port; change advertised.listeners", advertises), false
	case r.Advertised == r.Listen.String():
		return "yes: " + advertises, true
	case port == strconv.Itoa(int(r.Listen.Port)):
		return fmt.Sprintf("yes, if %q leads to this tiergate: %s", host, advertises), true
	}
	return fmt.Sprintf("only if their address is forwarded to %s: %s", r.Listen, advertises), true
}

// replicasGet describes the offset at which the followers of a broker start if they replicate through tiergate.
func replicasGet(mode rewrite.ReplicaBootstrap, c upstream.Capability) string {
	const guarded = "skip what is uploaded, where that is safe and the brokers' principal may READ the topic"
	switch {
	case mode == rewrite.ReplicaBootstrapOff:
		return "the broker's own responses: replica_bootstrap or earliest_pending_upload is off"
	case c.Err != nil:
		return "unknown"
	case c.Versions.ListOffsets.Highest < codec.ListOffsetsTiered:
		return "the broker's own responses: skipping needs a leader of Kafka 3.9 or later"
	case mode == rewrite.ReplicaBootstrapAlways:
		return "all followers " + guarded
	}
	return "followers with KIP-1023 " + guarded + "; for all followers set replica_bootstrap: always"
}

// replicaLines says whether the replicas of a cluster pass through tiergate, and what they get.
func (b Cluster) replicaLines() []string {
	if len(b.replicas) == 0 {
		return []string{"replicas do not pass through tiergate: brokers replicate directly, which is the default"}
	}
	rules := rewrite.Rules{PendingUpload: b.EarliestPendingUpload, ReplicaBootstrap: b.ReplicaBootstrap}
	var lines []string
	for _, r := range b.replicas {
		text, may := r.passes()
		lines = append(lines, fmt.Sprintf("%s: replicas pass through: %s", r.Listen, text))
		if may {
			lines = append(lines, fmt.Sprintf("%s: replicas get: %s", r.Listen, replicasGet(rules.Replicas(), b.Direct[r.Broker.String()])))
		}
	}
	return lines
}
