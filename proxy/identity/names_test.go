// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"strings"
	"testing"

	"tiergate/loadtest/rig/authority"
)

// workload has a subject unless name is empty, and alternative names.
func workload(t *testing.T, ca *authority.Authority, name string, alternative ...string) tls.Certificate {
	t.Helper()
	var values []asn1.RawValue
	for _, text := range alternative {
		values = append(values, asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: map[bool]int{true: kindURI, false: kindDNS}[strings.Contains(text, ":")], Bytes: []byte(text)})
	}
	leaf := authority.Leaf{Name: name}
	if values != nil {
		leaf.Extensions = []pkix.Extension{{Id: oidAlternativeNames, Critical: name == "", Value: must(asn1.Marshal(values))(t)}}
	}
	return issue(t, ca, leaf)
}

// standIn returns the names with which a client reaches the broker, or the error.
func standIn(t *testing.T, f *Forwarder, ca *authority.Authority, client tls.Certificate) string {
	t.Helper()
	var subject Subject
	_, err := shake(t, clientOf(ca, client), f.Guard(serverOf(t, ca, tls.VersionTLS13), &subject))
	if err != nil {
		return err.Error()
	}
	pair, err := f.Certificate(subject)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(pair.Leaf.Subject, " ", pair.Leaf.URIs, pair.Leaf.DNSNames, " from ", pair.Leaf.Issuer)
}

func TestSuppliedNames(t *testing.T) {
	ca := must(authority.New("ca"))(t)
	f := newForwarder(t, "*")
	for i, names := range [][]string{{"s://a/billing"}, {"s://a/web"}, nil, {"a.test"}} {
		if err := f.Supply(i, workload(t, ca, "app", names...)); err != nil {
			t.Fatal(err)
		}
	}
	for names, want := range map[string]string{
		"s://a/billing":           "CN=app [s://a/billing] [] from CN=ca",
		"s://a/web b.test":        "CN=app [s://a/web] [] from CN=ca",
		"b.test a.test":           "CN=app [] [a.test] from CN=ca",
		"b.test":                  "CN=app [] [] from CN=ca",
		"s://a/other":             "certificates[0] has this subject with the alternative names [URI:s://a/billing], the client has [URI:s://a/other]",
		"s://a/web s://a/billing": "want the same URI names",
	} {
		if got := standIn(t, f, ca, workload(t, ca, "app", strings.Fields(names)...)); !strings.Contains(got, want) {
			t.Errorf("%s:\ngot  %s\nwant %s", names, got, want)
		}
	}
	const want = "CN=app [s://a/other] [b.test] from CN=issuer"
	if got := standIn(t, withIssuer(t, f, ca), ca, workload(t, ca, "app", "s://a/other", "b.test")); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAllowedURIs(t *testing.T) {
	ca := must(authority.New("ca"))(t)
	for _, c := range []struct{ subjects, uris, name, names, want string }{
		{"", "s://a/*", "any", "s://a/web", "CN=any [s://a/web] [] from CN=issuer"},
		{"", "s://a/*", "", "s://a/web", " [s://a/web] [] from CN=issuer"},
		{"", "s://a/*", "any", "s://a/web/admin", "the URI name 's://a/web/admin' is not in allowed_uris"},
		{"", "s://a/*", "any", "s://b/admin s://a/web", "the URI name 's://b/admin' is not in allowed_uris"},
		{"", "s://a/*", "any", "", "the subject 'CN=any' is not in allowed_subjects"},
		{"CN=app", "s://a/*", "admin", "s://a/web", "the subject 'CN=admin' is not in allowed_subjects"},
		{"CN=app", "s://a/*", "app", "s://b/web", "the URI name 's://b/web' is not in allowed_uris"},
		{"CN=app", "s://a/*", "app", "", "CN=app [] [] from CN=issuer"},
		{"*", "", "", "s://a/web", "the URI name 's://a/web' is not in allowed_uris"},
		{"*", "", "", "a.test", "the subject is empty, and there is no URI name"},
	} {
		f := withIssuer(t, newForwarder(t, strings.Fields(c.subjects)...), ca)
		if c.uris != "" {
			f.opts.AllowedURIs = []URIPattern{must(ParseURIPattern(c.uris))(t)}
		}
		if got := strings.TrimPrefix(standIn(t, f, ca, workload(t, ca, c.name, strings.Fields(c.names)...)), ErrDenied.Error()+": "); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
