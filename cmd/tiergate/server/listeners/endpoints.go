// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package listeners

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"

	"tiergate/cmd/tiergate/server/certs"
	"tiergate/codec"
	"tiergate/config"
	"tiergate/proxy"
	"tiergate/proxy/replica"
	"tiergate/rewrite"
)

// Dialer reaches the brokers of a cluster.
type Dialer interface {
	DialBootstrap(ctx context.Context) (net.Conn, error)
	DialNode(ctx context.Context, nodeID int32) (net.Conn, error)
	DialAddress(ctx context.Context, address string) (net.Conn, error)
	// Nodes returns the brokers that are known, and does not block.
	Nodes() []codec.Node
	rewrite.Nodes
	proxy.RemoteStorage
	replica.Brokers
	// Uploads is nil if -6 is never computed from __remote_log_metadata in this mode.
	Uploads(mode rewrite.PendingUpload) proxy.Uploads
}

// The modes of the PROXY protocol, by their names in the configuration. The zero values are off.
var (
	acceptProxy = map[config.ProxyProtocol]proxy.ProxyProtocol{
		config.ProxyProtocolOptional: proxy.ProxyProtocolOptional,
		config.ProxyProtocolRequired: proxy.ProxyProtocolRequired,
	}
	sendProxy = map[config.SendProxyProtocol]proxy.SendProxy{
		config.SendProxyProtocolV1: proxy.SendProxyV1,
		config.SendProxyProtocolV2: proxy.SendProxyV2,
	}
)

// Endpoints returns every listen address of a cluster, in the order of the configuration.
func Endpoints(of config.NamedCluster, to Dialer, tls *certs.Store, fallbacks *Fallbacks) []proxy.Endpoint {
	var all []proxy.Endpoint
	uploads := to.Uploads(of.EarliestPendingUpload)
	for _, l := range of.Listeners {
		rules := &rewrite.Rules{
			PendingUpload: of.EarliestPendingUpload, AnyListOffsetsVersion: of.AnyListOffsetsVersion,
			ReplicaBootstrap: of.ReplicaBootstrap, TrustMetadataManager: of.TrustMetadataManager, Uploads: uploads,
		}
		if !l.IsDirect() {
			rules.Addresses = Addresses(l)
			rules.Unmapped = l.UnmappedNodes
			rules.Nodes = nodeKeeper{to, &refusing}
		}
		for _, s := range sockets(l) {
			e := proxy.Endpoint{
				Listener: string(l.Name), Address: s.bind.String(), TLS: tls.Listener(l.Name),
				BrokerTLS: tls.Broker(of.Name), Identities: tls.Identities(of.Name),
				ProxyProtocol: acceptProxy[l.ProxyProtocol], SendProxy: sendProxy[of.Upstream.SendProxyProtocol],
				Rules: rules, RemoteStorage: to, Uploads: uploads, Brokers: to,
			}
			switch {
			case l.Kind() == config.KindSNI:
				e.Broker = "by SNI"
				e.DialName = dialByName(l, to, fallbacks)
				e.Ambiguous = ambiguousNames(l, to)
			case s.broker != "":
				e.Broker = s.broker
				e.Dial = func(ctx context.Context) (net.Conn, error) { return to.DialAddress(ctx, s.broker) }
			case s.nodeID >= 0:
				e.Broker = nodeName(s.nodeID)
				e.NodeID = &s.nodeID
				e.Dial = func(ctx context.Context) (net.Conn, error) { return to.DialNode(ctx, s.nodeID) }
			default:
				e.Broker = "bootstrap"
				e.Dial = to.DialBootstrap
			}
			all = append(all, e)
		}
	}
	return all
}

func nodeName(nodeID int32) string { return fmt.Sprintf("node %d", nodeID) }

// ExplainListen adds the remedy to an error of a failed listen.
func ExplainListen(err error) error {
	address := "the address"
	port := "PORT"
	var op *net.OpError
	if errors.As(err, &op) && op.Addr != nil {
		address = op.Addr.String()
		if _, p, splitErr := net.SplitHostPort(address); splitErr == nil {
			port = p
		}
	}
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%w\n%s is in use by another tiergate, by another program, or by an outgoing connection if the port is "+
			"in net.ipv4.ip_local_port_range. Find it with \"ss -tanp 'sport = :%s'\". Stop it, or configure another port",
			err, address, port)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("%w\nPorts below 1024 need root: configure another port, or give the binary the capability CAP_NET_BIND_SERVICE",
			err)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("%w\nNo interface of this machine has the address %s: listen on one of its addresses, or on all with 0.0.0.0 or [::]. "+
			"To set the address that is advertised to clients, use advertised_host", err, address)
	}
	return err
}
