// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/cmd/tiergate/certs"
	"tiergate/config"
	"tiergate/proxy"
	"tiergate/rewrite"
	"tiergate/upstream"
	"tiergate/upstream/login"
	"tiergate/upstream/monitor"
)

// cluster is a cluster of the configuration, and the client that reaches its brokers.
type cluster struct {
	config.NamedCluster
	brokers *upstream.Cluster
	monitor *monitor.Monitor // nil: off
	// metrics are those of brokers.
	metrics *prometheus.Registry
	// made is what brokers was made from.
	made clientSettings
	// around is what brokers needs of the configuration in force.
	around *atomic.Pointer[surroundings]
	// latest is the client for sessions. The clusters that follow one another have the same.
	latest *latest
}

// clientSettings are the parts of a configuration that a client is made from.
type clientSettings struct {
	cluster                                             config.Cluster // without listeners and the mode for replicas
	dialTimeout, remoteStorageTimeout, handshakeTimeout config.Duration
}

// surroundings are the parts that may change without a new client.
type surroundings struct {
	tls *certs.Store
	own *own
}

// clusters are all of a configuration, in its order.
type clusters []*cluster

// newClusters returns the clusters of a configuration. They do not connect before start. The
// caller closes them.
func newClusters(c *config.Config, tls *certs.Store, log *slog.Logger) (clusters, error) {
	return clusters(nil).next(c, &surroundings{tls, newOwn(c)}, log)
}

// next returns the clusters of a new configuration. A client whose settings are the same is
// kept, with all that it knows. Afterwards next.use or next.abandon is called.
func (all clusters) next(c *config.Config, around *surroundings, log *slog.Logger) (clusters, error) {
	var next clusters
	for _, of := range c.All() {
		one := &cluster{NamedCluster: of, latest: &latest{}, made: clientSettings{
			of.Cluster, c.Limits.DialTimeout, c.Limits.RemoteStorageTimeout, c.Limits.HandshakeTimeout,
		}}
		one.made.cluster.Listeners, one.made.cluster.ReplicaBootstrap = nil, 0
		before := all.before(of)
		if before != nil {
			one.latest = before.latest
		}
		if before != nil && reflect.DeepEqual(before.made, one.made) {
			one.brokers, one.monitor, one.metrics, one.around = before.brokers, before.monitor, before.metrics, before.around
		} else if err := one.connect(c, around, log); err != nil {
			next.abandon(all)
			return nil, err
		}
		if before == nil {
			one.latest.client.Store(one.brokers)
		} else if one.brokers != before.brokers {
			one.brokers.Inherit(before.brokers)
		}
		next = append(next, one)
	}
	return next, nil
}

// before returns the cluster that was there before a new configuration, or nil. Two lists of
// bootstrap servers without a common one are those of two clusters.
func (all clusters) before(of config.NamedCluster) *cluster {
	for _, one := range all {
		if one.Name == of.Name && slices.ContainsFunc(one.Upstream.BootstrapServers, func(a config.HostPort) bool {
			return slices.Contains(of.Upstream.BootstrapServers, a)
		}) {
			return one
		}
	}
	return nil
}

// connect makes the client. With several clusters, the name labels metrics and log lines.
func (one *cluster) connect(c *config.Config, around *surroundings, log *slog.Logger) (err error) {
	one.metrics, one.around = prometheus.NewRegistry(), &atomic.Pointer[surroundings]{}
	one.around.Store(around)
	metrics := prometheus.Registerer(one.metrics)
	if one.Name != "" {
		log = log.With("cluster", string(one.Name))
		metrics = prometheus.WrapRegistererWith(prometheus.Labels{"cluster": string(one.Name)}, metrics)
	}
	opts := upstreamOptions(c, one.NamedCluster, log, metrics)
	opts.Security = security(c, one.NamedCluster)
	if one.Upstream.TLS != nil {
		opts.TLS = func(serverName string) *tls.Config { return one.around.Load().tls.Broker(one.Name)(serverName) }
	}
	opts.Own = func(at netip.AddrPort) (string, bool) { return one.around.Load().own.of(one.Name)(at) }
	if one.brokers, err = upstream.New(opts); err != nil {
		return err
	}
	if one.monitor, err = newMonitor(one.NamedCluster, one.brokers, log, metrics); err != nil {
		one.brokers.Close()
	}
	return err
}

