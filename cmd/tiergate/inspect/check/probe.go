// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package check finds out what clients would get with a configuration: it probes the brokers, and
// says what is wrong and what to do about it.
package check

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/cmd/tiergate/server/certs"
	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/internal/program"
	"tiergate/upstream"
)

// Report has the results of check.
type Report struct {
	// Clusters are in the order of the configuration.
	Clusters     []Cluster
	Certificates []certs.Life
	// TLS has the certificates of the listeners. If it is nil, they are not checked.
	TLS *certs.Store
	// own are notes on the configuration itself.
	own []string
	// bare is true if the user gave only brokers, and no configuration. insecureLogin then lists the insecure settings
	// of the login, and failed says why no broker can be reached.
	bare                  bool
	insecureLogin, failed []string
}

// Cluster has the results of check for one cluster.
type Cluster struct {
	cfg *config.Config
	config.NamedCluster
	// nodes are the brokers of the cluster's own list, or the bootstrap servers if the list
	// could not be requested.
	nodes []upstream.Capability
	// direct are the brokers of direct listeners, by address.
	direct map[string]upstream.Capability
	// listErr is why the broker list could not be requested.
	listErr error
	// bare is that of the Report.
	bare bool
	// gateway says why the brokers of -b must be a gateway, or is empty.
	gateway string
	// servers are the bootstrap servers, if the broker list is known.
	servers []upstream.BootstrapServer
	// unverified names the brokers whose cluster id is not known.
	unverified []string
	// tiered is why the uploaded offsets cannot be read, for brokers that do not support -5.
	tiered []error
	// configs says for which topics the service client cannot read whether they are tiered.
	configs configAccess
	// replicas are the addresses of direct listeners.
	replicas []replicaRoute
	// indistinct names brokers whose connections cannot be told apart.
	indistinct []string
	// monitor are the notes on the upload monitor, and unmonitored is the problem that it leaves partitions out.
	monitor, unmonitored []string
	// risks are the ways in which __remote_log_metadata can be lost, and risksErr says what could not be checked.
	risks    []string
	risksErr error
	// identities are the tests of upstream.tls.client_identity.
	identities []clusters.IdentityCheck
	hostACLs   hostACLs
	// login is that of the service client, and missing are the ACLs that it lacks.
	login   credential
	missing missingACLs
}

// Run checks a configuration and the brokers of its clusters. software is the version that is sent to the brokers.
// Notes on the flags and on long waits are written to notes.
func Run(ctx context.Context, source bootstrap.Source, software string, notes io.Writer) (Report, error) {
	found := Report{bare: source.File == ""}
	loaded, err := source.LoadForCheck(ctx, software, notes)
	if _, ok := errors.AsType[bootstrap.UnreachableError](err); ok {
		found.failed = strings.Split(err.Error(), "\n")
		return found, nil
	} else if err != nil {
		return found, err
	}
	cfg := loaded.Config
	current, err := clusters.Open(cfg,
		clusters.Options{Log: slog.New(slog.DiscardHandler), Software: software, Login: loaded.Login, Names: loaded.Names})
	if err != nil {
		return found, err
	}
	defer current.Close()
	set := current.Load()
	found.Certificates = set.TLS.Lives()
	found.TLS = set.TLS
	found.insecureLogin = loaded.Insecure()
	found.own = slices.Concat(cfg.Notes(), invalidNames(cfg), localPorts(listeners.Ports(cfg)))
	defer program.Waiting(notes, func() string { return "the checks of the brokers" })()
	for _, one := range set.Clusters {
		probed := probeBrokers(ctx, cfg, one)
		probed.bare = found.bare
		probed.gateway = probed.probeGateway(ctx, one, software)
		probed.probeClusterIDs(ctx, current)
		probed.login = credentialOf(one.Upstream, loaded.Login)
		probed.login.public = probed.login.shared && slices.ContainsFunc(one.Listeners, admitsAnybody)
		probed.probeACLs(ctx, one)
		probed.identities = set.CheckIdentities(ctx, one, probed.reachable())
		found.Clusters = append(found.Clusters, probed)
	}
	return found, nil
}

func probeBrokers(ctx context.Context, cfg *config.Config, of *clusters.Cluster) Cluster {
	found := Capabilities(ctx, cfg, of)
	found.indistinct = probeRouting(ctx, of.Upstream, found.known())
	found.replicas = probeReplicas(ctx, of, found.direct)
	if found.listErr == nil {
		found.servers = of.Brokers.BootstrapServers(ctx)
	}
	if found.listErr == nil {
		found.probeRestore(ctx, of)
	}
	if found.readsMetadataTopic() {
		found.tiered = of.Brokers.Tiered.Check(ctx, of.Brokers.Nodes())
	}
	if found.computes() && !found.configs.limited {
		found.configs.list(ctx, of) // An ACL may deny single topics.
	}
	return found
}

// Capabilities connects to every broker of a cluster once.
func Capabilities(ctx context.Context, cfg *config.Config, of *clusters.Cluster) Cluster {
	found := Cluster{
		cfg: cfg, NamedCluster: of.NamedCluster,
		listErr: of.Brokers.WithMechanisms(ctx, of.Brokers.BrokerList(ctx)),
		nodes:   of.Brokers.Capabilities(ctx), direct: map[string]upstream.Capability{},
	}
	for _, l := range of.Listeners {
		for _, r := range l.Direct {
			address := r.Broker.String()
			if _, ok := found.direct[address]; !ok {
				found.direct[address] = of.Brokers.CapabilityOf(ctx, address)
			}
		}
	}
	found.tiered = of.Brokers.Tiered.Faults()
	if found.computes() {
		found.configs = probeConfigs(ctx, of)
	}
	return found
}

var errNoResponseYet = errors.New("no response yet: load the page again")

// Unprobed returns what is known without a connection: the addresses of the brokers.
func Unprobed(cfg *config.Config, of config.NamedCluster, nodes []codec.Node) Cluster {
	found := Cluster{cfg: cfg, NamedCluster: of, direct: map[string]upstream.Capability{}}
	silent := func(n codec.Node) upstream.Capability {
		return upstream.Capability{
			NodeID: n.NodeID, Host: n.Host, Port: n.Port,
			Rack: n.Rack, Versions: codec.NoVersions(), Err: errNoResponseYet,
		}
	}
	for _, n := range nodes {
		found.nodes = append(found.nodes, silent(n))
	}
	for _, l := range of.Listeners {
		for _, r := range l.Direct {
			found.direct[r.Broker.String()] = silent(codec.Node{NodeID: -1, Host: r.Broker.Host, Port: int32(r.Broker.Port)})
		}
	}
	return found
}

// readsMetadataTopic reports whether -5 and -6 of a broker are computed from the topic
// __remote_log_metadata. A broker without tiered storage has no tiered topic, and so needs no reading.
func (b Cluster) readsMetadataTopic() bool {
	return slices.ContainsFunc(b.rows(), func(r brokerRow) bool {
		by, _ := supportOf(r.Capability, b.EarliestPendingUpload)
		return by == Synthesised && r.Versions.ListOffsets.Highest == codec.ListOffsetsLocal && r.RemoteStorage != codec.RemoteStorageDisabled
	})
}

// known returns the nodes of the cluster's list in the form of the node map.
func (b Cluster) known() []codec.Node {
	var nodes []codec.Node
	for _, c := range b.nodes {
		if c.NodeID >= 0 {
			nodes = append(nodes, codec.Node{NodeID: c.NodeID, Host: c.Host, Port: c.Port, Rack: c.Rack})
		}
	}
	return nodes
}
