// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"strings"
	"testing"
)

func TestCipherSuites(t *testing.T) {
	const cbc = "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256"
	file := func(keys string) string { return secured("  tls: {"+keys+"}\n", "") }
	sameAs(t, file("cipher_suites: [default, "+cbc+"]"), file(`cipher_suites: "default,`+cbc+`"`))

	for keys, want := range map[string]string{
		"cipher_suites: [default, " + cbc + "]":                  "",
		"cipher_suites: " + cbc:                                  "so only TLS 1.2 is used",
		"cipher_suites: TLS_AES_256_GCM_SHA384":                  "all of them are enabled",
		"cipher_suites: " + cbc + ", min_version: 1.3":           "which min_version requires",
		"cipher_suites: [default, TLS_DHE_RSA_WITH_AES_128_CCM]": "is misspelled or not supported",
	} {
		var got string
		if c, err := Parse("f", []byte(file(keys))); err != nil {
			got = err.Error()
		} else {
			got = strings.Join(c.Notes(), "\n")
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", keys, got, want)
		}
	}
}
