// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/asn1"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"tiergate/loadtest/rig/authority"
	"tiergate/test/kit/stand"
)

// The principals of the brokers' ACLs, and tiergate's allowed_subjects.
const (
	brokerSubject   = "CN=broker,O=example"
	tiergateSubject = "CN=tiergate,O=example"
	// aliceSubject has what Java writes in its own way: a type without a keyword, escapes, DC.
	aliceSubject = `1.2.840.113549.1.9.1=#1603614062,CN=alice\, admin\=no,DC=apps,O=example`
)

// certificates are the files of a test. The authority "users" signs all certificates of clients and
// servers. tiergate's issuer is below another one, and may issue only within O=example.
type certificates struct {
	dir   string
	users *authority.Authority
	// clients are by the name of their case; nil is a client without a certificate.
	clients map[string]*tls.Certificate
}

func attribute(tag int, value string, oid ...int) pkix.RelativeDistinguishedNameSET {
	return pkix.RelativeDistinguishedNameSET{{Type: oid, Value: asn1.RawValue{Tag: tag, Bytes: []byte(value)}}}
}

func organisation(name string) pkix.RelativeDistinguishedNameSET {
	return attribute(asn1.TagUTF8String, name, 2, 5, 4, 10)
}

func commonName(name string) pkix.RelativeDistinguishedNameSET {
	return attribute(asn1.TagUTF8String, name, 2, 5, 4, 3)
}

func newCertificates(t *testing.T) *certificates {
	t.Helper()
	c := &certificates{dir: t.TempDir(), users: value(authority.New("users"))(t), clients: map[string]*tls.Certificate{"no certificate": nil}}
	root, foreign := value(authority.New("root of the issuer"))(t), value(authority.New("foreign"))(t)
	subject := func(name ...pkix.RelativeDistinguishedNameSET) []byte {
		return value(asn1.Marshal(pkix.RDNSequence(name)))(t)
	}
	example := func(name string) authority.Leaf {
		return authority.Leaf{RawSubject: subject(organisation("example"), commonName(name))}
	}
	write := func(file string, ca *authority.Authority, leaf authority.Leaf) {
		must(t, authority.Write(c.file(file), value(ca.Issue(leaf))(t).Keystore()))
	}
	client := func(name string, ca *authority.Authority, leaf authority.Leaf) {
		c.clients[name] = new(value(ca.Issue(leaf))(t).TLS())
	}

	alice := authority.Leaf{RawSubject: subject(organisation("example"), attribute(asn1.TagIA5String, "apps", 0, 9, 2342, 19200300, 100, 1, 25),
		commonName("alice, admin=no"), attribute(asn1.TagIA5String, "a@b", 1, 2, 840, 113549, 1, 9, 1))}
	client("allowed", c.users, alice)
	client("denied", c.users, example("app-bob"))
	client("unlisted", c.users, example("carol"))
	client("outside the constraint", c.users, authority.Leaf{RawSubject: subject(organisation("other"), commonName("dave"))})
	client("foreign authority", foreign, alice)
	expired := alice
	expired.NotAfter = time.Now().Add(-time.Minute)
	client("expired", c.users, expired)

	// NameConstraints of RFC 5280, 4.2.1.10, with one permitted directoryName.
	type subtree struct{ Base asn1.RawValue }
	constraint := value(asn1.Marshal(struct {
		Permitted []subtree `asn1:"tag:0"`
	}{[]subtree{{asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: 4, IsCompound: true, Bytes: subject(organisation("example"))}}}}))(t)
	write("issuer.pem", root, authority.Leaf{Name: "issuer", CA: true, Extensions: []pkix.Extension{{Id: []int{2, 5, 29, 30}, Critical: true, Value: constraint}}})
	write("foreign-issuer.pem", foreign, authority.Leaf{Name: "foreign issuer", CA: true})

	broker := example("broker")
	broker.Hosts = []string{"127.0.0.1"}
	write("broker.pem", c.users, broker)
	write("common-name-only.pem", c.users, authority.Leaf{Name: "kafka"})
	write("tiergate.pem", c.users, example("tiergate"))
	write("supplied-alice.pem", c.users, alice)
	write("supplied-bob.pem", c.users, example("app-bob"))
	must(t, authority.Write(c.file("users.pem"), c.users.PEM()))
	must(t, authority.Write(c.file("trusted.pem"), slices.Concat(c.users.PEM(), root.PEM())))
	return c
}

func (c *certificates) file(name string) string { return filepath.Join(c.dir, name) }

// tls is the configuration of a client. It sends its certificate whatever authorities the server lists.
func (c *certificates) tls(client string) *tls.Config {
	return &tls.Config{
		InsecureSkipVerify: true, // the brokers' certificate has no host name
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if own := c.clients[client]; own != nil {
				return own, nil
			}
			return &tls.Certificate{}, nil
		},
	}
}

var must = stand.Must

func value[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		must(t, err)
		return v
	}
}
