// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clusters

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/cmd/tiergate/server/listeners"
	"tiergate/config"
	"tiergate/rewrite"
	"tiergate/upstream"
	"tiergate/upstream/login"
	"tiergate/upstream/monitor"
)

// Client reaches the brokers of a cluster. A reload keeps it unless its settings change.
type Client struct {
	Brokers *upstream.Cluster
	Monitor *monitor.Monitor // nil: off

	metrics  *prometheus.Registry
	settings settings
}

// settings are the parts of a configuration that a client is made from.
type settings struct {
	cluster                                             config.Cluster
	dialTimeout, remoteStorageTimeout, handshakeTimeout config.Duration
}

func settingsOf(c *config.Config, of config.NamedCluster) settings {
	of.Listeners = nil
	of.ReplicaBootstrap = 0
	of.TrustMetadataManager = false
	of.AnyListOffsetsVersion = false
	if t := of.Upstream.TLS; t != nil {
		of.Upstream.TLS = new(*t)
		of.Upstream.TLS.ClientIdentity = nil // it is for sessions only
	}
	return settings{of.Cluster, c.Limits.DialTimeout, c.Limits.RemoteStorageTimeout, c.Limits.HandshakeTimeout}
}

// newClient returns the client for a cluster of a set. With several clusters, the name labels metrics and log lines.
func (c *Current) newClient(in *Set, of config.NamedCluster) (_ *Client, err error) {
	client := &Client{metrics: prometheus.NewRegistry(), settings: settingsOf(in.Config, of)}
	log, metrics := logOf(c.opts.Log, of), metricsOf(client.metrics, of)
	// Certificates and listeners may change without a new client.
	first := &Set{TLS: in.TLS, self: in.self}
	latest := func() *Set {
		if s := c.Load(); s.has(client) {
			return s
		}
		return first
	}
	opts := upstreamOptions(in.Config, of, c.opts.Software, log, metrics)
	opts.Security = security(in.Config, of)
	if c.opts.Names != (login.Names{}) {
		opts.Names = c.opts.Names
		opts.Explain = ExplainTLSAs(c.opts.Names)
	}
	opts.TLS = in.loginTLS
	opts.SASL = cmp.Or(opts.SASL, c.opts.Login.SASL)
	if of.Upstream.TLS != nil {
		opts.TLS = func(serverName string) *tls.Config { return latest().TLS.Broker(of.Name)(serverName) }
	}
	opts.Own = func(at netip.AddrPort) (string, bool) { return latest().self.Of(of.Name)(at) }
	if client.Brokers, err = upstream.New(opts); err != nil {
		return nil, err
	}
	if client.Monitor, err = newMonitor(of, client.Brokers, log, metrics); err != nil {
		client.Brokers.Close()
		return nil, err
	}
	return client, nil
}

func logOf(log *slog.Logger, of config.NamedCluster) *slog.Logger {
	if of.Name == "" {
		return log
	}
	return log.With("cluster", string(of.Name))
}

func metricsOf(metrics prometheus.Registerer, of config.NamedCluster) prometheus.Registerer {
	if of.Name == "" {
		return metrics
	}
	return prometheus.WrapRegistererWith(prometheus.Labels{"cluster": string(of.Name)}, metrics)
}

func upstreamOptions(
	c *config.Config, of config.NamedCluster, software string, log *slog.Logger, metrics prometheus.Registerer,
) upstream.Options {
	opts := upstream.Options{
		BootstrapServers: listeners.BootstrapServers(of),
		// One address of a name gets half of the dial timeout, so that there is time for
		// another address if the first one does not respond. 3 s are enough for a lost SYN
		// and its retransmission.
		DialTimeout:         min(time.Duration(c.Limits.DialTimeout)/2, 3*time.Second),
		RequestTimeout:      time.Duration(c.Limits.RemoteStorageTimeout),
		MetadataRefresh:     time.Duration(of.Upstream.MetadataRefresh),
		StatusTTL:           time.Duration(of.Tiering.StatusTTL),
		UnknownTTL:          time.Duration(of.Tiering.UnknownTTL),
		MaxTopics:           of.Tiering.MaxTopics,
		MaxTieredPartitions: of.Tiering.MaxTieredPartitions,
		MaxInFlightSegments: of.Tiering.MaxInFlightSegments,
		TieredTopics:        texts(of.Tiering.TieredTopics),
		LookupHost:          lookupHost(of.Upstream.Hosts),
		Version:             software, Logger: log, Registerer: metrics,
	}
	if len(of.Upstream.ConnectTo) > 0 {
		opts.ConnectTo = of.Upstream.ConnectTo.Lookup
	}
	switch of.EarliestPendingUpload {
	case rewrite.PendingUploadAuto, rewrite.PendingUploadAlways:
		opts.TieredOffsets = upstream.TieredOffsetsOnDemand
	case rewrite.PendingUploadMetadataTopic:
		opts.TieredOffsets = upstream.TieredOffsetsFromMetadataTopic
	case rewrite.PendingUploadOff:
	}
	return opts
}

// lookupHost looks up names in hosts first, and then with the system's resolver. It returns
// nil, upstream's default, if hosts is empty.
func lookupHost(hosts config.Hosts) func(context.Context, string) ([]netip.Addr, error) {
	if len(hosts) == 0 {
		return nil
	}
	return func(ctx context.Context, name string) ([]netip.Addr, error) {
		if addrs := hosts.Lookup(name); addrs != nil {
			return addrs, nil
		}
		return net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	}
}

// newMonitor returns the upload monitor of a cluster, or nil without the block monitor.
func newMonitor(of config.NamedCluster, to *upstream.Cluster, log *slog.Logger, metrics prometheus.Registerer) (*monitor.Monitor, error) {
	if of.Monitor == nil {
		return nil, nil // a nil Monitor does nothing
	}
	client, err := to.NewClient()
	if err != nil {
		return nil, err
	}
	uploads := UploadsOf(of.EarliestPendingUpload, func() *upstream.Cluster { return to })
	return monitor.New(monitor.Options{
		Topics: texts(of.Monitor.Topics), ExcludeTopics: texts(of.Monitor.ExcludeTopics), Uploads: uploads,
		Client: client, Interval: time.Duration(of.Monitor.Interval), MaxPartitions: of.Monitor.MaxPartitions,
		OverdueAfter: time.Duration(of.Monitor.OverdueAfter), FetchBudget: int64(of.Monitor.FetchBudget),
		ByTopic: of.Monitor.Series == config.SeriesTopic, MaxExportedTopics: of.Monitor.MaxExportedTopics,
		WithoutRead: of.Monitor.WithoutRead, RemoteStorage: to.Storage, Logger: log, Registerer: metrics,
	})
}

func texts[T ~string](values []T) (list []string) {
	for _, v := range values {
		list = append(list, string(v))
	}
	return list
}
