// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clusters

import (
	"cmp"
	"context"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/proxy"
	"tiergate/rewrite"
	"tiergate/upstream"
)

// dialer forwards the calls of sessions to the current client of their cluster. A session can outlive the client that
// existed when it started, because a reload may replace the client.
type dialer struct {
	current *Current
	// first is the client to use until the cluster's configuration is in force. It is used again, although closed,
	// after a reload has removed the cluster.
	first *Cluster
}

func (d *dialer) cluster() *Cluster {
	return cmp.Or(d.current.Load().find(func(c *Cluster) bool { return c.dialer == d }), d.first)
}

func (d *dialer) brokers() *upstream.Cluster { return d.cluster().Brokers }

func (d *dialer) Uploads(mode rewrite.PendingUpload) proxy.Uploads { return UploadsOf(mode, d.brokers) }

func (d *dialer) DialBootstrap(ctx context.Context) (net.Conn, error) {
	return d.brokers().DialBootstrap(ctx)
}

func (d *dialer) DialNode(ctx context.Context, nodeID int32) (net.Conn, error) {
	return d.brokers().DialNode(ctx, nodeID)
}

func (d *dialer) DialAddress(ctx context.Context, address string) (net.Conn, error) {
	return d.brokers().DialAddress(ctx, address)
}

func (d *dialer) Request(ctx context.Context, nodeID int32, req kmsg.Request) (kmsg.Response, error) {
	return d.brokers().Request(ctx, nodeID, req)
}

func (d *dialer) Nodes() []codec.Node { return d.brokers().Nodes() }

func (d *dialer) ObserveBrokers(clusterID string, brokers []codec.Node) bool {
	return d.brokers().ObserveBrokers(clusterID, brokers)
}

func (d *dialer) ObserveNodes(named ...codec.Node) { d.brokers().ObserveNodes(named...) }

func (d *dialer) CachedRemoteStorage(topic string) codec.RemoteStorage {
	return d.brokers().Storage.CachedRemoteStorage(topic)
}

func (d *dialer) ResolveRemoteStorage(ctx context.Context, topics []string) map[string]codec.RemoteStorage {
	return d.brokers().Storage.ResolveRemoteStorage(ctx, topics)
}

func (d *dialer) ObserveRemoteStorage(topics []string) {
	d.brokers().Storage.ObserveRemoteStorage(topics)
}

// Package proxy finds these methods at run time, so the compiler checks them here.
var (
	_ proxy.NamedConn     = upstream.Conn(nil)
	_ proxy.NodeConn      = upstream.Conn(nil)
	_ proxy.ShortageError = upstream.DialError(nil)
	_ proxy.ReportedError = upstream.DialError(nil)
)
