// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package ciphersuite

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"
)

// selfSigned returns a certificate for a new key.
func selfSigned(key crypto.Signer, err error) func(*testing.T) tls.Certificate {
	return func(t *testing.T) tls.Certificate {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		leaf, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
	}
}

func TestCheckKey(t *testing.T) {
	const (
		forRSA, forECDSA = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"
		ofTLS13          = "TLS_AES_128_GCM_SHA256"
		nobody           = "no client can connect, because "
	)
	keys := map[string]tls.Certificate{
		"RSA":     selfSigned(rsa.GenerateKey(rand.Reader, 2048))(t),
		"P-256":   selfSigned(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t),
		"P-521":   selfSigned(ecdsa.GenerateKey(elliptic.P521(), rand.Reader))(t),
		"P-224":   selfSigned(ecdsa.GenerateKey(elliptic.P224(), rand.Reader))(t),
		"Ed25519": selfSigned(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), nil)(t),
	}
	lacks := func(kind, suite string) string {
		return "cipher_suites has no suite of TLS 1.2 for the certificate's " + kind + " key: add " + suite
	}
	for _, test := range []struct {
		key, suites string
		oldest      uint16
		want        string
	}{
		{"RSA", "", 0, ""},
		{"P-256", "", 0, ""},
		{"P-521", "", 0, ""},
		{"Ed25519", "", 0, ""},
		{"RSA", forRSA, 0, ""},
		{"RSA", "TLS_RSA_WITH_AES_128_GCM_SHA256", 0, ""},
		{"RSA", "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256", 0, ""},
		{"P-256", forRSA + " " + forECDSA, 0, ""},
		{"Ed25519", forECDSA, 0, ""},
		{"P-256", ofTLS13, 0, ""},
		{"P-256", forRSA + " " + ofTLS13, tls.VersionTLS13, ""},
		{"P-256", forRSA, 0, nobody + lacks("ECDSA", forECDSA)},
		{"Ed25519", forRSA, 0, nobody + lacks("Ed25519", forECDSA)},
		{"RSA", forECDSA, 0, nobody + lacks("RSA", forRSA)},
		{"P-256", forRSA + " " + ofTLS13, 0, "no client can connect with TLS 1.2, because " + lacks("ECDSA", forECDSA)},
		{"P-224", "", tls.VersionTLS13, nobody + "the certificate's ECDSA key cannot be used"},
	} {
		got := ""
		if err := CheckKey(keys[test.key], strings.Fields(test.suites), test.oldest); err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
