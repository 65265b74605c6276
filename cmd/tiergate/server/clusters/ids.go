// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clusters

import (
	"context"

	"tiergate/config"
	"tiergate/internal/input/parse"
	"tiergate/upstream"
)

// ClusterIDs connects to each address with the settings of a cluster, and returns the cluster id of the broker there, or
// an error. It uses a client of its own, which expects no particular cluster. Invalid addresses are left out.
func (c *Current) ClusterIDs(ctx context.Context, of config.NamedCluster, addresses []string) ([]upstream.BootstrapServer, error) {
	of.Monitor = nil
	of.Upstream.BootstrapServers = nil
	for _, address := range addresses {
		if host, port, err := parse.Address(address); err == nil {
			of.Upstream.BootstrapServers = append(of.Upstream.BootstrapServers, config.HostPort{Host: host, Port: port})
		}
	}
	client, err := c.newClient(c.Load(), of)
	if err != nil {
		return nil, err
	}
	defer client.Brokers.Close()
	return client.Brokers.BootstrapServers(ctx), nil
}
