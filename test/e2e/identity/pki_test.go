// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"slices"
	"strings"
	"testing"
	"time"
)

// issued is a certificate, valid or not, with its key and the intermediates above it.
type issued struct {
	*x509.Certificate // its template, with Raw
	key               crypto.Signer
	above             [][]byte
}

// option changes a certificate before it is signed.
type option func(*issued)

// sign makes a client's certificate; without a parent, a self-signed one.
func sign(t *testing.T, parent *issued, options ...option) *issued {
	t.Helper()
	c := &issued{key: value(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t), Certificate: &x509.Certificate{
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}}
	for _, o := range options {
		o(c)
	}
	if parent == nil {
		parent = c
	} else if parent.above != nil {
		c.above = append([][]byte{parent.Raw}, parent.above...)
	} else {
		c.above = [][]byte{} // not nil, which is a root
	}
	der := value(x509.CreateCertificate(rand.Reader, c.Certificate, parent.Certificate, c.key.Public(), parent.key))(t)
	if parsed, err := x509.ParseCertificate(der); err == nil {
		c.Certificate = parsed
	}
	c.Raw = der
	return c
}

func (c *issued) pair() *tls.Certificate {
	return &tls.Certificate{Certificate: append([][]byte{c.Raw}, c.above...), PrivateKey: c.key}
}

func (c *issued) certPEM() (text []byte) {
	for _, der := range c.pair().Certificate {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return text
}

func (c *issued) keyPEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: sure(x509.MarshalPKCS8PrivateKey(c.key))})
}

func (c *issued) keystore() []byte { return slices.Concat(c.keyPEM(), c.certPEM()) }

// sure is for what cannot fail with the constants of a test.
func sure[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func isCA(c *issued) {
	c.IsCA, c.BasicConstraintsValid, c.KeyUsage, c.ExtKeyUsage = true, true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign, nil
}

func isServer(c *issued) {
	c.DNSNames, c.IPAddresses, c.ExtKeyUsage = []string{"localhost"}, append(c.IPAddresses, []byte{127, 0, 0, 1}), nil
}

// tagged is DER with any tag.
func tagged(tag byte, content ...[]byte) []byte {
	return slices.Replace(sure(asn1.Marshal(slices.Concat(content...))), 0, 1, tag)
}

func sequence(content ...[]byte) []byte { return tagged(0x30, content...) }

func oid(arcs ...int) []byte { return sure(asn1.Marshal(asn1.ObjectIdentifier(arcs))) }

// dn encodes parts such as "CN=a" or "OU=a+OU=b", the most general first. A value is a UTF8String, unless
// it begins with another type, as in "CN=printable:a".
func dn(parts ...string) []byte {
	types := map[string][]byte{
		"CN": oid(2, 5, 4, 3), "SERIAL": oid(2, 5, 4, 5), "C": oid(2, 5, 4, 6), "L": oid(2, 5, 4, 7), "O": oid(2, 5, 4, 10), "OU": oid(2, 5, 4, 11),
		"UNIQUE": oid(2, 5, 4, 45), "DC": oid(0, 9, 2342, 19200300, 100, 1, 25), "UID": oid(0, 9, 2342, 19200300, 100, 1, 1), "EMAIL": oid(1, 2, 840, 113549, 1, 9, 1),
	}
	tags := map[string]byte{"printable": asn1.TagPrintableString, "ia5": asn1.TagIA5String, "t61": asn1.TagT61String, "bmp": asn1.TagBMPString, "universal": 28}
	var sets [][]byte
	for _, part := range parts {
		var set [][]byte
		for attribute := range strings.SplitSeq(part, "+") {
			name, text, _ := strings.Cut(attribute, "=")
			tag := byte(asn1.TagUTF8String)
			if kind, rest, ok := strings.Cut(text, ":"); ok {
				tag, text = tags[kind], rest
			}
			set = append(set, sequence(types[name], tagged(tag, []byte(text))))
		}
		sets = append(sets, tagged(0x31, set...))
	}
	return sequence(sets...)
}

func subject(parts ...string) option { return func(c *issued) { c.RawSubject = dn(parts...) } }

// The kinds of alternative names and name constraints.
func email(text string) []byte         { return tagged(0x81, []byte(text)) }
func dns(text string) []byte           { return tagged(0x82, []byte(text)) }
func directory(parts ...string) []byte { return tagged(0xa4, dn(parts...)) }
func uri(text string) []byte           { return tagged(0x86, []byte(text)) }
func ip(octets ...byte) []byte         { return tagged(0x87, octets) }

// upn is the user principal name of Active Directory.
func upn(text string) []byte {
	return tagged(0xa0, oid(1, 3, 6, 1, 4, 1, 311, 20, 2, 3), tagged(0xa0, tagged(asn1.TagUTF8String, []byte(text))))
}

func extension(der []byte, id ...int) option {
	return func(c *issued) { c.ExtraExtensions = append(c.ExtraExtensions, pkix.Extension{Id: id, Value: der}) }
}

func critical(o option) option {
	return func(c *issued) {
		o(c)
		c.ExtraExtensions[len(c.ExtraExtensions)-1].Critical = true
	}
}

func names(all ...[]byte) option { return extension(sequence(all...), 2, 5, 29, 17) }
func permits(base ...[]byte) option {
	return extension(sequence(tagged(0xa0, sequence(base...))), 2, 5, 29, 30)
}

func excludes(base []byte) option {
	return extension(sequence(tagged(0xa1, sequence(base))), 2, 5, 29, 30)
}

func usage(u x509.KeyUsage) option          { return func(c *issued) { c.KeyUsage = u } }
func purposes(u ...x509.ExtKeyUsage) option { return func(c *issued) { c.ExtKeyUsage = u } }
func key(k crypto.Signer) option            { return func(c *issued) { c.key = k } }
func until(d time.Duration) option          { return func(c *issued) { c.NotAfter = time.Now().Add(d) } }

func listedAt(url string) option { return func(c *issued) { c.CRLDistributionPoints = []string{url} } }
