// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/input/textfile"
	"tiergate/internal/tcp"
	"tiergate/upstream"
	"tiergate/upstream/login"
)

// The port of `serve -b` has no TLS, even if the brokers behind it have TLS. This file explains to users what their
// clients need on that port. No client falls back to plaintext by itself, because any program could listen on the port
// and would get the password.

// probeTime bounds the requests that find out what a port speaks.
const probeTime = 5 * time.Second

// wrongProtocol explains a connection that a port without TLS has closed, because the login has TLS or
// lacks SASL. It returns nil for other errors, and for a configuration, which the advice does not fit.
func (c *Client) wrongProtocol(err error) error {
	closed := tcp.ClosedByPeer(err) || errors.Is(err, tcp.ErrClosedAtOnce)
	if c.fromFile || !closed || c.login.TLS == nil && c.login.SASL != nil {
		return nil
	}
	server, mechanisms := c.probePlaintext()
	if server == "" {
		return nil
	}
	found := "this port has no TLS"
	if len(c.servers) > 1 {
		found = server + " has no TLS"
	}
	protocol, flags := "PLAINTEXT", "leave out the --tls and --sasl flags"
	if len(mechanisms) > 0 {
		found += fmt.Sprintf(", and requires SASL (%s)", strings.Join(mechanisms, ", "))
		protocol = "SASL_PLAINTEXT"
		flags = "leave out the --tls flags"
		if c.login.SASL == nil {
			flags = "use the --sasl flags without the --tls flags, or --command-config with security.protocol=SASL_PLAINTEXT"
		}
	}
	switch file := c.flags.CommandConfig; {
	case c.login.TLS == nil && len(mechanisms) == 0:
		return nil
	case c.login.TLS != nil && !isLoopback(server):
		return fmt.Errorf(
			"%s: use a port with TLS; or, if this network may carry everything unencrypted, security.protocol=%s or no --tls flags",
			found, protocol)
	case file == "":
		return fmt.Errorf("%s: %s", found, flags)
	case len(mechanisms) == 0:
		return fmt.Errorf("%s and no SASL: leave out --command-config", found)
	case c.login.SASL == nil:
		return fmt.Errorf("%s: want security.protocol=SASL_PLAINTEXT and the keys of SASL in %s", found, file)
	default:
		local, command := plaintextCopy(file)
		return fmt.Errorf(`%s. If it is that of "tiergate serve -b", use --command-config %s, a copy that this command writes: %s`,
			found, local, command)
	}
}

// probePlaintext returns the first server that responds without TLS, or "", and the mechanisms that it
// offers. It sends no credentials.
func (c *Client) probePlaintext() (server string, mechanisms []string) {
	ctx, cancel := context.WithTimeout(context.Background(), probeTime)
	defer cancel()
	client, err := upstream.NewCommandClient(upstream.Options{BootstrapServers: c.servers, ConnectTo: c.connectTo.Lookup}, 4*probeTime)
	if err != nil {
		return "", nil
	}
	defer client.Close()
	for i, broker := range client.SeedBrokers() {
		// ApiVersions cannot be used here: kgo has already sent that request, and a port with SASL closes the
		// connection at a second one.
		req := kmsg.NewPtrSASLHandshakeRequest()
		req.Mechanism = "UNKNOWN" // the error response has the list
		if resp, err := req.RequestWith(ctx, broker); err == nil {
			return c.servers[i], resp.SupportedMechanisms
		}
	}
	return "", nil
}

func isLoopback(server string) bool {
	host, _, _ := net.SplitHostPort(server)
	ip, _ := netip.ParseAddr(host)
	return host == "localhost" || ip.IsLoopback()
}

// plaintextCopy returns a name for a copy of a properties file that uses SASL without TLS, and the shell command that
// writes the copy. The command relies on the rule that the later of two lines with the same key counts.
func plaintextCopy(file string) (name, command string) {
	name = shell.Line("local-" + filepath.Base(file))
	return name, fmt.Sprintf("(umask 077; { cat %s; echo; echo security.protocol=SASL_PLAINTEXT; } > %s)", shell.Line(textfile.Absolute(file)), name)
}

// clientHelp says what clients of a listener need besides its address, and how to try it.
func (c *Cluster) clientHelp(listener string) string {
	var text, ours, kafkas string
	if c.login.TLS != nil {
		text = "This port has no TLS; tiergate uses TLS to the brokers.\n"
	}
	switch s, f := c.login.SASL, c.flags; {
	case s == nil:
		if c.login.TLS != nil {
			text += "Clients need no TLS settings: security.protocol=PLAINTEXT.\n"
		}
	case s.Mechanism == login.GSSAPI || s.Mechanism == login.AWSMSKIAM:
		return text + fmt.Sprintf("Clients log in with their own SASL: security.protocol=SASL_PLAINTEXT.\n"+
			"With %s the brokers must accept the host name that clients connect to: use another mechanism, "+
			"or a configuration (tiergate init) with such an advertised_host.\n", s.Mechanism)
	case f.CommandConfig == "":
		text += "Clients log in with their own SASL: security.protocol=SASL_PLAINTEXT.\n"
		for _, flag := range [][2]string{
			{"mechanism", string(s.Mechanism)},
			{"username", f.SASLUsername},
			{"password-file", textfile.Absolute(f.SASLPasswordFile)},
			{"token-file", textfile.Absolute(f.SASLTokenFile)},
		} {
			if flag[1] != "" {
				ours += " --sasl-" + flag[0] + " " + shell.Line(flag[1])
			}
		}
		kafkas = " --command-config FILE"
	case c.login.TLS == nil:
		text += "Clients log in with their own SASL.\n"
		ours = " --command-config " + shell.Line(textfile.Absolute(f.CommandConfig))
		kafkas = ours
	default:
		local, command := plaintextCopy(f.CommandConfig)
		text += "Clients log in with their own SASL: security.protocol=SASL_PLAINTEXT. This writes such a file:\n  " + command + "\n"
		ours = " --command-config " + local
		kafkas = ours
	}
	return text + fmt.Sprintf("Try: tiergate offsets -b %s%s\n"+
		"Or, with the tools of Kafka 4.2 or later: kafka-get-offsets.sh --bootstrap-server %[1]s --time earliest-pending-upload%[3]s\n",
		listener, ours, kafkas)
}
