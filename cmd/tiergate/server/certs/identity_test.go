// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package certs

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"tiergate/loadtest/rig/authority"
	"tiergate/proxy/identity"
)

func issueLeaf(t *testing.T, ca *authority.Authority, leaf authority.Leaf) authority.Pair {
	t.Helper()
	pair, err := ca.Issue(leaf)
	if err != nil {
		t.Fatal(err)
	}
	return pair
}

func TestRotationOfIdentities(t *testing.T) {
	ca := newAuthority(t, "first")
	file := func(ca *authority.Authority, leaf authority.Leaf) []byte { return issueLeaf(t, ca, leaf).Keystore() }
	b := newBed(t, "  tls: {client_identity: {allowed_subjects: ['*'], certificates: [{cert_file: alice.pem}], issuer: {cert_file: issuer.pem}}}\n",
		"    tls: {cert_file: server.pem, client_ca_file: ca.pem}\n", map[string][]byte{
			"ca.pem": ca.PEM(), "server.pem": file(ca, authority.Leaf{Name: "server"}),
			"alice.pem": file(ca, authority.Leaf{Name: "alice"}), "issuer.pem": file(ca, authority.Leaf{Name: "first issuer", CA: true}),
		})
	b.clock = time.Now()
	signers := func(want ...string) {
		t.Helper()
		for i, name := range []string{"alice", "bob"} {
			subject, _ := identity.SubjectOf(issueLeaf(t, ca, authority.Leaf{Name: name}).Certificate)
			pair, err := b.Identities("").Certificate(subject)
			if err != nil {
				t.Fatal(err)
			}
			if got := pair.Leaf.Issuer.CommonName; got != want[i] {
				t.Errorf("the certificate of %s is from %q, want %q", name, got, want[i])
			}
		}
	}
	signers("first", "first issuer")

	b.write("issuer.pem", file(ca, authority.Leaf{Name: "no authority"}))
	b.write("alice.pem", file(newAuthority(t, "second"), authority.Leaf{Name: "alice"}))
	b.poll()
	b.poll()
	signers("second", "first issuer")
	b.wantReloads(1, 1)

	b.write("issuer.pem", file(ca, authority.Leaf{Name: "second issuer", CA: true}))
	b.poll()
	signers("second", "second issuer")

	var keys []string
	for _, life := range b.Lives() {
		keys = append(keys, life.Key)
	}
	if got, want := strings.Join(keys, " "), "client_identity.issuer.cert_file client_identity.certificates[0].cert_file cert_file client_ca_file"; got != want {
		t.Errorf("expiry is watched for %s, want %s", got, want)
	}
	if _, err := b.metrics.Gather(); err != nil {
		t.Error(err)
	}
}

func TestSkipHostnameVerification(t *testing.T) {
	ca := newAuthority(t, "brokers")
	b := newBed(t, "  tls: {ca_file: ca.pem, skip_hostname_verification: true}\n", "", map[string][]byte{"ca.pem": ca.PEM()})
	for _, c := range []struct {
		ca   *authority.Authority
		leaf authority.Leaf
		want string
	}{
		{ca, authority.Leaf{Name: "common name only"}, ""},
		{ca, authority.Leaf{Name: "a", Hosts: []string{"another.example.com"}}, ""},
		{ca, authority.Leaf{Name: "a", NotAfter: time.Now().Add(-time.Minute)}, "expired"},
		{newAuthority(t, "others"), authority.Leaf{Name: "a", Hosts: []string{"kafka-0"}}, "unknown authority"},
	} {
		err := b.Broker("")("kafka-0").VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{issueLeaf(t, c.ca, c.leaf).Certificate}})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: error %v, want %q", c.leaf, err, c.want)
		}
	}
}
