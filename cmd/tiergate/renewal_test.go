// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/tls"
	"slices"
	"strings"
	"testing"
	"time"

	"tiergate/internal/program"
	"tiergate/loadtest/rig/authority"
	"tiergate/test/kit/fixture"
	"tiergate/test/kit/stand"
)

// Neither a changed file, a reload nor an upgrade replaces a working certificate with one that clients refuse.
func TestWrongRenewal(t *testing.T) {
	stand.Tier(t, stand.CI)
	t.Parallel()
	ca := newAuthority(t, "ca")
	cluster := startSecured(t, nil)
	renew := func(leaf authority.Leaf) {
		cluster.write(t, map[string][]byte{"tls.pem": issue(t, ca, leaf).Keystore()})
	}
	renew(loopback("working"))
	g := cluster.serve(t, "", "    tls: {cert_file: tls.pem}\n")
	client := &tls.Config{RootCAs: ca.Pool(), ServerName: "127.0.0.1"}

	for why, leaf := range map[string]authority.Leaf{
		"lacks serverAuth": {Name: "client", Hosts: []string{"127.0.0.1"}, ClientOnly: true},
		"is not valid for the advertised host 127.0.0.1": {Name: "other", Hosts: []string{"localhost"}},
	} {
		renew(leaf)
		wantCommand(t, program.ExitIncomplete, `PROBLEM: listener "clients": its certificate (CN=`+leaf.Name+") "+why, "check", g.file())
		for _, change := range []string{"reload", "upgrade"} {
			if text, code := g.command(t, change); code != program.ExitFault || !strings.Contains(text, why) {
				t.Errorf("%s: exit code %d, want the reason %q:\n%s", change, code, why, text)
			}
		}
	}

	renew(authority.Leaf{Name: "renamed", Hosts: []string{"localhost"}})
	fixture.Await(t, "the problem on the status page", func() bool {
		return strings.Contains(g.get(t, "/status"), "the changed TLS files are not in use: the new certificate (CN=renamed)")
	})
	if shown := g.shows(t, client); shown != "working" {
		t.Errorf("clients get the certificate %s", shown)
	}

	g.edit(t, "advertised_host: 127.0.0.1", "advertised_host: localhost")
	if text, code := g.command(t, "reload"); code != program.ExitOK {
		t.Fatalf("the reload with the new name: exit code %d\n%s", code, text)
	}
	client.ServerName = "localhost"
	if shown := g.shows(t, client); shown != "renamed" {
		t.Errorf("clients get the certificate %s after the reload", shown)
	}
	wantCommand(t, program.ExitOK, "\nOK", "check", g.file())
}

// Of a renewal's chain, a missing intermediate counts, and an expired cross-certificate does not.
func TestRenewedChain(t *testing.T) {
	t.Parallel()
	root := newAuthority(t, "root")
	between, err := root.Intermediate(authority.Leaf{Name: "intermediate"})
	stand.Must(t, err)
	cross, err := newAuthority(t, "old root").CrossSign(root, authority.Leaf{NotAfter: time.Now().Add(-time.Minute)})
	stand.Must(t, err)
	cluster := startSecured(t, nil)
	renew := func(name string, above ...[]byte) {
		own := issue(t, between, loopback(name)).Keystore()
		cluster.write(t, map[string][]byte{"tls.pem": append(own, slices.Concat(above...)...)})
	}
	renew("working", between.PEM())
	g := cluster.serve(t, "", "    tls: {cert_file: tls.pem}\n")
	client := &tls.Config{RootCAs: root.Pool(), ServerName: "127.0.0.1"}

	renew("incomplete")
	for _, change := range []string{"reload", "upgrade"} {
		if text, code := g.command(t, change); code != program.ExitFault || !strings.Contains(text, "lacks its intermediate certificate (CN=intermediate)") {
			t.Errorf("%s: exit code %d:\n%s", change, code, text)
		}
	}
	if shown := g.shows(t, client); shown != "working" {
		t.Errorf("clients get the certificate %s", shown)
	}
	wantCommand(t, program.ExitOK, "the trust in it could not be verified", "check", g.file())

	renew("renewed", between.PEM(), cross.CertPEM)
	if text, code := g.command(t, "reload"); code != program.ExitOK || g.shows(t, client) != "renewed" {
		t.Errorf("the renewal is not in use: exit code %d:\n%s", code, text)
	}
	wantCommand(t, program.ExitOK, "\nOK", "check", g.file())
}