// use lets sessions use the clients, and closes those of before that are not among them.
func (all clusters) use(before clusters, around *surroundings) {
	for _, one := range all {
		one.around.Store(around)
		one.latest.use(one.brokers)
	}
	before.abandon(all)
}

// abandon closes the clients that other does not have.
func (all clusters) abandon(other clusters) {
	for _, one := range all {
		if !slices.ContainsFunc(other, func(o *cluster) bool { return o.brokers == one.brokers }) {
			one.monitor.Close()
			one.brokers.Close()
		}
	}
}

func (all clusters) start(ctx context.Context) {
	for _, one := range all {
		one.brokers.Start(ctx)
		one.monitor.Start()
	}
}

func (all clusters) close() { all.abandon(nil) }

// ready returns an error that names the clusters without a reachable broker, or nil.
func (all clusters) ready() error {
	var faults []error
	for _, one := range all {
		faults = append(faults, one.named(one.brokers.Ready()))
	}
	return errors.Join(faults...)
}

// serving returns nil if a broker of any cluster can be reached. A load balancer must not take the
// clients of all clusters away because one is down.
func (all clusters) serving() error {
	if slices.ContainsFunc(all, func(one *cluster) bool { return one.brokers.Ready() == nil }) {
		return nil
	}
	return all.ready()
}

// named adds the name of the cluster to an error, if there are several clusters.
func (one *cluster) named(err error) error {
	if err == nil || one.Name == "" {
		return err
	}
	return fmt.Errorf("cluster %q: %w", one.Name, err)
}

// known reports whether the broker list of every cluster is known.
func (all clusters) known() bool {
	for _, one := range all {
		if len(one.brokers.Nodes()) == 0 {
			return false
		}
	}
	return true
}

// rows is the map of addresses of all clusters.
func (all clusters) rows() []mapRow {
	var rows []mapRow
	for _, one := range all {
		rows = append(rows, nodeMap(one.NamedCluster, one.brokers.Nodes())...)
	}
	return rows
}

// security returns how the service client connects to brokers.
func security(c *config.Config, of config.NamedCluster) upstream.Security {
	s := upstream.Security{
		Explain:          explainBrokerTLS,
		HandshakeTimeout: time.Duration(c.Limits.HandshakeTimeout),
		Preamble:         localHeader(of.Upstream.SendProxyProtocol),
	}
	if sasl := of.Upstream.SASL; sasl != nil {
		s.SASL = authentication(sasl)
	}
	return s
}

func explainBrokerTLS(err error) error { return proxy.ExplainTLS(proxy.PeerBroker, err) }

// authentication returns how the service client authenticates.
func authentication(of *config.SASL) *login.SASL {
	s := &login.SASL{
		Mechanism: login.Mechanism(of.Mechanism), Username: string(of.Username), Password: of.Password,
		TokenFile: string(of.TokenFile), TokenEndpoint: string(of.TokenEndpoint),
	}
	for _, scope := range of.Scopes {
		s.Scopes = append(s.Scopes, string(scope))
	}
	s.Extensions = map[string]string{}
	for _, e := range of.Extensions {
		name, value := e.Split()
		s.Extensions[name] = value
	}
	return s
}

// localHeader is the PROXY protocol header of tiergate's own connections, which belong to no
// client: UNKNOWN in version 1, and the command LOCAL in version 2 (sections 2.1 and 2.2 of
// HAProxy's proxy-protocol.txt).
func localHeader(version config.SendProxyProtocol) []byte {
	switch version {
	case config.SendProxyProtocolV1:
		return []byte("PROXY UNKNOWN\r\n")
	case config.SendProxyProtocolV2:
		return []byte("\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00")
	case config.SendProxyProtocolOff:
	}
	return nil
}

func upstreamOptions(c *config.Config, of config.NamedCluster, log *slog.Logger, metrics prometheus.Registerer) upstream.Options {
	opts := upstream.Options{
		BootstrapServers: texts(of.Upstream.BootstrapServers),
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
		LookupHost:          lookupHost(of.Upstream.Hosts),
		Version:             readBuild().software(),
		Logger:              log,
		Registerer:          metrics,
	}
	if of.EarliestPendingUpload == rewrite.PendingUploadMetadataTopic {
		opts.TieredOffsets = upstream.TieredOffsetsFromMetadataTopic
	}
	for _, topic := range of.Tiering.TieredTopics {
		opts.TieredTopics = append(opts.TieredTopics, string(topic))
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
