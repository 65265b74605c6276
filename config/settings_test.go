// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// settingsOf returns the settings of a file that are not defaults, one a line.
func settingsOf(t *testing.T, file, yaml string) string {
	t.Helper()
	c, err := Parse(file, []byte(yaml))
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, s := range c.Settings() {
		if !s.Default {
			lines = append(lines, s.Key+" = "+s.Value)
		}
	}
	return strings.Join(lines, "\n")
}

func TestSettings(t *testing.T) {
	got := settingsOf(t, "f", `
clusters:
  - name: a
    upstream: {bootstrap_servers: ["kafka-0:9092", "kafka-1:9092"], hosts: {kafka-0: ["10.0.0.1", "10.0.0.2"]}}
    listeners:
      - {name: c, bootstrap: "0.0.0.0:9192", nodes: "0.0.0.0:9200-9209", advertised_host: kafka.example.com}
      - {name: d, bootstrap: "0.0.0.0:9193", node_addresses: {3: "10.0.0.3:9092"}}
    monitor: {topics: [orders]}
  - name: b
    upstream: {bootstrap_servers: ["kafka-9:9092"]}
    listeners: [{name: e, direct: {"0.0.0.0:9292": "kafka-9:9092"}}]
    earliest_pending_upload: always
limits: {max_held_bytes: 48MiB, idle_timeout: 7m}
`)
	want := `clusters[0].name = a
clusters[0].upstream.bootstrap_servers = kafka-0:9092, kafka-1:9092
clusters[0].upstream.hosts.kafka-0 = 10.0.0.1, 10.0.0.2
clusters[0].listeners[0].name = c
clusters[0].listeners[0].bootstrap = 0.0.0.0:9192
clusters[0].listeners[0].nodes = 0.0.0.0:9200-9209
clusters[0].listeners[0].advertised_host = kafka.example.com
clusters[0].listeners[1].name = d
clusters[0].listeners[1].bootstrap = 0.0.0.0:9193
clusters[0].listeners[1].node_addresses[3].bind = 10.0.0.3:9092
clusters[0].listeners[1].node_addresses[3].advertised = 10.0.0.3:9092
clusters[0].monitor.topics = orders
clusters[1].name = b
clusters[1].upstream.bootstrap_servers = kafka-9:9092
clusters[1].listeners[0].name = e
clusters[1].listeners[0].direct["0.0.0.0:9292"] = kafka-9:9092
clusters[1].earliest_pending_upload = always
limits.max_held_bytes = 48MiB
limits.idle_timeout = 7m0s`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// Every key with a default is among the settings, with the default that the documentation has.
func TestSettingsHaveDefaults(t *testing.T) {
	c, err := Parse("f", []byte(secured("", "")))
	if err != nil {
		t.Fatal(err)
	}
	all := c.Settings()
	for _, documented := range documentedKeys(t) {
		key, want := documented.path(), documented.defaultValue
		if strings.HasPrefix(key, "listeners[]") || strings.HasPrefix(key, "monitor.") || strings.Contains(key, "tls.") {
			continue // in blocks that this file does not have
		}
		hasDefault := func(s Setting) bool { return s.Key == key && s.Default && withoutZeroUnits(s.Value) == want }
		if want != "" && !slices.ContainsFunc(all, hasDefault) {
			t.Errorf("%s: no setting %s", key, want)
		}
	}
}

// No setting has a secret, or what may be one by mistake.
func TestSettingsHideSecrets(t *testing.T) {
	const secret = "hunter2"
	dir := certificateFiles(t)
	if err := os.WriteFile(filepath.Join(dir, secret), []byte(secret), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(secret, secret)
	for sasl, hidden := range map[string]string{
		"{mechanism: PLAIN, username: u, password_env: hunter2}":                                                                       "password_env",
		"{mechanism: SCRAM-SHA-256, username: u, password_file: hunter2}":                                                              "password_file",
		"{mechanism: OAUTHBEARER, token_file: hunter2}":                                                                                "token_file",
		"{mechanism: OAUTHBEARER, username: u, password_file: hunter2, token_endpoint: \"https://idp.example.com/token?key=hunter2\"}": "password_file",
	} {
		got := settingsOf(t, filepath.Join(dir, "f"), secured("  tls: {ca_file: ca.pem, cert_file: a.pem, key_file: a.key, share_identity: true}\n  sasl: "+sasl+"\n", "")+"admin: {password_file: hunter2}\n")
		if strings.Contains(got, secret) || strings.Contains(got, "PRIVATE") {
			t.Errorf("%s: a secret in\n%s", sasl, got)
		}
		for _, want := range []string{fmt.Sprintf("upstream.sasl.%s = %s", hidden, Hidden), "admin.password_file = " + Hidden, "upstream.tls.key_file = " + filepath.Join(dir, "a.key")} {
			if !strings.Contains(got, want) {
				t.Errorf("%s: no %q in\n%s", sasl, want, got)
			}
		}
	}
}
