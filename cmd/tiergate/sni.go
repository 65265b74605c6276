// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/config"
	"tiergate/rewrite"
)

// byName dials the broker that the server name of the TLS handshake selects.
type byName struct {
	to        dialer
	listener  config.Listener
	names     rewrite.NodeNames
	fallbacks *sniFallbacks
}

// dial is a proxy.Endpoint's DialName.
func (b *byName) dial(ctx context.Context, serverName string) (net.Conn, error) {
	if nodeID, ok := b.names.Node(serverName); ok {
		return b.to.DialNode(ctx, nodeID)
	}
	if !strings.EqualFold(serverName, strings.TrimSuffix(string(b.listener.SNI.BootstrapHost), ".")) {
		b.fallbacks.add(b.listener, serverName)
	}
	return b.to.DialBootstrap(ctx)
}

// sniFallbacks counts clients whose TLS handshake has no server name, or an unknown one. They
// get a bootstrap connection.
type sniFallbacks struct {
	log    *slog.Logger
	warned sync.Map // listener names
	count  *prometheus.CounterVec
}

func newSNIFallbacks(log *slog.Logger) *sniFallbacks {
	return &sniFallbacks{log: log, count: prometheus.NewCounterVec(prometheus.CounterOpts{
		Namespace: "tiergate", Name: "sni_fallbacks_total",
		Help: "Connections to a listener with sni whose TLS handshake had no server name or an unknown one; they got a bootstrap connection.",
	}, []string{"listener"})}
}

// keep forgets the listeners that have no sni in a new configuration.
func (s *sniFallbacks) keep(cfg *config.Config) {
	kept := map[config.Name]bool{}
	for _, of := range cfg.All() {
		for _, l := range of.Listeners {
			kept[l.Name] = l.Kind() == config.KindSNI
		}
	}
	for key := range s.warned.Range {
		if name := key.(config.Name); !kept[name] {
			s.warned.Delete(name)
			s.count.DeleteLabelValues(string(name))
		}
	}
}

// add counts a client, and logs the first one of each listener.
func (s *sniFallbacks) add(l config.Listener, serverName string) {
	s.count.WithLabelValues(string(l.Name)).Inc()
	if _, before := s.warned.LoadOrStore(l.Name, struct{}{}); before {
		return
	}
	s.log.Warn("the server name (SNI) in a client's TLS handshake is missing or unknown: the client is connected to any broker, and may not reach "+
		"the leaders of its partitions; clients without SNI need a listener with a port for each node; "+
		"further clients are counted in tiergate_sni_fallbacks_total, not logged",
		"listener", l.Name, "server_name", serverName, "wanted", l.SNI.NodeHost.String()+" or "+string(l.SNI.BootstrapHost))
}
