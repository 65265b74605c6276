// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package certs

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"tiergate/cmd/tiergate/servercert"
	"tiergate/config"
	"tiergate/internal/input/ciphersuite"
	"tiergate/internal/input/parse"
	"tiergate/internal/input/tlsfile"
	"tiergate/internal/input/tlsgroup"
	"tiergate/upstream/login"
)

// base is the configuration that both sides share. Kafka does not use ALPN, so there are no
// NextProtos. Kafka frames are large, so records are large from the start. With that setting
// package proxy does not clone the configuration, so its session tickets stay valid from one
// handshake to the next.
func base(oldest config.TLSVersion, suites string) *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12, DynamicRecordSizingDisabled: true}
	if oldest == config.TLSVersion13 {
		c.MinVersion = tls.VersionTLS13
	}
	ciphersuite.Apply(c, parse.List(suites))
	return c
}

// loadListener returns the TLS configuration of a listener. Each configuration has new session ticket keys, so no older
// TLS session is resumed after the CAs have changed.
func loadListener(name string, t *config.ListenerTLS, known servercert.Options) (*material, error) {
	c := base(t.MinVersion, string(t.CipherSuites))
	m := &material{config: c}
	keys, err := t.ReadKeys(config.KeyPair{CertFile: t.CertFile, KeyFile: t.KeyFile, KeyAlias: t.KeyAlias}, m.warn)
	if err != nil {
		return nil, err
	}
	pair := m.first(keys)
	used := versionsUsedAt(name)
	if err := ciphersuite.CheckKey(pair, parse.List(string(t.CipherSuites)), c.MinVersion); err != nil {
		// If no client uses the version that fails, refusing the files would only let the certificate expire.
		if !err.OtherWorks || used.of(err.Version).Load() {
			return nil, fmt.Errorf("%q: %w", t.CertFile, err)
		}
		m.failing = err
	}
	c.Certificates = []tls.Certificate{pair}
	m.chain = servercert.Sent(pair)
	m.lives = []Life{chainLife(name, m.chain, known)}
	if t.ClientCAFile != "" {
		list, err := t.ReadAuthorities(t.ClientCAFile, m.warn)
		if err != nil {
			return nil, err
		}
		c.ClientCAs = tlsfile.Pool(list)
		m.lives = append(m.lives, authoritiesLife(name, "client_ca_file", list))
	}
	if t.ClientCRLFile != "" {
		lists, err := config.ReadRevocations(t.ClientCRLFile)
		if err != nil {
			return nil, err
		}
		m.warnings = append(m.warnings, lists.Outdated(time.Now())...)
		c.VerifyConnection = func(state tls.ConnectionState) error { return lists.Check(state.VerifiedChains, time.Now()) }
	}
	used.watch(c)
	switch t.ClientAuth {
	case config.ClientAuthRequire:
		c.ClientAuth = tls.RequireAndVerifyClientCert
	case config.ClientAuthRequest:
		c.ClientAuth = tls.VerifyClientCertIfGiven
	case config.ClientAuthNone:
	}
	return m, nil
}

// loadUpstream returns the configuration of the broker side, without a server name unless one
// is configured. Sessions are not resumed: there are few brokers, and connections are long.
func loadUpstream(name string, t *config.UpstreamTLS, now time.Time) (*material, error) {
	c := base(t.MinVersion, string(t.CipherSuites))
	c.CurvePreferences = tlsgroup.IDs(tlsgroup.Split(string(t.Groups)))
	c.ServerName = string(t.ServerName)
	c.InsecureSkipVerify = t.InsecureSkipVerify //nolint:gosec // The operator has set it, and the start logs a warning.
	m := &material{config: c, stores: servercert.OwnStores(nil)}
	if t.CAFile != "" {
		list, err := t.ReadAuthorities(t.CAFile, m.warn)
		if err != nil {
			return nil, err
		}
		c.RootCAs = tlsfile.Pool(list)
		m.stores = servercert.OwnStores(list)
		if t.SkipHostnameVerification {
			anyHost := (&login.TLS{CAs: list, AnyHost: true}).Config()
			c.InsecureSkipVerify = anyHost.InsecureSkipVerify //nolint:gosec // VerifyConnection checks the chain.
			c.VerifyConnection = anyHost.VerifyConnection
		}
		m.lives = append(m.lives, authoritiesLife(name, "ca_file", list))
	}
	if t.CertFile != "" {
		keys, err := t.ReadKeys(config.KeyPair{CertFile: t.CertFile, KeyFile: t.KeyFile, KeyAlias: t.KeyAlias}, m.warn)
		if err != nil {
			return nil, err
		}
		// The Certificates field would not do: if the issuer is not in the broker's list of CAs, crypto/tls would
		// silently send no certificate.
		c.GetClientCertificate = keys.Choose
		if len(keys.All()) == 1 {
			m.chain = servercert.Sent(*keys.First())
		}
		// If the file has several keys, an expired key may be one that is never used.
		last := slices.MaxFunc(keys.All(), func(a, b *tls.Certificate) int { return a.Leaf.NotAfter.Compare(b.Leaf.NotAfter) })
		m.lives = append(m.lives, chainLife(name, servercert.Sent(*last), servercert.Options{Now: now, Stores: m.stores}))
	}
	return m, nil
}

// chainLife returns the validity of the certificate that expires first, of those that peers need.
func chainLife(name string, chain []*x509.Certificate, known servercert.Options) Life {
	return lifeOf(name, "cert_file", servercert.Judge(chain, known).Expires)
}

// authoritiesLife returns the validity of the CA in a bundle that expires last, because a bundle may hold an expiring
// CA beside its successor.
func authoritiesLife(name, key string, list []*x509.Certificate) Life {
	return lifeOf(name, key, slices.MaxFunc(list, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }))
}

func lifeOf(name, key string, c *x509.Certificate) Life {
	return Life{For: name, Key: key, Subject: c.Subject.String(), NotBefore: c.NotBefore, NotAfter: c.NotAfter}
}
