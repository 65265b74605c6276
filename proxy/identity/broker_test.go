// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/asn1"
	"strings"
	"testing"

	"tiergate/loadtest/rig/authority"
)

// crypto/x509 accepts all these chains, so only tiergate's own rules can refuse one. An issued certificate would
// let in a client that a broker refuses. test/e2e/identity compares the rules with a real broker.
func TestRulesOfBrokers(t *testing.T) {
	type extensions = []pkix.Extension
	with := func(id asn1.ObjectIdentifier, value any) extensions {
		return extensions{{Id: id, Value: must(asn1.Marshal(value))(t)}}
	}
	bit := func(n int) asn1.BitString { return asn1.BitString{Bytes: []byte{0x80 >> n}, BitLength: n + 1} }
	const permitted, excluded = 0, 1
	constraint := func(list, kind int, base []byte) extensions {
		name := asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: kind, IsCompound: kind == kindDirectory, Bytes: base}
		tree := must(asn1.Marshal([]asn1.RawValue{name}))(t)
		return with(oidNameConstraints, []asn1.RawValue{{Class: asn1.ClassContextSpecific, Tag: list, IsCompound: true, Bytes: tree}})
	}
	organization := func(name string) []byte { return der(t, text("O", name)) }

	ca := must(authority.New("ca"))(t)
	f := withIssuer(t, newForwarder(t, "*"), ca)
	for name, c := range map[string]struct {
		client, intermediate extensions
		want                 string
	}{
		"no doubt":                {nil, nil, ""},
		"a key for encryption":    {with(oidKeyUsage, bit(2)), nil, "its keyUsage lacks digitalSignature"},
		"no extended usage":       {with(oidExtendedKeyUsage, []asn1.ObjectIdentifier{}), nil, "its extendedKeyUsage lacks clientAuth"},
		"nsCertType client":       {with(oidNetscapeType, bit(0)), nil, ""},
		"nsCertType server":       {with(oidNetscapeType, bit(1)), nil, "its nsCertType lacks client"},
		"a permitted subject":     {nil, constraint(permitted, kindDirectory, organization("SHOP")), ""},
		"one that is not":         {nil, constraint(permitted, kindDirectory, organization("bank")), "the name constraints of 'CN=team' do not permit"},
		"an excluded subject":     {nil, constraint(excluded, kindDirectory, organization("shop")), "the name constraints of 'CN=team' exclude"},
		"another one is excluded": {nil, constraint(excluded, kindDirectory, organization("bank")), ""},
		"a permitted common name": {nil, constraint(permitted, kindDNS, []byte("shop.test")), ""},
		"one of another domain":   {nil, constraint(permitted, kindDNS, []byte("hop.test")), "the name constraints of 'CN=team' do not permit"},
	} {
		team := must(ca.Issue(authority.Leaf{Name: "team", CA: true, Extensions: c.intermediate}))(t)
		client := issue(t, team.Authority(), authority.Leaf{RawSubject: der(t, text("O", "shop"), text("CN", "app.shop.test")), Extensions: c.client})
		client.Certificate = append(client.Certificate, team.Certificate.Raw)
		_, err := shake(t, clientOf(ca, client), f.Guard(serverOf(t, ca, tls.VersionTLS13), new(Subject)))
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), "brokers refuse") || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: error %v, want %q", name, err, c.want)
		}
	}
}
