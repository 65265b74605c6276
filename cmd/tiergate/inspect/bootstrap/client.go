// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package bootstrap connects a command to a cluster, by its flags or by a configuration file. It also
// generates a configuration that fits the cluster.
package bootstrap

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tiergate/cmd/tiergate/server/clusters"
	"tiergate/cmd/tiergate/shell"
	"tiergate/config"
	"tiergate/internal/input/parse"
	"tiergate/internal/input/tlsgroup"
	"tiergate/internal/program"
	"tiergate/internal/tcp"
	"tiergate/upstream"
	"tiergate/upstream/login"
	"tiergate/upstream/login/lockout"
	"tiergate/upstream/lookup"
)

const (
	// dialTime bounds a connection with its TLS handshake, as in kgo.
	dialTime = 10 * time.Second
	// minReadTime is the least time allowed for reading the files that the flags name, even if the command's timeout is
	// shorter.
	minReadTime = time.Second
)

// Client is a Kafka client for the brokers of a command line.
type Client struct {
	*kgo.Client
	servers   []string
	security  upstream.Security
	connectTo config.ConnectTo
	hosts     config.Hosts
	// If the client is fromFile, login and flags are empty.
	fromFile bool
	flags    login.Flags
	login    login.Login
	// Note says which keys of a properties file are ignored, or is empty.
	Note string
	// WithoutRead is monitor.without_read of the file. A command then fetches no topic but __remote_log_metadata.
	WithoutRead bool

	// responded is set once any broker has sent a frame.
	responded atomic.Bool
	brokers   brokers
	refused   sync.Map // the last error of each address that could not be dialed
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
	return c, c.open(ctx, o, func() (err error) {
		if c.login, c.Note, err = flags.Login(); err != nil {
			return err
		}
		c.security = upstream.Security{SASL: c.login.SASL, Names: flags.Names(), Explain: clusters.ExplainTLSAs(flags.Names())}
		if c.login.TLS != nil {
			c.security.TLS = c.login.TLS.ConfigFor
		}
		return nil
	})
}

// open creates the Kafka client, after read has filled in the settings that come from files.
func (c *Client) open(ctx context.Context, o Options, read func() error) error {
	reading, cancel := context.WithTimeout(ctx, max(o.Timeout, minReadTime))
	defer cancel()
	opts, err := program.Read(reading, func() ([]kgo.Opt, error) {
		if err := read(); err != nil {
			return nil, err
		}
		return c.loginOptions(ctx)
	})
	if err != nil {
		return err
	}
	if len(c.servers) > 1 {
		c.brokers.silentFor = o.Timeout / 2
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

// loginOptions returns the options for TLS and SASL. A command that continues after errors, such as
// offsets --watch, must not send a refused secret in every round.
func (c *Client) loginOptions(ctx context.Context) ([]kgo.Opt, error) {
	if c.security.SASL == nil {
		return []kgo.Opt{kgo.Dialer(c.dial)}, nil
	}
	first, err := c.security.SASL.Authenticator()
	if err != nil {
		return nil, err
	}
	guard := lockout.NewGuard(context.WithoutCancel(ctx), first.(lockout.Mechanism), c.servers, lockout.Events{})
	mechanism, err := guard.NewMechanism(c.security.SASL.Authenticator)
	if err != nil {
		return nil, err
	}
	guarded := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := c.dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return guard.Dialed(conn, address), nil
	}
	return []kgo.Opt{kgo.Dialer(guarded), kgo.SASL(mechanism)}, nil
}

// dial returns a connection for Kafka's frames.
func (c *Client) dial(ctx context.Context, network, address string) (net.Conn, error) {
	dial := c.dialTCP
	if c.security.TLS != nil {
		dial = c.dialTLS
	}
	conn, err := dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return lookup.WatchFetches(ctx, conn), nil
}

// dialTCP follows --connect-to, and treats a forwarder without a broker like a port that refuses.
func (c *Client) dialTCP(ctx context.Context, network, address string) (net.Conn, error) {
	if err := c.brokers.refusal(ctx, address); err != nil {
		return nil, err
	}
	// If packets are dropped, a request can end before its dial does.
	c.refused.Store(address, &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded})
	conn, err := c.dialHost(ctx, network, c.connectTo.Lookup(address))
	if errors.As(err, new(*net.DNSError)) && !slices.Contains(c.servers, address) {
		return nil, fmt.Errorf("%w; %s", err, c.connectToRemedy(address))
	}
	if err != nil {
		return nil, err
	}

	c.refused.Delete(address)
	if len(c.security.Preamble) > 0 {
		if _, err := conn.Write(c.security.Preamble); err != nil { // It fits into the empty buffer, so it cannot block.
			_ = conn.Close()
			return nil, err
		}
	}
	return c.unconfirmed(conn), nil
}

