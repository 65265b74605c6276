// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/twmb/franz-go/pkg/sasl"

	"tiergate/config"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
	"tiergate/upstream/login"
)

// access has what a client needs to connect: the addresses, TLS and SASL.
type access struct {
	bootstrap []string
	connectTo config.ConnectTo
	tls       *tls.Config    // nil: plaintext
	sasl      sasl.Mechanism // nil: none
}

// access returns the settings for direct connections to the brokers.
func (c *cluster) access() access {
	return access{bootstrap: c.bootstrap, connectTo: c.spec.connectTo, tls: c.tls, sasl: c.sasl}
}

// access returns the settings for connections through the target. A tiergate that the run starts has plaintext
// listeners, passes SASL through, and follows --connect-to itself.
func (t *target) access() access {
	if t.spec.Kind == report.TargetTiergate {
		return access{bootstrap: t.bootstrap, sasl: t.cluster.sasl}
	}
	a := t.cluster.access()
	a.bootstrap = t.bootstrap
	if t.spec.gateway != nil {
		a.tls, a.sasl = t.tls, t.sasl
	}
	return a
}

// credentials returns how clients with a login connect. Each result is nil if the login does not have it.
func credentials(as login.Login) (settings *tls.Config, mechanism sasl.Mechanism, err error) {
	if as.TLS != nil {
		settings = as.TLS.Config()
	}
	if as.SASL != nil {
		mechanism, err = as.SASL.Authenticator()
	}
	return settings, mechanism, err
}

// tlsFor returns the TLS settings for an advertised address, or nil. The certificate must be for the advertised host,
// whichever address is dialed.
func (a access) tlsFor(address string) *tls.Config {
	if a.tls == nil {
		return nil
	}
	c := a.tls.Clone()
	c.ServerName, _, _ = net.SplitHostPort(address)
	return c
}

// dialConn opens a connection for kgo.
func (a access) dialConn(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: dialTimeout}
	if a.tls == nil {
		return dialer.DialContext(ctx, network, a.connectTo.Lookup(address))
	}
	return (&tls.Dialer{NetDialer: dialer, Config: a.tlsFor(address)}).DialContext(ctx, network, a.connectTo.Lookup(address))
}

// dial opens a raw connection.
func (a access) dial(ctx context.Context, address string) (*kafka.Conn, error) {
	conn, err := kafka.DialTLS(ctx, a.connectTo.Lookup(address), clientID, a.tlsFor(address))
	if err != nil || a.sasl == nil {
		return conn, err
	}
	if _, err = conn.Authenticate(ctx, kafka.SASLHandshakeV1, a.sasl); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}
