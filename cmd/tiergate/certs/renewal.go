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

// CanReplace returns an error if clients would refuse a certificate of s, but accept the one that it replaces in old.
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

// regression says why clients of a server would refuse the next certificate although they accept the old one, or
// returns nil. It does not compare the CAs, because only the clients know which ones they trust.
func (src *source) regression(old, next *material, now time.Time) error {
	if src.hosts == nil || old.unusable(now) != "" {
		return nil
	}
	why := next.unusable(now)
	hosts := src.hosts()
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
	return fmt.Errorf("the new certificate (%s) %s, so clients would refuse it: replace cert_file, or restart tiergate to use it anyway",
		next.leaf.Subject, why)
}

// unusable says why clients refuse the certificate of a server under any name, or returns "".
func (m *material) unusable(now time.Time) string {
	switch life := m.lives[0]; {
	case now.After(life.NotAfter):
		return "has expired"
	case now.Before(m.leaf.NotBefore):
		return "is not valid before " + m.leaf.NotBefore.Format(time.RFC3339)
	case !ForServers(m.leaf):
		return "lacks serverAuth in its extendedKeyUsage"
	}
	return ""
}

// ForServers reports whether the extendedKeyUsage of a certificate allows a TLS server (RFC 5280, section 4.2.1.12).
func ForServers(c *x509.Certificate) bool {
	return len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 ||
		slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}
