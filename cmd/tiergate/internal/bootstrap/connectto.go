// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package bootstrap

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"tiergate/config"
	"tiergate/internal/input/parse"
	"tiergate/internal/input/strictyaml"
	"tiergate/internal/program"
)

// Forwards is the flag for upstream.connect_to.
type Forwards struct {
	ConnectTo []string `placeholder:"FROM=TO" help:"Dial a broker at another address than it advertises, as for a port forward: kafka-0:9092=127.0.0.1:19092. May be repeated."`
}

func (f Forwards) mapping() (config.ConnectTo, error) {
	mapping := config.ConnectTo{}
	for _, entry := range f.ConnectTo {
		var from, to config.HostPort
		advertised, dialed, _ := strings.Cut(entry, "=")
		var fromErr, toErr error
		from.Host, from.Port, fromErr = parse.Address(advertised)
		to.Host, to.Port, toErr = parse.Address(dialed)
		if fromErr != nil || toErr != nil {
			err := fmt.Errorf("invalid --connect-to %q: want HOST:PORT=HOST:PORT, the advertised address first", entry)
			return nil, &program.Exit{Code: program.ExitUsage, Err: err}
		}
		if mapping.Lookup(advertised) != advertised {
			err := fmt.Errorf("invalid --connect-to %q: %v is given twice", entry, from)
			return nil, &program.Exit{Code: program.ExitUsage, Err: err}
		}
		mapping[from] = to
	}
	return mapping, nil
}

// connectToKeys returns the lines of a configuration file, or "".
func connectToKeys(mapping config.ConnectTo) string {
	if len(mapping) == 0 {
		return ""
	}

	var lines []string
	for from, to := range mapping {
		lines = append(lines, fmt.Sprintf("    %s: %s\n", strictyaml.Quote(from.String()), strictyaml.Quote(to.String())))
	}
	slices.Sort(lines)
	return "  connect_to:\n" + strings.Join(lines, "")
}

// connectToRemedy is for an advertised address that cannot be dialed.
func (c *Client) connectToRemedy(address string) string {
	if dialed := c.connectTo.Lookup(address); dialed != address {
		return fmt.Sprintf("--connect-to leads to %s, so check that address and its port forward", dialed)
	}
	return fmt.Sprintf("if this machine reaches the broker at another address, add --connect-to %s=HOST:PORT", address)
}

// forwardRemedy is for a bootstrap server whose certificate is for another host, as it is at the local end of a port
// forward. The remedy is empty or begins with a semicolon.
func (c *Client) forwardRemedy(err error) string {
	wrong, ok := errors.AsType[x509.HostnameError](err)
	if !ok {
		return ""
	}
	for _, server := range c.servers {
		if host, _, _ := net.SplitHostPort(server); host != wrong.Host {
			continue
		}
		for from, to := range c.connectTo {
			if to.String() == server {
				return fmt.Sprintf("; use -b %v, which --connect-to leads to %v", from, to)
			}
		}
		if isLoopback(server) {
			return fmt.Sprintf("; if this is a port forward, use the broker's advertised address: -b HOST:PORT --connect-to HOST:PORT=%s", server)
		}
	}
	return ""
}
