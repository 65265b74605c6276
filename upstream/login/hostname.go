// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"crypto/tls"
	"crypto/x509"
	"net/netip"
	"slices"
	"strings"
)

// verifier returns a tls.Config.VerifyConnection that calls verifyServer.
func verifier(roots *x509.CertPool, host string) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		if err := verifyServer(state.PeerCertificates, roots, host); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
		}
		return nil
	}
}

// verifyServer verifies the chain of a server, and its name unless host is empty.
func verifyServer(sent []*x509.Certificate, roots *x509.CertPool, host string) error {
	between := x509.NewCertPool()
	for _, c := range sent[1:] {
		between.AddCert(c)
	}
	chains, err := sent[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: between})
	if err != nil || host == "" {
		return err
	}
	name := strings.ToLower(strings.TrimSuffix(host, "."))
	if err = sent[0].VerifyHostname(host); err != nil && javaMatches(sent[0], name) &&
		slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool { return permits(chain, name) }) {
		return nil
	}
	return err
}

// NamesHost reports whether a certificate is valid for a host by the rules of Go or by those of Java.
func NamesHost(c *x509.Certificate, host string) bool {
	return c.VerifyHostname(host) == nil || javaMatches(c, strings.ToLower(strings.TrimSuffix(host, ".")))
}

// javaMatches reports whether a host matches a certificate by the rules that Java has and Go lacks: the common name
// counts if there are no DNS names, and the first label may contain a star. Neither rule applies to an IP address.
// Source: sun.security.util.HostnameChecker.
func javaMatches(c *x509.Certificate, host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return false
	}
	names := c.DNSNames
	if len(names) == 0 {
		names = []string{c.Subject.CommonName}
	}
	label, domain, _ := strings.Cut(host, ".")
	return slices.ContainsFunc(names, func(name string) bool {
		pattern, rest, _ := strings.Cut(strings.ToLower(name), ".")
		prefix, suffix, wild := strings.Cut(pattern, "*")
		if !wild {
			return pattern == label && rest == domain
		}
		return rest == domain && domain != "" && len(label) >= len(prefix)+len(suffix) &&
			strings.HasPrefix(label, prefix) && strings.HasSuffix(label, suffix)
	})
}

// permits reports whether the name constraints of a chain allow a host. Go applies them only to alternative names.
func permits(chain []*x509.Certificate, host string) bool {
	within := func(domain string) bool {
		domain = strings.ToLower(domain)
		return domain == "" || host == domain || strings.HasSuffix(host, "."+strings.TrimPrefix(domain, "."))
	}
	return !slices.ContainsFunc(chain[1:], func(ca *x509.Certificate) bool {
		return slices.ContainsFunc(ca.ExcludedDNSDomains, within) ||
			len(ca.PermittedDNSDomains) > 0 && !slices.ContainsFunc(ca.PermittedDNSDomains, within)
	})
}
