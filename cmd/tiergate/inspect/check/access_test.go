// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"tiergate/cmd/tiergate/hostacl"
	"tiergate/test/kit/fixture"
	"tiergate/upstream"
)

// A hazard is a problem, and a choice that the file states is a note.
func TestHazardsAndChoices(t *testing.T) {
	t.Setenv("PASSWORD", "p")
	const plain = ", sasl: {mechanism: PLAIN, username: u, password_env: PASSWORD}"
	for _, c := range []struct{ server, advertised, upstream, listener, problem, note string }{
		{server: "kafka", upstream: plain, problem: "the password is sent unencrypted"},
		{server: "127.0.0.1", advertised: "kafka", upstream: plain, problem: "set upstream.tls: false"},
		{server: "kafka", upstream: plain + ", tls: false", note: "the password is sent unencrypted"},
		{server: "127.0.0.1", upstream: plain, note: "the password is sent unencrypted"},
		{server: "kafka", upstream: plain + ", hosts: {kafka: 127.0.0.1}", note: "the password is sent unencrypted"},
		{server: "kafka", upstream: strings.Replace(plain, "PLAIN", "SCRAM-SHA-512", 1)},
		{server: "kafka", upstream: plain + ", tls: {}", listener: ", tls: false", note: `listener "a" send everything unencrypted`},
		{server: "kafka", upstream: ", tls: {insecure_skip_verify: true}", listener: ", tls: false", note: "certificates are not verified"},
	} {
		cfg := fixture.Config(t, fmt.Sprintf("upstream: {bootstrap_servers: [\"%s:9092\"]%s}\n"+
			`listeners: [{name: a, bootstrap: "0.0.0.0:1", nodes: "0.0.0.0:2-3", advertised_host: h%s}]`, c.server, c.upstream, c.listener))
		found := Cluster{Config: cfg, NamedCluster: cfg.All()[0]}
		if c.advertised != "" {
			found.Nodes = []upstream.Capability{{Host: c.advertised, Port: 9092}}
		}
		wantLine(t, c.upstream, found.accessProblems(), c.problem)
		wantLine(t, c.upstream, found.accessNotes(), c.note)
	}
}

// wantLine wants a line with a text, or no line if the text is empty.
func wantLine(t *testing.T, name string, lines []string, want string) {
	t.Helper()
	if got := strings.Join(lines, "\n"); !strings.Contains(got, want) || (got == "") != (want == "") {
		t.Errorf("%s: got %q, want %q", name, got, want)
	}
}

func TestOnlyAnACLThatAllowsTiergateIsAProblem(t *testing.T) {
	acls := []hostacl.ACL{
		{Principal: "own", Allows: true, Host: "0:0:0:0:0:0:0:1"}, // as Java prints it
		{Principal: "own", Host: "0:0:0:0:0:0:0:1"},
		{Principal: "other", Allows: true, Host: "10.0.0.7"},
		{Principal: "other", Host: "10.0.0.7"},
		{Principal: "a name", Allows: true, Host: "localhost"},
		{Principal: "network", Allows: true, Host: "10.1.0.0/16"},
	}
	found := judgeHostACLs(acls, []netip.Addr{netip.IPv6Loopback()})
	wantLine(t, "problems", found.problems, `: ALLOW own from 0:0:0:0:0:0:0:1 to UNKNOWN on unknown "";`)
	wantLine(t, "notes", found.notes, `: ALLOW a name from localhost to UNKNOWN on unknown "" (and 4 more)`)

	found = judgeHostACLs(acls, []netip.Addr{netip.MustParseAddr("10.1.2.3")})
	wantLine(t, "problems in a network", found.problems, `: ALLOW network from 10.1.0.0/16 to UNKNOWN on unknown "";`)

	wantLine(t, "next", nextOf(Cluster{hostACLs: found}), "Next:\n1. Decide who is to have the ACLs for 10.1.2.3.")

	found = judgeHostACLs(acls, nil)
	wantLine(t, "problems with share_address", found.problems, "")
	wantLine(t, "notes with share_address", found.notes, "(and 5 more)")
}
