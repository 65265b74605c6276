// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"testing"
	"time"

	"tiergate/internal/input/tlsfile"
	"tiergate/loadtest/rig/authority"
	"tiergate/test/kit/stand"
)

// A new list takes effect when its file alone changes. A damaged one leaves the last in force.
func TestRotationOfRevocations(t *testing.T) {
	ca := newAuthority(t, "ca")
	alice := issueLeaf(t, ca, authority.Leaf{Name: "alice"})
	list := func(revoked ...authority.Pair) []byte {
		text, err := ca.Revoke(time.Now(), revoked...)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	b := newBed(t, "", "    tls: {cert_file: server.pem, client_ca_file: ca.pem, client_crl_file: ca.crl}\n", map[string][]byte{
		"server.pem": issue(t, ca, "server", 20).Keystore(), "ca.pem": ca.PEM(), "ca.crl": list(),
	})
	chains, err := alice.Certificate.Verify(x509.VerifyOptions{Roots: ca.Pool()})
	if err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		file []byte
		want error
	}{{list(), nil}, {list(alice), tlsfile.ErrRevocation}, {list()[:100], tlsfile.ErrRevocation}, {list(), nil}} {
		b.write("ca.crl", step.file)
		b.poll()
		if err := b.Listener("clients")().VerifyConnection(tls.ConnectionState{VerifiedChains: chains}); !errors.Is(err, step.want) {
			t.Errorf("step %d: error %v, want %v", i, err, step.want)
		}
	}
}

// A client is revoked while the listener's renewed certificate is held back.
func TestRevocationBesideHeldRenewal(t *testing.T) {
	ca := newAuthority(t, "ca")
	alice := issueLeaf(t, ca, authority.Leaf{Name: "alice"})
	none, err := ca.Revoke(time.Now())
	stand.Must(t, err)
	revoked, err := ca.Revoke(time.Now(), alice)
	stand.Must(t, err)
	chains, err := alice.Certificate.Verify(x509.VerifyOptions{Roots: ca.Pool()})
	stand.Must(t, err)
	b := newBed(t, "", "    tls: {cert_file: server.pem, client_ca_file: ca.pem, client_crl_file: ca.crl}\n", map[string][]byte{
		"server.pem": issueLeaf(t, ca, leaf("old", 5, 20)).Keystore(), "ca.pem": ca.PEM(), "ca.crl": none,
	})

	b.write("server.pem", issueLeaf(t, ca, leaf("new", 5, 9)).Keystore())
	b.write("ca.crl", revoked)
	b.poll()
	err = b.Listener("clients")().VerifyConnection(tls.ConnectionState{VerifiedChains: chains})
	if b.shown() != "old" || !errors.Is(err, tlsfile.ErrRevocation) {
		t.Errorf("clients get the certificate %s, and the revoked one gets %v; want old, and a refusal", b.shown(), err)
	}
}
