// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tlsfile

import (
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"tiergate/loadtest/rig/authority"
)

func TestRevocations(t *testing.T) {
	issued := func(pair authority.Pair, err error) authority.Pair {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return pair
	}
	root := issued(authority.SelfSigned(authority.Leaf{Name: "root", CA: true}))
	team := issued(root.Authority().Issue(authority.Leaf{Name: "team", CA: true}))
	namesake := issued(root.Authority().Issue(authority.Leaf{Name: "team", CA: true}))
	alice, bob := issued(team.Authority().Issue(authority.Leaf{Name: "alice"})), issued(namesake.Authority().Issue(authority.Leaf{Name: "bob"}))
	now := time.Now().Truncate(time.Second)
	list := func(by authority.Pair, age time.Duration, revoked ...authority.Pair) []byte {
		t.Helper()
		text, err := by.Authority().Revoke(now.Add(-age), revoked...)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	check := func(name string, lists Revocations, leaf, issuer authority.Pair, want string) {
		t.Helper()
		err := lists.Check([][]*x509.Certificate{{leaf.Certificate, issuer.Certificate, root.Certificate}}, now)
		if want == "" && err != nil || want != "" && (!errors.Is(err, ErrRevocation) || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %s gets the error %v, want %q", name, leaf.Certificate.Subject, err, want)
		}
	}
	read := func(lists ...[]byte) Revocations {
		t.Helper()
		all, err := ReadRevocations(File{Name: "lists", Content: slices.Concat(lists...)})
		if err != nil {
			t.Fatal(err)
		}
		return all
	}

	const noList, outdated, expiry = "there is no revocation list that 'CN=team' has signed", "the revocation list of 'CN=team' is valid only", time.Hour + listSkew
	ofRoot := list(root, 0)
	for name, c := range map[string]struct {
		lists Revocations
		want  string
	}{
		"nothing is revoked":           {read(ofRoot, list(team, 0)), ""},
		"another one is revoked":       {read(ofRoot, list(team, 0, bob)), ""},
		"revoked":                      {read(ofRoot, list(team, 0, alice)), "the certificate 'CN=alice' with the serial number"},
		"revoked in the second list":   {read(ofRoot, list(team, 0), list(team, 0, alice)), "the certificate 'CN=alice' with the serial number"},
		"its authority is revoked":     {read(list(root, 0, team), list(team, 0)), "the certificate 'CN=team' with the serial number"},
		"no list of its authority":     {read(ofRoot), noList},
		"no list of the root":          {read(list(team, 0)), "there is no revocation list that 'CN=root' has signed"},
		"signed with another key":      {read(ofRoot, list(namesake, 0)), noList},
		"late within the tolerance":    {read(ofRoot, list(team, expiry-time.Second)), ""},
		"outdated":                     {read(ofRoot, list(team, expiry)), outdated},
		"not valid yet":                {read(ofRoot, list(team, -listSkew-time.Second)), outdated},
		"outdated, with its successor": {read(ofRoot, list(team, 0), list(team, expiry)), ""},
	} {
		check(name, c.lists, alice, team, c.want)
	}

	// A signature is verified once, and stays that of one key.
	lists := read(ofRoot, list(team, 0))
	check("first", lists, alice, team, "")
	check("afterwards", lists, bob, namesake, noList)
}
