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

	"tiergate/config/loginconfig"
	"tiergate/upstream"
)

// Forwards is the flag for upstream.connect_to.
type Forwards = loginconfig.Forwards

// failure is Failure for a text that already names the address.
func (c *Client) failure(address string) error {
	err := c.Failure(address)
	if err == nil {
		return nil
	}
	text := strings.TrimPrefix(err.Error(), "unable to dial: ") // kgo's words
	return withLogHint(fmt.Errorf("%s%.0w", strings.TrimPrefix(text, address+": "), err))
}

// dialFailure returns why no broker accepts connections at an address, or nil.
func (c *Client) dialFailure(address string) error {
	if err := c.failure(address); upstream.IsUnreachable(err) {
		return err
	}
	return nil
}

// Unreachable returns an error with the remedy if the last dial of an advertised address has failed, and otherwise nil.
func (c *Client) Unreachable(address string) error {
	err := c.dialFailure(address)
	if err == nil || slices.Contains(c.servers, address) {
		return nil
	}
	return fmt.Errorf("%s: this advertised address cannot be reached (%w); %s", address, err, c.connectToRemedy(address))
}

// anyUnreachable is Unreachable for any address. One example is enough, and a cluster may have thousands.
func (c *Client) anyUnreachable() error {
	for address := range c.Dialed {
		if err := c.Unreachable(address); err != nil {
			return err
		}
	}
	return nil
}

// unresolvedRemedy is for an address whose name cannot be resolved. The remedy is empty or begins with a semicolon.
func (c *Client) unresolvedRemedy(address string) string {
	if slices.Contains(c.servers, address) {
		return ""
	}
	return "; " + c.connectToRemedy(address)
}

// connectToRemedy is for an advertised address that cannot be dialed.
func (c *Client) connectToRemedy(address string) string {
	setting, entry := "--connect-to", fmt.Sprintf(" %s=HOST:PORT", address)
	if c.fromFile {
		setting = "upstream.connect_to"
		entry = fmt.Sprintf(`: {%q: "HOST:PORT"}`, address)
	}
	if dialed := c.connectTo.Lookup(address); dialed != address {
		return fmt.Sprintf("%s leads to %s, so check that address and its port forward", setting, dialed)
	}
	return "if this machine reaches the broker at another address, add " + setting + entry
}

// forwardRemedy is for a bootstrap server whose certificate is for another host, as it is at the local end of a port
// forward. The remedy is empty or begins with a semicolon.
func (c *Client) forwardRemedy(err error) string {
	wrong, ok := errors.AsType[x509.HostnameError](err)
	if !ok || c.fromFile {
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
