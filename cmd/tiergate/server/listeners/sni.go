// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package listeners

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/config"
)

// dialByName returns a function that dials the broker that the server name of a TLS handshake selects.
func dialByName(l config.Listener, to Dialer, fallbacks *Fallbacks) func(context.Context, string) (net.Conn, error) {
	fallbacks.Count.WithLabelValues(string(l.Name)) // export the series from the start
	names := nodeNames(l)
	return func(ctx context.Context, serverName string) (net.Conn, error) {
		if nodeID, ok := names.Node(serverName); ok {
			return to.DialNode(ctx, nodeID)
		}
		if !isBootstrapName(l, serverName) {
			fallbacks.add(l, serverName)
		}
		return to.DialBootstrap(ctx)
	}
}

// ambiguousNames returns a function for proxy.Endpoint.Ambiguous. An unknown name is not refused in the handshake,
// because a client that bootstraps at an IP address sends none, and then uses the nodes' names.
func ambiguousNames(l config.Listener, to Dialer) func(string) bool {
	names := nodeNames(l)
	return func(serverName string) bool {
		_, isNode := names.Node(serverName)
		return !isNode && !isBootstrapName(l, serverName) && len(to.Nodes()) > 1
	}
}

func isBootstrapName(l config.Listener, serverName string) bool {
	return strings.EqualFold(serverName, strings.TrimSuffix(string(l.SNI.BootstrapHost), "."))
}

// Fallbacks counts clients whose TLS handshake has no server name, or an unknown one. They
// get a bootstrap connection.
type Fallbacks struct {
	log    *slog.Logger
	warned sync.Map // listener names
	Count  *prometheus.CounterVec
}

// NewFallbacks returns a counter, which the caller registers.
func NewFallbacks(log *slog.Logger) *Fallbacks {
	return &Fallbacks{log: log, Count: prometheus.NewCounterVec(prometheus.CounterOpts{
		Namespace: "tiergate", Name: "sni_fallbacks_total",
		Help: "Connections to a listener with sni whose TLS handshake had no server name or an unknown one; they got a bootstrap connection.",
	}, []string{"listener"})}
}

// Keep forgets the listeners that have no sni in a new configuration.
func (s *Fallbacks) Keep(cfg *config.Config) {
	kept := map[config.Name]bool{}
	for _, l := range All(cfg) {
		kept[l.Name] = l.Kind() == config.KindSNI
	}
	for key := range s.warned.Range {
		if name := key.(config.Name); !kept[name] {
			s.warned.Delete(name)
			s.Count.DeleteLabelValues(string(name))
		}
	}
}

// add counts a client, and logs the first one of each listener.
func (s *Fallbacks) add(l config.Listener, serverName string) {
	s.Count.WithLabelValues(string(l.Name)).Inc()
	if _, before := s.warned.LoadOrStore(l.Name, struct{}{}); before {
		return
	}
	s.log.Warn("the server name (SNI) in a client's TLS handshake is missing or unknown: the client is connected to any broker, and may not reach "+
		"the leaders of its partitions; clients without SNI need a listener with a port for each node; "+
		"further clients are counted in tiergate_sni_fallbacks_total, not logged",
		"listener", l.Name, "server_name", serverName, "wanted", l.SNI.NodeHost.String()+" or "+string(l.SNI.BootstrapHost))
}
