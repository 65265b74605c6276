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
	"tiergate/cmd/tiergate/server/findings"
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
	findings.Cluster
	// bare is that of the Report.
	bare bool
	// gateway says why the brokers of -b must be a gateway, or is empty.
	gateway string
	// servers are the bootstrap servers, if the broker list is known.
	servers []upstream.BootstrapServer
	// unverified names the brokers whose cluster id is not known.
	unverified []string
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
	found := Cluster{Cluster: findings.Capabilities(ctx, cfg, of)}
	found.indistinct = probeRouting(ctx, of.Upstream, found.Known())
	found.replicas = probeReplicas(ctx, of, found.Direct)
	if found.ListErr == nil {
		found.servers = of.Brokers.BootstrapServers(ctx)
	}
	if found.ListErr == nil {
		found.probeRestore(ctx, of)
	}
	if found.readsMetadataTopic() {
		found.TieredFaults = of.Brokers.Tiered.Check(ctx, of.Brokers.Nodes())
	}
	found.ProbeEachTopic(ctx, of)
	return found
}

// readsMetadataTopic reports whether -5 and -6 of a broker are computed from the topic
// __remote_log_metadata. A broker without tiered storage has no tiered topic, and so needs no reading.
func (b Cluster) readsMetadataTopic() bool {
	return slices.ContainsFunc(b.Rows(), func(r findings.Row) bool {
		by, _ := findings.SupportOf(r.Capability, b.EarliestPendingUpload)
		return by == findings.Synthesised && r.Versions.ListOffsets.Highest == codec.ListOffsetsLocal && r.RemoteStorage != codec.RemoteStorageDisabled
	})
}
