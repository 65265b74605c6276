// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package bootstrap reaches a cluster with nothing but the flags of a command, and makes a
// configuration that fits it.
package bootstrap

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tiergate/cmd/tiergate/internal/clusters"
	"tiergate/internal/input/parse"
	"tiergate/internal/program"
	"tiergate/upstream/login"
)

// Client is a Kafka client for the brokers of a command line.
type Client struct {
	*kgo.Client
	servers []string
	flags   login.Flags
	login   login.Login
	// Note says which keys of a properties file are ignored, or is empty.
	Note string

	refused sync.Map // the last error of each address that could not be dialed
}

// Options are the name of a client, and how long its command may take.
type Options struct {
	ClientID, Software string
	Timeout            time.Duration
}

// NewClient returns a client that has not connected yet. The caller closes it.
func NewClient(servers []string, flags login.Flags, o Options) (_ *Client, err error) {
	c := &Client{flags: flags}
	if c.servers, err = parse.Brokers(servers...); err != nil {
		return nil, &program.Exit{Code: program.ExitUsage, Err: fmt.Errorf("--bootstrap-servers: %w", err)}
	}
	if c.login, c.Note, err = flags.Login(); err != nil {
		return nil, err
	}
	opts, err := c.login.Options()
	if err != nil {
		return nil, err
	}
	c.Client, err = kgo.NewClient(append(opts,
		kgo.SeedBrokers(c.servers...),
		kgo.ClientID(o.ClientID),
		kgo.SoftwareNameAndVersion("tiergate", o.Software),
		kgo.DisableClientMetrics(),
		kgo.WithHooks(c),
		kgo.RetryTimeout(o.Timeout/2),
		// A bootstrap server that does not respond must leave time for the next one.
		kgo.RequestTimeoutOverhead(min(max(o.Timeout/4, time.Second), 10*time.Second)),
	)...)
	return c, err
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (c *Client) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	c.refused.Store(net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port))), err)
}

// Explain puts the error of a request into plain words. The client returns only that of its last
// try, so those of the other bootstrap servers are added.
func (c *Client) Explain(err error) error {
	explainer := login.Explainer{Names: c.flags.Names(), Plaintext: c.login.TLS == nil, SASL: c.login.SASL, TLS: clusters.ExplainTLS}
	all := fmt.Errorf("%s: %w", strings.Join(c.servers, ","), cmp.Or(c.wrongProtocol(err), explainer.Explain(err), err))
	for _, server := range c.servers {
		last, _ := c.refused.Load(server)
		if refused, ok := last.(error); ok && len(c.servers) > 1 {
			all = fmt.Errorf("%w\n%s: %w", all, server, cmp.Or(explainer.Explain(refused), refused))
		}
	}
	return all
}

// Versions returns the API versions of a broker.
func (c *Client) Versions(ctx context.Context, nodeID int32) (*kversion.Versions, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	software := c.OptValues(kgo.SoftwareNameAndVersion)
	req.ClientSoftwareName, req.ClientSoftwareVersion = fmt.Sprint(software[0]), fmt.Sprint(software[1])
	resp, err := req.RequestWith(ctx, c.Broker(int(nodeID)))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	return kversion.FromApiVersionsResponse(resp), nil
}
