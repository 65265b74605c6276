// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package ciphersuite

import (
	"crypto/tls"
	"slices"
	"testing"
)

func TestLookup(t *testing.T) {
	for name, want := range map[string]uint16{
		"TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256":       tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256,
		"ecdhe_rsa_with_aes_128_cbc_sha256":           tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256,
		"TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305":        tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
		"TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256": tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
		"SSL_RSA_WITH_3DES_EDE_CBC_SHA":               tls.TLS_RSA_WITH_3DES_EDE_CBC_SHA,
	} {
		if got := Lookup(name); len(got) != 1 || got[0].ID != want {
			t.Errorf("%s: got %v, want %s", name, got, tls.CipherSuiteName(want))
		}
	}
	for _, name := range []string{"", "TLS_DHE_RSA_WITH_AES_128_GCM_SHA256", "HIGH:!aNULL"} {
		if got := Lookup(name); got != nil {
			t.Errorf("%q: got %v, want none", name, got)
		}
	}
}

func TestApply(t *testing.T) {
	const cbc, tls13 = "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256", "TLS_AES_256_GCM_SHA384"
	onlyCBC := []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256}
	for _, test := range []struct {
		names    []string
		suites   []uint16
		min, max uint16
	}{
		{},
		{names: []string{"unknown"}},
		{names: []string{cbc, cbc}, suites: onlyCBC, max: tls.VersionTLS12},
		{names: []string{tls13}, min: tls.VersionTLS13},
		{names: []string{tls13, cbc}, suites: onlyCBC},
	} {
		var c tls.Config
		Apply(&c, test.names)
		if !slices.Equal(c.CipherSuites, test.suites) || c.MinVersion != test.min || c.MaxVersion != test.max {
			t.Errorf("%+v: got %x, versions from %x to %x", test, c.CipherSuites, c.MinVersion, c.MaxVersion)
		}
	}
}
