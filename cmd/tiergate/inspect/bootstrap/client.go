// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package bootstrap connects a command to a cluster, by its flags or by a configuration file. It also
// generates a configuration that fits the cluster.
package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/cmd/tiergate/shell"
	"tiergate/config"
	"tiergate/internal/input/parse"
	"tiergate/internal/program"
	"tiergate/internal/tcp"
	"tiergate/upstream"
	"tiergate/upstream/login"
)

// minReadTime is the least time allowed for reading the files that the flags name, even if the command's timeout is
// shorter.
const minReadTime = time.Second

// Client is a Kafka client for the brokers of a command line. It explains errors in the words of that command line.
type Client struct {
	*upstream.CommandClient
	servers   []string
	security  upstream.Security
	connectTo config.ConnectTo
	// If the client is fromFile, login and flags are empty.
	fromFile bool
	flags    login.Flags
	login    login.Login
	// Note says which keys of a properties file are ignored, or is empty.
	Note string
	// WithoutRead is monitor.without_read of the file. A command then fetches no topic but __remote_log_metadata.
	WithoutRead bool

	// onlyAsJava records that a broker's certificate has the host name in a form that Java accepts and a configuration
	// does not.
	onlyAsJava atomic.Bool
	// certificateRequested records that a broker has requested the client certificate of the flags.
	certificateRequested atomic.Bool
}

// Options are the name of a client, and how long its command may take.
type Options struct {
	ClientID, Software string
	Timeout            time.Duration
	Forwards           Forwards
}

// Open returns a client that has not connected yet. The caller closes it. It reads the files of the
// flags until ctx ends, or for o.Timeout.
func Open(ctx context.Context, servers []string, flags login.Flags, o Options) (_ *Client, err error) {
	c := &Client{flags: flags}
	if c.servers, err = parse.Brokers(servers...); err != nil {
		return nil, &program.Exit{Code: program.ExitUsage, Err: fmt.Errorf("--bootstrap-servers: %w", err)}
	}
	if c.connectTo, err = o.Forwards.Mapping(); err != nil {
		return nil, err
	}
	return c, c.open(ctx, o, func() (opts upstream.Options, err error) {
		if c.login, c.Note, err = flags.Login(); err != nil {
			return opts, err
		}
		opts = upstream.Options{
			BootstrapServers: c.servers, ConnectTo: c.connectTo.Lookup,
			SASL: c.login.SASL, Names: flags.Names(), Explain: clusters.ExplainTLSAs(flags.Names()),
		}
		if c.login.TLS != nil {
			opts.TLS = c.observedTLS
		}
		return opts, nil
	})
}

// open creates the Kafka client, with the settings that read takes from files.
func (c *Client) open(ctx context.Context, o Options, read func() (upstream.Options, error)) (err error) {
	ctx, cancel := context.WithTimeout(ctx, max(o.Timeout, minReadTime))
	defer cancel()
	c.CommandClient, err = program.Read(ctx, func() (*upstream.CommandClient, error) {
		opts, err := read()
		if err != nil {
			return nil, err
		}
		c.servers = opts.BootstrapServers
		c.security = opts.Security
		opts.ClientID = o.ClientID
		opts.Version = o.Software
		opts.Explain = c.explainSilence // Explain does the rest, also for an alert that follows the handshake.
		return upstream.NewCommandClient(opts, o.Timeout)
	})
	if err == nil {
		c.Advice = c.unresolvedRemedy
	}
	return err
}

// AdminProperties stands in printed commands for the login of an administrator, which tiergate does not have.
const AdminProperties = "admin.properties"

// Tools returns the writer of commands with which Kafka's own tools reach the cluster.
func (c *Client) Tools() shell.Kafka {
	tools := shell.Kafka{Bootstrap: strings.Join(c.servers, ","), CommandConfig: c.flags.CommandConfig}
	if c.fromFile && c.isSecured() { // The login of a configuration is the gateway's, which may change nothing.
		tools.CommandConfig = AdminProperties
	}
	return tools
}

// ToolsLogin says how to give a login to the commands of Tools. It is empty if they have the user's own, or need none.
func (c *Client) ToolsLogin() string {
	switch {
	case !c.isSecured(), c.flags.CommandConfig != "":
		return ""
	case c.fromFile:
		return "The commands need the login of an administrator, not that of tiergate. Put it into " + AdminProperties + "."
	}
	return "Kafka's tools need a properties file for TLS and SASL. If you give one to tiergate with --command-config, the commands have it too."
}

func (c *Client) isSecured() bool { return c.security.TLS != nil || c.security.SASL != nil }

// explainSilence adds the likely causes to the error of a TLS handshake that has timed out.
func (c *Client) explainSilence(err error) error {
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	err = fmt.Errorf("%w; the port accepts connections, but does not respond: the broker may be frozen or overloaded", err)
	if groups := c.security.Names.Groups; groups != "" {
		return fmt.Errorf("%w; if it does serve other clients, and is behind a router, try %s", err, groups)
	}
	return err
}

// withLogHint adds a cause that only a command can have to the error of a connection that was closed at once.
func withLogHint(err error) error {
	if errors.Is(err, tcp.ErrClosedAtOnce) {
		return fmt.Errorf("%w; if this is a port of tiergate, its log has the cause", err)
	}
	return err
}

// Explain puts the error of a request into plain words. The Kafka client returns only the error of its last attempt, so
// Explain adds the errors of the other bootstrap servers, and of an advertised address that cannot be dialed.
func (c *Client) Explain(err error) error {
	explainer := login.Explainer{
		Names: c.security.Names, Plaintext: c.security.TLS == nil,
		SASL: c.security.SASL, TLS: c.security.Explain,
	}
	cause := c.controllerPort(err)
	if cause == nil {
		cause = cmp.Or(c.wrongProtocol(err), explainer.Explain(err), withLogHint(err))
	}
	servers := strings.Join(c.servers, ",")
	text := strings.Replace(cause.Error(), ": "+servers+": ", ": ", 1) // The error of a dial names its address too.
	all := fmt.Errorf("%s: %s%s%.0w", servers, text, c.forwardRemedy(err), cause)
	for _, server := range c.servers {
		if refused := c.failure(server); refused != nil && len(c.servers) > 1 {
			all = fmt.Errorf("%w\n%s: %w", all, server, cmp.Or(explainer.Explain(refused), refused))
		}
	}
	if advertised := c.anyUnreachable(); advertised != nil && (upstream.IsUnreachable(err) || errors.Is(err, context.DeadlineExceeded)) {
		all = fmt.Errorf("%w\n%w", all, advertised)
	}
	return all
}

// controllerPort explains a connection that a controller has closed. It returns nil for other errors.
func (c *Client) controllerPort(err error) error {
	if !tcp.ClosedByPeer(err) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), probeTime)
	defer cancel()
	return c.NotController(ctx)
}

// Patient is upstream.Patient.
func Patient(ctx context.Context) context.Context { return upstream.Patient(ctx) }
