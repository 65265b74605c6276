// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package findings probes the brokers of a configuration, and words the problems that both "tiergate check" and the
// status page report.
package findings

import (
	"context"
	"errors"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/upstream"
)

// Cluster is what one connection to each broker shows of a cluster.
type Cluster struct {
	Config *config.Config
	config.NamedCluster
	// Nodes are the brokers of the cluster's own list, or the bootstrap servers if the list
	// could not be requested.
	Nodes []upstream.Capability
	// Direct are the brokers of direct listeners, by address.
	Direct map[string]upstream.Capability
	// ListErr is why the broker list could not be requested.
	ListErr error
	// TieredFaults is why the uploaded offsets cannot be read, for brokers that do not support -5.
	TieredFaults []error
	// configs says for which topics the service client cannot read whether they are tiered.
	configs configAccess
}

// Capabilities connects to every broker of a cluster once.
func Capabilities(ctx context.Context, cfg *config.Config, of *clusters.Cluster) Cluster {
	found := Cluster{
		Config: cfg, NamedCluster: of.NamedCluster,
		ListErr: of.Brokers.WithMechanisms(ctx, of.Brokers.BrokerList(ctx)),
		Nodes:   of.Brokers.Capabilities(ctx), Direct: map[string]upstream.Capability{},
	}
	for _, l := range of.Listeners {
		for _, r := range l.Direct {
			address := r.Broker.String()
			if _, ok := found.Direct[address]; !ok {
				found.Direct[address] = of.Brokers.CapabilityOf(ctx, address)
			}
		}
	}
	found.TieredFaults = of.Brokers.Tiered.Faults()
	if found.Computes() {
		found.configs = probeConfigs(ctx, of)
	}
	return found
}

var errNoResponseYet = errors.New("no response yet: load the page again")

// Unprobed returns what is known without a connection: the addresses of the brokers.
func Unprobed(cfg *config.Config, of config.NamedCluster, nodes []codec.Node) Cluster {
	found := Cluster{Config: cfg, NamedCluster: of, Direct: map[string]upstream.Capability{}}
	silent := func(n codec.Node) upstream.Capability {
		return upstream.Capability{
			NodeID: n.NodeID, Host: n.Host, Port: n.Port,
			Rack: n.Rack, Versions: codec.NoVersions(), Err: errNoResponseYet,
		}
	}
	for _, n := range nodes {
		found.Nodes = append(found.Nodes, silent(n))
	}
	for _, l := range of.Listeners {
		for _, r := range l.Direct {
			found.Direct[r.Broker.String()] = silent(codec.Node{NodeID: -1, Host: r.Broker.Host, Port: int32(r.Broker.Port)})
		}
	}
	return found
}

// Known returns the nodes of the cluster's list in the form of the node map.
func (b Cluster) Known() []codec.Node {
	var nodes []codec.Node
	for _, c := range b.Nodes {
		if c.NodeID >= 0 {
			nodes = append(nodes, codec.Node{NodeID: c.NodeID, Host: c.Host, Port: c.Port, Rack: c.Rack})
		}
	}
	return nodes
}
