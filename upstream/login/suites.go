// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"

	"tiergate/internal/input/ciphersuite"
	"tiergate/internal/input/parse"
)

// cipherSuites takes the suites that crypto/tls has. If it has none of them, the key is left, and so is reported as
// ignored. That includes the expressions of OpenSSL, which librdkafka has under the same key.
func (p javaProperties) cipherSuites(t *TLS) {
	const key = "ssl.cipher.suites"
	var unknown []string
	for _, name := range parse.List(p[key]) {
		if ciphersuite.Lookup(name) == nil {
			unknown = append(unknown, name)
		} else {
			t.CipherSuites = append(t.CipherSuites, name)
		}
	}
	if len(t.CipherSuites) == 0 {
		return
	}
	p.take(key)
	if len(unknown) > 0 {
		t.Warnings = append(t.Warnings, fmt.Sprintf("%s: unsupported suites are left out: %q", key, unknown))
	}
}

// enabledProtocols switches off a version of TLS that ssl.enabled.protocols lacks, by removing its suites. If the key names
// neither TLS 1.2 nor TLS 1.3, it is left, and so is reported as ignored.
func (p javaProperties) enabledProtocols(t *TLS) error {
	const key = "ssl.enabled.protocols"
	names := parse.List(strings.ToLower(p[key]))
	tls12, tls13 := slices.Contains(names, "tlsv1.2"), slices.Contains(names, "tlsv1.3")
	switch {
	case tls12 && tls13:
	case tls13:
		t.CipherSuites = ciphersuite.OfVersion(t.CipherSuites, tls.VersionTLS13)
		if len(t.CipherSuites) == 0 {
			return errors.New("ssl.cipher.suites has no suite of TLS 1.3, which ssl.enabled.protocols requires: " +
				"add TLS_AES_128_GCM_SHA256, or remove one of the keys")
		}
	case tls12:
		suites := ciphersuite.OfVersion(t.CipherSuites, tls.VersionTLS12)
		if len(suites) == 0 {
			// The file may work in Java, with suites that crypto/tls lacks. TLS 1.3 is no weaker than what it asks for.
			t.Warnings = append(t.Warnings, key+": TLS 1.3 is used, because ssl.cipher.suites has no supported suite of TLS 1.2")
			break
		}
		t.CipherSuites = suites
	default:
		return nil
	}
	p.take(key)
	return nil
}
