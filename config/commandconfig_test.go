// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

const (
	overTLS     = "security.protocol=SSL\nssl.truststore.location=ca.pem\n"
	ownKeyStore = "ssl.keystore.location=both.pem\n"
)

func scramAs(user, password string) string {
	return fmt.Sprintf("security.protocol=SASL_SSL\nssl.truststore.location=ca.pem\nsasl.mechanism=SCRAM-SHA-512\n"+
		"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;\n", user, password)
}

func writeIn(t *testing.T, dir, name, text string) string {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, name)
}

// The rules for the blocks tls and sasl hold for properties too, and each mistake gives one fault.
func TestCommandConfigFaults(t *testing.T) {
	dir := certificateFiles(t)
	const (
		local    = `direct: {"127.0.0.1:9192": "k:1"}`
		open     = `direct: {"0.0.0.0:9192": "k:1"}`
		verified = open + ", tls: {cert_file: both.pem, client_ca_file: ca.pem}"
		itself   = "upstream.command_config"
	)
	for _, c := range []struct{ properties, upstream, listener, refused string }{
		{scramAs("u", "hunter2"), "", local, ""},
		{scramAs("u", "hunter2"), "", open, "listeners[0].tls"},
		{scramAs("u", "hunter2"), "tls: {server_name: kafka}", local, ""},
		{scramAs("u", "hunter2"), "sasl: {mechanism: PLAIN}", local, "upstream.sasl"},
		{scramAs("u", "hunter2"), "tls: {ca_file: ca.pem}", local, "upstream.tls.ca_file"},
		{scramAs("u", "hunter2"), "tls: false", local, "upstream.tls"},
		{overTLS + ownKeyStore, "", verified, itself},
		{overTLS + ownKeyStore, "tls: {share_identity: true}", verified, ""},
		{overTLS + ownKeyStore, `tls: {client_identity: {allowed_subjects: ["CN=a"], certificates: [{cert_file: both.pem}]}}`, verified, ""},
		{overTLS, "tls: {share_identity: true}", local, "upstream.tls.share_identity"},
		{overTLS + "ssl.endpoint.identification.algorithm=\n", "", local, ""},
		{"security.protocol=SSL\nssl.endpoint.identification.algorithm=\n", "", local, itself},
		{"security.protocol=SSL\nssl.truststore.location=absent\n", "", local, itself},
		{"security.protocol=SASL_SSL\nsasl.kerberos.service.name=kafka\n", "", local, itself},
		{"hunter2\n", "", local, itself},
	} {
		writeIn(t, dir, "gate.properties", c.properties)
		text := fmt.Sprintf("upstream:\n  bootstrap_servers: [k:1]\n  command_config: gate.properties\n  %s\nlisteners: [{name: a, %s}]\n", c.upstream, c.listener)
		_, err := Parse(filepath.Join(dir, "tiergate.yaml"), []byte(text))
		var got []string
		if invalid, ok := errors.AsType[*Error](err); ok {
			for _, fault := range invalid.Faults {
				got = append(got, fault.Field)
			}
		}
		if strings.Join(got, " ") != c.refused || strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("%s%sgot %v, want a fault only at %q, and no secret", c.properties, text, err, c.refused)
		}
	}
}

// A new password is used at once. A new user needs a reload, which sees the difference.
func TestCommandConfigIsReadAgain(t *testing.T) {
	dir := certificateFiles(t)
	file := writeIn(t, dir, "tiergate.yaml", "upstream: {bootstrap_servers: [\"SASL_SSL://k:1\"], command_config: gate.properties}\nmonitor: {}\n")
	loadWith := func(properties string) Upstream {
		t.Helper()
		writeIn(t, dir, "gate.properties", properties)
		c, err := Load(file)
		if err != nil {
			t.Fatal(err)
		}
		if shown := fmt.Sprint(c.Settings()); strings.Contains(shown, "hunter") {
			t.Errorf("the settings show the password: %s", shown)
		}
		return c.Upstream
	}

	first := loadWith(scramAs("u", "hunter2"))
	if cas, err := first.TLS.ReadAuthorities(first.TLS.CAFile, nil); err != nil || cas[0].Subject.CommonName != "test CA" {
		t.Errorf("the CAs are %v (%v), want that of the trust store", cas, err)
	}
	second := loadWith(scramAs("u", "hunter3"))
	if password, err := first.SASL.Password(); password != "hunter3" || !reflect.DeepEqual(first, second) {
		t.Errorf("the password is %q (%v), want the new one in the same configuration", password, err)
	}
	third := loadWith(scramAs("v", "hunter4"))
	if password, err := first.SASL.Password(); err == nil || reflect.DeepEqual(first, third) {
		t.Errorf("the password is %q, want none of another user, and another configuration", password)
	}
}

// A command needs only the files that it uses.
func TestPartsOfAFile(t *testing.T) {
	dir := certificateFiles(t)
	file := writeIn(t, dir, "tiergate.yaml", `upstream: {bootstrap_servers: [k:1], tls: {ca_file: ca.pem}}
listeners: [{name: a, direct: {"0.0.0.0:9192": "k:1"}, tls: {cert_file: absent.pem}}]
admin: {address: "127.0.0.1:9700"}
`)
	if all, err := LoadUpstreams(file); err != nil || all[0].Upstream.TLS.CAFile != File(filepath.Join(dir, "ca.pem")) {
		t.Errorf("got %v, %v, want the block upstream", all, err)
	}
	if err := os.Remove(filepath.Join(dir, "ca.pem")); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadUpstreams(file); err == nil {
		t.Error("a missing ca_file is accepted")
	}
	if address, err := LoadAdminAddress(file); err != nil || address.String() != "127.0.0.1:9700" {
		t.Errorf("got %v, %v, want the admin address", address, err)
	}
	if address, err := LoadAdminAddress(writeIn(t, dir, "typo.yaml", `admn: {address: "127.0.0.1:9700"}`)); err == nil {
		t.Errorf("got %v for a mistyped key, which may be the address of another tiergate", address)
	}
}
