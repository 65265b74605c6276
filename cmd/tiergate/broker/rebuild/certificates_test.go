// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"testing"

	"tiergate/loadtest/rig/authority"
	"tiergate/proxy/identity"
	"tiergate/upstream/login"
)

func write(t *testing.T, name, content string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func issued(t *testing.T, ca *authority.Authority, leaf authority.Leaf) string {
	t.Helper()
	pair, err := ca.Issue(leaf)
	if err != nil {
		t.Fatal(err)
	}
	return write(t, "pair.pem", string(pair.Keystore()))
}

func ownTLS(t *testing.T, ca *authority.Authority, name string) *login.TLS {
	t.Helper()
	l, _, err := login.Flags{TLSCA: write(t, "ca.pem", string(ca.PEM())), TLSCert: issued(t, ca, authority.Leaf{Name: name, Hosts: []string{"kafka-3"}})}.Login()
	if err != nil {
		t.Fatal(err)
	}
	return l.TLS
}

func TestCertificateForALeader(t *testing.T) {
	ca, _ := authority.New("brokers")
	stranger, _ := authority.New("stranger")
	own, leaf := ownTLS(t, ca, "own"), authority.Leaf{Name: "supplied", Hosts: []string{"kafka-1"}}
	issuer := authority.Leaf{Name: "issuer", CA: true}
	for _, c := range []struct {
		host    string
		anyHost bool
		flags   CertificateFlags
		want    string
	}{
		{"kafka-3", false, CertificateFlags{}, "own"},
		{"kafka-1", true, CertificateFlags{}, "own"},
		{"kafka-1", false, CertificateFlags{LeaderCert: []string{issued(t, stranger, leaf), issued(t, ca, leaf)}}, "supplied"},
		{"kafka-1", false, CertificateFlags{IssuerCert: issued(t, ca, issuer)}, "tiergate rebuild"},
		{"2001:db8::1", false, CertificateFlags{IssuerCert: issued(t, ca, issuer)}, "tiergate rebuild"},
		{"kafka-1", false, CertificateFlags{}, ""},
		{"kafka-2", false, CertificateFlags{LeaderCert: []string{issued(t, ca, leaf)}}, ""},
		{"kafka-1", false, CertificateFlags{IssuerCert: issued(t, stranger, issuer)}, ""},
	} {
		all, err := readCertificates(c.flags)
		if err != nil {
			t.Fatal(err)
		}
		own.AnyHost = c.anyHost
		got := ""
		if pair, err := all.forHost(own, c.host); err == nil {
			got = pair.Leaf.Subject.CommonName
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// A star in the broker's subject must not admit the subjects that it would match as a pattern.
func TestOnlyTheBrokersSubjectGetsItsKey(t *testing.T) {
	ca, _ := authority.New("brokers")
	own := ownTLS(t, ca, "*.kafka")
	identities, err := onlyFor(own.Certificate, ca.Pool())
	if err != nil {
		t.Fatal(err)
	}
	for want, pair := range map[bool]*tls.Certificate{true: own.Certificate, false: ownTLS(t, ca, "other.kafka").Certificate} {
		subject, _ := identity.SubjectOf(pair.Leaf)
		if _, err := identities.Certificate(subject); (err == nil) != want {
			t.Errorf("%s: %v, want admitted: %t", subject, err, want)
		}
	}
}
