// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"context"
	"fmt"
	"net"
	"time"

	"tiergate/codec"
	"tiergate/config"
)

// resolveTime bounds the lookups of all brokers' names.
const resolveTime = 10 * time.Second

// probeRouting finds brokers behind a router that chooses by SNI, if server_name gives all connections the same SNI.
// Asking the brokers would not be enough, since each connection may reach the right one by chance.
func probeRouting(ctx context.Context, upstream config.Upstream, nodes []codec.Node) []string {
	if upstream.TLS == nil || upstream.TLS.ServerName == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTime)
	defer cancel()

	reached := map[string]int32{}
	for _, n := range nodes {
		host, port, _ := net.SplitHostPort(upstream.ConnectTo.Lookup(n.Address()))
		ips := upstream.Hosts.Lookup(host)
		if ips == nil {
			ips, _ = net.DefaultResolver.LookupNetIP(ctx, "ip", host) // A failure is reported with the broker.
		}
		for _, ip := range ips {
			at := net.JoinHostPort(ip.Unmap().String(), port)
			if first, taken := reached[at]; taken && first != n.NodeID {
				return []string{fmt.Sprintf("nodes %d and %d are both reached at %s, and upstream.tls.server_name gives all "+
					"connections the same SNI, so clients reach the wrong broker: remove server_name", first, n.NodeID, at)}
			}
			reached[at] = n.NodeID
		}
	}
	return nil
}