// dialHost follows upstream.hosts. The addresses of a name share the time for a dial.
func (c *Client) dialHost(ctx context.Context, network, address string) (conn net.Conn, err error) {
	host, port, _ := net.SplitHostPort(address)
	ips := c.hosts.Lookup(host)
	dialer := net.Dialer{Timeout: dialTime / time.Duration(max(len(ips), 1))}
	if len(ips) == 0 {
		return dialer.DialContext(ctx, network, address)
	}
	for _, ip := range ips {
		if conn, err = dialer.DialContext(ctx, network, net.JoinHostPort(ip.String(), port)); err == nil {
			break
		}
	}
	return conn, err
}

// unconfirmed makes a close without a response count like a refused dial.
func (c *Client) unconfirmed(conn net.Conn) net.Conn {
	refused := func(err error) error {
		if !c.responded.Load() && c.security.TLS == nil { // For the opposite mistake, see wrongProtocol.
			err = fmt.Errorf("%w; if the broker is running, it may require TLS (%s)", err, c.security.Names.TLS)
		}
		return fmt.Errorf("%w; if this is a port of tiergate, its log has the cause", err)
	}
	return &tcp.Unconfirmed{Conn: conn, Confirmed: func() { c.responded.Store(true) }, Refused: refused}
}

// dialTLS makes the handshake. With flags, the broker's name is checked as Java does.
func (c *Client) dialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	deadline := time.Now().Add(dialTime)
	conn, err := c.dialTCP(ctx, network, address)
	if err != nil {
		return nil, err
	}

	host, _, _ := net.SplitHostPort(address)
	secured := tls.Client(conn, c.noteRequests(c.security.TLS(host)))
	// kgo tries another broker after the timeout of a read, but not after that of a context.
	_ = conn.SetDeadline(deadline) // If it fails, so does the handshake.
	defer func() { _ = conn.SetDeadline(time.Time{}) }()
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, c.explainHandshake(err)
	}
	verifiesHost := !c.fromFile && !c.login.TLS.AnyHost && !c.login.TLS.Insecure
	if verifiesHost && secured.ConnectionState().PeerCertificates[0].VerifyHostname(host) != nil {
		c.onlyAsJava.Store(true)
	}
	// A forwarder that ends TLS finds out only now that its broker is down.
	return c.unconfirmed(secured), nil
}

// explainHandshake adds the likely causes to the error of a TLS handshake that got no response.
func (c *Client) explainHandshake(err error) error {
	switch {
	case errors.Is(err, tcp.ErrClosedAtOnce):
		return fmt.Errorf("%w%s", err, tlsgroup.Hint(c.security.Names.Groups))
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("%w; the port accepts connections, but does not respond: the broker may be frozen or overloaded", err)
		if groups := c.security.Names.Groups; groups != "" {
			return fmt.Errorf("%w; if it does serve other clients, and is behind a router, try %s", err, groups)
		}
	}
	return err
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (c *Client) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	address := net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
	c.refused.Store(address, err)
	c.brokers.noteTimeout(address, err)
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
		cause = cmp.Or(c.wrongProtocol(err), explainer.Explain(err), err)
	}
	all := fmt.Errorf("%s: %w%s", strings.Join(c.servers, ","), cause, c.forwardRemedy(err))
	for _, server := range c.servers {
		last, _ := c.refused.Load(server)
		if refused, ok := last.(error); ok && len(c.servers) > 1 {
			all = fmt.Errorf("%w\n%s: %w", all, server, cmp.Or(explainer.Explain(refused), refused))
		}
	}
	if advertised := c.anyUnreachable(); advertised != nil && (isDial(err) || errors.Is(err, context.DeadlineExceeded)) {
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
	for i, broker := range c.SeedBrokers() {
		if err := lookup.NotController(ctx, broker, c.servers[i]); err != nil {
			return err
		}
	}
	return nil
}

// Versions returns the API versions of a broker.
func (c *Client) Versions(ctx context.Context, nodeID int32) (*kversion.Versions, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	software := c.OptValues(kgo.SoftwareNameAndVersion)
	req.ClientSoftwareName = fmt.Sprint(software[0])
	req.ClientSoftwareVersion = fmt.Sprint(software[1])
	resp, err := req.RequestWith(ctx, lookup.Reconnecting{Requestor: c.Broker(int(nodeID))})
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	return kversion.FromApiVersionsResponse(resp), nil
}
