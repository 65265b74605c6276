// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"

	"tiergate/loadtest/rig/authority"
)

// The brokers' listeners behind forwarders.
const (
	withPlaintext = "FORWARDED"
	withTLS       = "TLS"
	withSASL      = "SASL"
)

// The clients log in with PLAIN. tiergate has no credentials of its own.
const (
	user        = "client"
	password    = "client-secret"
	plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule required "
)

// certificates are the CA of a run, and one certificate for all names of tiergate and the brokers.
type certificates struct {
	caFile, serverFile string
	roots              *x509.CertPool
}

func newCertificates(dir string) (*certificates, error) {
	ca, err := authority.New("client-recovery")
	if err != nil {
		return nil, err
	}
	names := append(sniNames(), forwardedName(1), forwardedName(2), seedName(1), seedName(2))
	pair, err := ca.Issue(authority.Leaf{Name: names[0], Hosts: names})
	if err != nil {
		return nil, err
	}

	c := &certificates{
		caFile:     filepath.Join(dir, "ca.pem"),
		serverFile: filepath.Join(dir, "server.pem"),
		roots:      ca.Pool(),
	}
	return c, errors.Join(os.WriteFile(c.caFile, ca.PEM(), 0o644), os.WriteFile(c.serverFile, pair.Keystore(), 0o600))
}

// securityProtocol returns the value of a client's security.protocol.
func (r route) securityProtocol() string {
	protocol := "PLAINTEXT"
	if r.tls != nil {
		protocol = "SSL"
	}
	if r.sasl {
		return "SASL_" + protocol
	}
	return protocol
}

// tlsConfig returns the configuration for a connection to an address, or nil if the route has no TLS.
func (r route) tlsConfig(address string) *tls.Config {
	if r.tls == nil {
		return nil
	}
	name, _, _ := net.SplitHostPort(address) // The dial reports an invalid address.
	return &tls.Config{RootCAs: r.tls.roots, ServerName: name}
}
