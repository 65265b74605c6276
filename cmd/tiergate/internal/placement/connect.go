// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package placement

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"syscall"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/internal/brokerfile"
	"tiergate/cmd/tiergate/internal/clusters"
	"tiergate/codec"
	"tiergate/upstream"
	"tiergate/upstream/login"
)

// Options say how to reach the cluster.
type Options struct {
	// Servers are those of -b. Without any, the broker's own address is used.
	Servers []string
	// Command is the name of the command, and Software its version.
	Command, Software string
	// Control is called for each socket. It may be nil.
	Control func(network, address string, conn syscall.RawConn) error
	// TLS returns the client's TLS for each connection, if that can be renewed. Default: the broker's Client.TLS.
	TLS func() *login.TLS
}

// Connect returns the cluster of a broker, once a broker has responded. The caller closes it.
func Connect(ctx context.Context, b *brokerfile.Broker, o Options) (*Cluster, error) {
	hint := "\nCheck that -b names the inter-broker listener of a broker that is running"
	if len(o.Servers) == 0 {
		o.Servers, hint = []string{b.Address}, fmt.Sprintf("\nIf the broker is down or starting, name the listener %s of another one with -b HOST:PORT", b.Listener)
		if b.Address == "" {
			return nil, fmt.Errorf("%s has no address for the inter-broker listener %s: name that of another broker with -b HOST:PORT", b.File, b.Listener)
		}
	}
	c, err := newCluster(b, o)
	if err != nil {
		return nil, err
	}
	if err := c.BrokerList(ctx); err != nil {
		defer c.Close()
		return nil, fmt.Errorf("%w%s", c.WithMechanisms(ctx, err), hint)
	}
	return c, nil
}

func newCluster(b *brokerfile.Broker, o Options) (*Cluster, error) {
	options := upstream.Options{BootstrapServers: o.Servers, ClientID: "tiergate-" + o.Command, Version: o.Software, Control: o.Control}
	options.SASL, options.Explain = b.Client.SASL, clusters.ExplainTLS
	if b.Client.TLS != nil {
		options.TLS = func(name string) *tls.Config {
			config := b.Client.TLS.Config()
			if o.TLS != nil {
				config = o.TLS().Config()
			}
			config.ServerName = name
			return config
		}
	}
	c := &Cluster{Self: b.ID}
	var err error
	if c.Cluster, err = upstream.New(options); err != nil {
		return nil, err
	}
	if c.Client, err = c.NewClient(); err != nil {
		c.Cluster.Close()
		return nil, err
	}
	return c, nil
}

// Close closes the connections.
func (c *Cluster) Close() {
	c.Client.Close()
	c.Cluster.Close()
}

// CheckListener checks that the broker list has the addresses from which the broker replicates.
func (c *Cluster) CheckListener(ctx context.Context, b *brokerfile.Broker) error {
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, c.Client)
	if err != nil {
		return err
	}
	if id := resp.ClusterID; id != nil && b.ClusterID != "" && *id != b.ClusterID {
		return fmt.Errorf("the log folder belongs to the cluster %q, but the bootstrap servers to %q", b.ClusterID, *id)
	}
	err = errors.New("no other broker is running, so there is no leader to copy from")
	for _, n := range resp.Brokers {
		if n.NodeID == c.Self {
			continue
		}
		address := codec.Node{Host: n.Host, Port: n.Port}.Address()
		var found upstream.InterBroker
		switch found, err = c.InterBrokerOf(ctx, address); {
		case err != nil:
			err = fmt.Errorf("cannot read the config of node %d, which needs DESCRIBE_CONFIGS on the cluster: %w", n.NodeID, err)
		case !found.Dialed:
			return fmt.Errorf("%s is not the inter-broker listener %s of node %d: use -b %s", address, found.Listener, n.NodeID, found.Advertised)
		default:
			return nil
		}
	}
	return err
}
