// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
)

// A listener is not less protected than the brokers, unless the file has chosen that.
func TestAccessNeedsAChoice(t *testing.T) {
	dir := certificateFiles(t)
	const (
		certificate = "tls: {cert_file: both.pem}"
		sasl        = ", sasl: {mechanism: PLAIN, username: u, password_file: password}"
		local       = `bootstrap: "127.0.0.1:9192", nodes: "[::1]:9200-9209", advertised_host: h`
		open        = `bootstrap: "0.0.0.0:9192", nodes: "0.0.0.0:9200-9209", advertised_host: h`
		lent        = "upstream.tls.cert_file"
		plaintext   = "listeners[0].tls"
	)
	for _, c := range []struct{ upstream, listener, refused string }{
		{certificate, local, lent},
		{certificate + sasl, local, lent},
		{certificate, local + ", tls: {cert_file: both.pem, client_ca_file: ca.pem}", lent},
		{"tls: {cert_file: both.pem, share_identity: false}", local, lent},
		{"tls: {cert_file: both.pem, share_identity: true}", local, ""},
		{certificate, "", ""},

		{"tls: {}", open, plaintext},
		{"tls: {}", `bootstrap: "127.0.0.1:9192", nodes: ":9200-9209", advertised_host: h`, plaintext},
		{"tls: {}", `bootstrap: "localhost:9192", node_addresses: {1: "gate.example:9200"}`, plaintext},
		{"tls: {}", `direct: {"127.0.0.1:9192": "k:1", "[::]:9193": "k:2"}`, plaintext},
		{"tls: {cert_file: both.pem, share_identity: true}", open, plaintext},
		{"tls: {}", open + ", tls: false", ""},
		{"tls: {}", open + ", tls: {cert_file: both.pem}", ""},
		{"tls: {}", local, ""},
		{"tls: {}", `bootstrap: "localhost:9192", node_addresses: {1: {bind: "127.0.0.2:9200", advertised: "gate.example:9200"}}`, ""},
		{"tls: false", open, ""},

		{certificate, open, lent + " " + plaintext},
	} {
		text := "monitor: {}\nupstream: {bootstrap_servers: [k:1], " + c.upstream + "}\n"
		if c.listener != "" {
			text += "listeners: [{name: a, " + c.listener + "}]\n"
		}
		var fields []string
		_, err := Parse(filepath.Join(dir, "f"), []byte(text))
		if faults, ok := errors.AsType[*Error](err); ok {
			for _, f := range faults.Faults {
				fields = append(fields, f.Field)
			}
		}
		if strings.Join(fields, " ") != c.refused {
			t.Errorf("%sgot %v, want faults at %q", text, err, c.refused)
		}
	}
}
