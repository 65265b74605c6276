// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/cmd/tiergate/server/findings"
	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/upstream"
)

// probeClusterIDs finds the brokers whose address leads to another cluster than that of the bootstrap servers, such as a
// local Kafka at the localhost:9092 that a forwarded broker advertises. Such a broker counts as unreachable.
func (b *Cluster) probeClusterIDs(ctx context.Context, current *clusters.Current) {
	known := slices.DeleteFunc(slices.Clone(b.servers), func(s upstream.BootstrapServer) bool { return s.ClusterID == "" })
	if len(known) == 0 || slices.ContainsFunc(known, func(s upstream.BootstrapServer) bool { return s.ClusterID != known[0].ClusterID }) {
		return // A note or a problem about the bootstrap servers says so.
	}

	addresses := output.Texts(b.Known(), codec.Node.Address)
	found, err := current.ClusterIDs(ctx, b.NamedCluster, addresses)
	if err != nil {
		b.unverified = append(b.unverified, fmt.Sprintf("the cluster ids of the brokers are not verified: %v", err))
		return
	}
	for i, node := range b.Nodes {
		at := slices.IndexFunc(found, func(s upstream.BootstrapServer) bool { return strings.EqualFold(s.Address, node.Address()) })
		switch {
		case at < 0, found[at].ClusterID == known[0].ClusterID:
		case found[at].Err == nil:
			b.Nodes[i].RemoteStorageErr = nil // It is the other cluster's, and would be a second problem.
			b.Nodes[i].Err = fmt.Errorf("its address leads to a broker of the cluster %s, but bootstrap server %s belongs to the cluster %s; %s",
				found[at].ClusterID, known[0].Address, known[0].ClusterID, b.connectToRemedy(node.Address()))
		case node.Err == nil:
			b.unverified = append(b.unverified, fmt.Sprintf("the cluster id of %s is not verified: %v", findings.BrokerName(node), found[at].Err))
		}
	}
}

// connectToRemedy is for an advertised address that leads to the wrong broker.
func (b *Cluster) connectToRemedy(address string) string {
	setting, entry := "upstream.connect_to", fmt.Sprintf(`upstream.connect_to: {%q: "HOST:PORT"}`, address)
	if b.bare {
		setting, entry = "--connect-to", fmt.Sprintf("--connect-to %s=HOST:PORT", address)
	}
	if dialed := b.Upstream.ConnectTo.Lookup(address); dialed != address {
		return fmt.Sprintf("correct %s, or the port forward at %s", setting, dialed)
	}
	return fmt.Sprintf("add %s, with the address at which this machine reaches the right broker", entry)
}
