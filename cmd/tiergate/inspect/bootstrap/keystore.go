// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package bootstrap

import (
	"crypto/tls"
	"errors"
	"fmt"

	"tiergate/config/loginconfig"
	"tiergate/internal/program"
)

// A properties file often names a key store although it logs in with SASL. tiergate guards every client certificate, so this
// file finds out whether the brokers use it at all.

// observedTLS returns the settings of the flags for one handshake, which check the broker's name as Java does. They record
// what a generated configuration must know about that handshake.
func (c *Client) observedTLS(host string) *tls.Config {
	settings := c.noteRequests(c.login.TLS.ConfigFor(host))
	if c.login.TLS.AnyHost || c.login.TLS.Insecure {
		return settings
	}
	verify := settings.VerifyConnection
	settings.VerifyConnection = func(state tls.ConnectionState) error {
		err := verify(state)
		if err == nil && state.PeerCertificates[0].VerifyHostname(host) != nil {
			c.onlyAsJava.Store(true)
		}
		return err
	}
	return settings
}

// noteRequests makes the settings of one handshake record a request for the client certificate of the flags.
func (c *Client) noteRequests(settings *tls.Config) *tls.Config {
	if !loginconfig.HasCertificate(c.login) {
		return settings
	}
	choose := settings.GetClientCertificate
	settings.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		c.certificateRequested.Store(true)
		switch own := c.login.TLS.Certificate; {
		case choose != nil:
			return choose(request)
		case request.SupportsCertificate(own) == nil:
			return own, nil
		}
		return &tls.Certificate{}, nil // As crypto/tls does, let the broker decide without one.
	}
	return settings
}

// unusedCertificate says how to remove a client certificate that no broker has requested. It is empty if there is none.
func (c *Cluster) unusedCertificate() string {
	if c.certificateRequested || !loginconfig.HasCertificate(c.login) {
		return ""
	}
	remedy := "leave out --tls-cert and --tls-key"
	if c.flags.TLSCert == "" {
		remedy = fmt.Sprintf("remove the key store (ssl.keystore.*) from %s", c.flags.CommandConfig)
	}
	return "the brokers request no client certificate, so the login does not need its own: " + remedy + ", and nothing about client certificates is left to choose"
}

// blameUnusedCertificate puts the simplest remedy in front of an error that demands more flags.
func (c *Cluster) blameUnusedCertificate(err error) error {
	exit, ok := errors.AsType[*program.Exit](err)
	if unused := c.unusedCertificate(); ok && unused != "" {
		return &program.Exit{Code: exit.Code, Err: fmt.Errorf("%s\n%w", unused, exit.Err)}
	}
	return err
}
