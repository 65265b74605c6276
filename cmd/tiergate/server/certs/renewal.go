// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package certs

import (
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"tiergate/config"
	"tiergate/upstream/login"
)

// SetHosts tells the store under which hosts clients reach a listener. A renewal must stay valid for these. Call it
// before Watch.
func (s *Store) SetHosts(listener config.Name, hosts func() []string) {
	if src, ok := s.listeners[listener]; ok {
		src.hosts = hosts
	}
}

// HasServers reports whether a listener or the admin port has a certificate.
func (s *Store) HasServers() bool { return len(s.listeners) > 0 || s.admin != nil }

// CanReplace returns an error if peers would refuse a certificate of s, but accept the one that it replaces in old.
func (s *Store) CanReplace(old *Store) error {
	for _, src := range s.all {
		i := slices.IndexFunc(old.all, func(before *source) bool { return before.name == src.name })
		if i < 0 {
			continue
		}
		if err := src.regression(old.all[i].current.Load(), src.current.Load(), s.now()); err != nil {
			return fmt.Errorf("%s: %w", src.name, err)
		}
	}
	return nil
}

// Refusals describes the changed files that are not in use, for the status page.
func (s *Store) Refusals() []string {
	var list []string
	for _, src := range s.all {
		if err := src.reported.Load(); err != nil {
			list = append(list, fmt.Sprintf("%s: the changed TLS files are not in use: %v", src.name, *err))
		}
	}
	return list
}

// role is the side of a handshake that a certificate is for.
type role struct {
	usage x509.ExtKeyUsage
	// usageName is the name of usage in RFC 5280, and peers are those who verify the certificate.
	usageName, peers string
}

var (
	asServer = role{x509.ExtKeyUsageServerAuth, "serverAuth", "clients"}
	asClient = role{x509.ExtKeyUsageClientAuth, "clientAuth", "brokers"}
)

// regression says why peers would refuse the next certificate although they accept the old one, or returns nil. It does
// not compare the CAs, because only the peers know which ones they trust.
func (src *source) regression(old, next *material, now time.Time) error {
	as := asClient
	var hosts []string
	if src.hosts != nil {
		as = asServer
		hosts = src.hosts()
	}
	if old.leaf == nil || next.leaf == nil || old.unusable(as, now) != "" {
		return nil
	}
	why := next.unusable(as, now)
	lost := slices.IndexFunc(hosts, func(host string) bool {
		return old.leaf.VerifyHostname(host) == nil && next.leaf.VerifyHostname(host) != nil ||
			login.NamesHost(old.leaf, host) && !login.NamesHost(next.leaf, host)
	})
	if why == "" && lost >= 0 {
		why = fmt.Sprintf("is not valid for the advertised host %s", hosts[lost])
	}
	if why == "" {
		return nil
	}
	return fmt.Errorf("the new certificate (%s) %s, so %s would refuse it: replace cert_file, or restart tiergate to use it anyway",
		next.leaf.Subject, why, as.peers)
}

// withCertificateOf returns a copy of m that shows the certificate of old. A new CA or revocation list must not wait for
// a certificate that is held back.
func (m *material) withCertificateOf(old *material) *material {
	c := m.config.Clone()
	c.Certificates = old.config.Certificates
	c.GetClientCertificate = old.config.GetClientCertificate
	lives := slices.Clone(m.lives)
	own := slices.IndexFunc(lives, func(l Life) bool { return l.Key == "cert_file" })
	lives[own] = old.lives[own] // Both come from one tls block, so they list the same files.
	return &material{config: c, leaf: old.leaf, lives: lives, failing: old.failing}
}

// unusable says why peers refuse the certificate under any name, or returns "".
func (m *material) unusable(as role, now time.Time) string {
	switch {
	case slices.ContainsFunc(m.lives, func(l Life) bool { return l.Key == "cert_file" && now.After(l.NotAfter) }):
		return "has expired"
	case now.Before(m.leaf.NotBefore):
		return "is not valid before " + m.leaf.NotBefore.Format(time.RFC3339)
	case !as.allowedBy(m.leaf):
		return fmt.Sprintf("lacks %s in its extendedKeyUsage", as.usageName)
	}
	return ""
}

// allowedBy reports whether the extendedKeyUsage of a certificate allows the role (RFC 5280, section 4.2.1.12).
func (r role) allowedBy(c *x509.Certificate) bool {
	return len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 ||
		slices.Contains(c.ExtKeyUsage, r.usage) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// ForServers reports whether the extendedKeyUsage of a certificate allows a TLS server.
func ForServers(c *x509.Certificate) bool { return asServer.allowedBy(c) }
