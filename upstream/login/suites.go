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
	"tiergate/internal/input/tlsgroup"
)

// algorithms takes the cipher suites, and librdkafka's groups for the key exchange.
func (p javaProperties) algorithms(t *TLS) {
	const suites, groups = "ssl.cipher.suites", "ssl.curves.list"
	t.CipherSuites = p.supported(t, suites, "suites", parse.List(p[suites]), func(name string) bool { return ciphersuite.Lookup(name) != nil })
	t.Groups = p.supported(t, groups, "groups", tlsgroup.Split(p[groups]), tlsgroup.IsKnown)
}

// supported returns those names of a key that crypto/tls has. If it has none of them, the key is left, and so is
// reported as ignored. That includes the expressions of OpenSSL, which librdkafka accepts.
func (p javaProperties) supported(t *TLS, key, kind string, names []string, isKnown func(string) bool) (known []string) {
	var unknown []string
	for _, name := range names {
		if isKnown(name) {
			known = append(known, name)
		} else {
			unknown = append(unknown, name)
		}
	}
	if len(known) == 0 {
		return nil
	}
	p.take(key)
	if len(unknown) > 0 {
		t.Warnings = append(t.Warnings, fmt.Sprintf("%s: unsupported %s are left out: %q", key, kind, unknown))
	}
	return known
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
