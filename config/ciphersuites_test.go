// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"path/filepath"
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

// The certificate has an ECDSA key.
func TestSuitesMustFitTheKey(t *testing.T) {
	const forRSA, forECDSA = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"
	name := filepath.Join(certificateFiles(t), "f")
	for _, test := range []struct{ keys, fault, note string }{
		{keys: "cipher_suites: [" + forRSA + "]", fault: "tls.cert_file: no client can connect, because cipher_suites has no suite"},
		{keys: "cipher_suites: [" + forRSA + ", " + forECDSA + "]"},
		{keys: "cipher_suites: [" + forRSA + ", TLS_AES_128_GCM_SHA256]", note: "no client can connect with TLS 1.2"},
		{keys: "cipher_suites: [" + forRSA + ", TLS_AES_128_GCM_SHA256], min_version: 1.3"},
	} {
		block := "tls: {cert_file: both.pem, " + test.keys + "}"
		for _, file := range []string{secured("", "    "+block+"\n"), secured("", "") + "admin: {" + block + "}\n"} {
			c, err := Parse(name, []byte(file))
			if (err != nil) != (test.fault != "") || err != nil && !strings.Contains(err.Error(), test.fault) {
				t.Errorf("%s: got %v, want %q", file, err, test.fault)
			}
			if err != nil {
				continue
			}
			notes := strings.Join(c.Notes(), "\n")
			if strings.Contains(notes, "no client") != (test.note != "") || !strings.Contains(notes, test.note) {
				t.Errorf("%s: the notes are %q, want %q", file, notes, test.note)
			}
		}
	}
}
