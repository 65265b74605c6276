// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

// sameAs checks that a file gives the same configuration as the clean one.
func sameAs(t *testing.T, clean, typed string) {
	t.Helper()
	want, err := Parse("f", []byte(clean))
	if err != nil {
		t.Fatal(err)
	}
	got, err := Parse("f", []byte(typed))
	if err != nil {
		t.Errorf("%s\n%v", typed, err)
		return
	}
	if got.notes, got.spellings, got.plaintext = nil, nil, nil; !reflect.DeepEqual(got, want) {
		t.Errorf("%s\ngot  %+v\nwant %+v", typed, got, want)
	}
}

// Values as people type them mean the same as the first form.
func TestFormsOfValues(t *testing.T) {
	t.Setenv("HOME", certificateFiles(t))
	t.Setenv("KAFKA_HOST", "a")
	t.Setenv("KAFKA_SERVERS", "a:9092, b:9092")
	t.Setenv("KAFKA_USER", "alice")
	t.Setenv("EMPTY", "")
	f := func(file, clean string, forms ...string) {
		t.Helper()
		for _, form := range forms {
			sameAs(t, strings.Replace(file, "VALUE", clean, 1), strings.Replace(file, "VALUE", form, 1))
		}
	}
	servers := with(t, `["127.0.0.1:29092"]`, "VALUE")
	f(servers, `["a:9092", "b:9092"]`, `a:9092,b:9092`, `"a:9092, b:9092,"`, `["a:9092,b:9092"]`, `PLAINTEXT://a:9092,INTERNAL://b:9092`,
		`${KAFKA_SERVERS}`, `[${KAFKA_SERVERS}]`, `[${KAFKA_HOST}:9092, b:9092]`, `[${UNSET:-a:9092,b:9092}]`, `${EMPTY:-a:9092,b:9092}`)
	f(servers, `["a:9092"]`, `a:9092`, `"${KAFKA_HOST}:9092"`, `" a:9092 "`)
	f(with(t, `"127.0.0.1:9192"`, "VALUE"), `"0.0.0.0:9192"`, `":9192"`, `:9192`, `"*:9192"`, `PLAINTEXT://:9192`)
	f(with(t, `"127.0.0.1:9200-9209"`, "VALUE"), `"h:9200-9209"`, `"h:9200 - 9209"`, `h:9200–9209`)
	f(with(t, "upload: auto", "upload: VALUE"), "auto", "AUTO")
	f(with(t, "upload: auto", "upload: VALUE"), "off", "Off", "no", "False")
	f(with(t, "upload: auto", "upload: VALUE"), "metadata_topic", "Metadata-Topic")
	f(with(t, "clients", "VALUE"), `"9192"`, "9192", "!!str 9192")
	f(readmeFile+"limits: {idle_timeout: VALUE}", "0s", "0")
	f(readmeFile+"limits: {idle_timeout: VALUE}", "24h", "1d", "86400 s")
	f(readmeFile+"limits: {max_held_bytes: VALUE}", "64MiB", "64Mi", "64mib", `"67108864"`, "6.7108864e+07")
	f(readmeFile+"limits: {max_buffered_bytes: VALUE}", "1536MiB", "1.5GiB")
	f(readmeFile+"limits: {max_inflight: VALUE}", "1000", `"1000"`, "1_000", "${UNSET:-1000}")
	f(readmeFile+"  control: VALUE", "true", `"true"`, "yes", "On")
	f(readmeFile+"  control: VALUE", "false", "no", "off")
	f(readmeFile+"log: {level: VALUE}", "debug", "DEBUG")
	f(readmeFile+"log: {level: VALUE}", "warn", "warning", "WARNING")
	f(readmeFile+"monitor: {topics: VALUE}", "[orders]", "orders")
	f(readmeFile+"monitor: {topics: VALUE}", `["a-?", "b*"]`, "[a-?, b*]", `"a-?, b*"`)
	f(secured("  tls: {min_version: VALUE}\n", ""), `"1.3"`, "TLSv1.3", "tls1.3")
	f(secured("  tls: {ca_file: VALUE}\n", ""), os.Getenv("HOME")+"/ca.pem", "~/ca.pem", "${HOME}/ca.pem")
	f(secured("", "    tls: {cert_file: ~/both.pem, client_ca_file: ~/ca.pem, client_auth: VALUE}\n"), "request", "requested")
	f(secured("  sasl: {mechanism: VALUE, username: u, password_env: HOME}\n", ""), "SCRAM-SHA-512", "scram-sha-512", "SCRAM_SHA_512")
	f(secured("  sasl: {mechanism: PLAIN, username: VALUE, password_env: HOME}\n", ""), "alice", `"${KAFKA_USER}"`)
}

func TestFormsOfFiles(t *testing.T) {
	wide := func(order binary.AppendByteOrder, text string) string {
		var b []byte
		for _, unit := range utf16.Encode([]rune(text)) {
			b = order.AppendUint16(b, unit)
		}
		return string(b)
	}
	for _, file := range []string{
		"\uFEFF" + readmeFile, wide(binary.LittleEndian, "\uFEFF"+readmeFile), wide(binary.BigEndian, "\uFEFF"+readmeFile),
		"---\n# a comment\n---\n" + readmeFile + "---\n",
		"x-local: &local 127.0.0.1\nx-ports: &ports {bootstrap: '127.0.0.1:9192', nodes: '127.0.0.1:9200-9209', name: other}\n" +
			"upstream: {bootstrap_servers: '127.0.0.1:29092'}\nlisteners: [{<<: *ports, name: clients, advertised_host: *local}]\n",
	} {
		sameAs(t, readmeFile, file)
	}
	wantFaults(t, wide(binary.BigEndian, readmeFile), "f: the file begins as UTF-32, or as UTF-16 without a byte order mark; want UTF-8")
	wantFaults(t, with(t, "  bootstrap_servers", "\u00a0\u00a0bootstrap_servers"),
		"f:2:1: found U+00A0, a no-break or invisible space: want plain spaces, here and in the lines below")
	wantFaults(t, with(t, `["127.0.0.1:29092"]`, "SASL_SSL://a:9092"),
		`f:2:22: upstream.bootstrap_servers[0]: the scheme of "SASL_SSL://a:9092" says TLS, and there is no upstream.tls: add that block, or remove the scheme`)
	wantFaults(t, readmeFile+`monitor: {topics: ","}`, `f:11:19: monitor.topics[0]: invalid topic pattern ",": want `+wantPattern)
	if _, err := Load("/dev/zero"); fmt.Sprint(err) != "cannot read the configuration: read /dev/zero: is larger than 4 MiB" {
		t.Errorf("/dev/zero: %v", err)
	}
}

// Neither a setting nor a fault has the value of a variable.
func TestVariablesAreNotShown(t *testing.T) {
	t.Setenv("V", "hunter2")
	t.Setenv("IP", "10.4.7.11")
	got := settingsOf(t, "f", `
upstream:
  bootstrap_servers: ${V}:1,${V}:2
  hosts: {a: "${IP}"}
  sasl: {mechanism: OAUTHBEARER, token_endpoint: "https://idp/${V}?key=4711", username: "${V}", password_env: V, extensions: ["a=${V}", b=c]}
listeners:
  - {name: a, direct: {"${IP}:1": "${V}:1"}}
  - {name: b, bootstrap: "h:2", node_addresses: {0: "${V}:3"}}
`)
	if want := `upstream.bootstrap_servers = ${V}:1,${V}:2
upstream.hosts.a = ${IP}
upstream.sasl.mechanism = OAUTHBEARER
upstream.sasl.username = ${V}
upstream.sasl.password_env = (hidden)
upstream.sasl.token_endpoint = https://idp/${V}
upstream.sasl.extensions = a=${V}, b=c
listeners[0].name = a
listeners[0].direct["${IP}:1"] = ${V}:1
listeners[1].name = b
listeners[1].bootstrap = h:2
listeners[1].node_addresses[0].bind = ${V}:3
listeners[1].node_addresses[0].advertised = ${V}:3`; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	for _, value := range []string{"hunter2", "hunter2 x:y", `"hunter2"`, "a,hunter2", "x//hunter2/", "hunter2\nx", "hunter2:1,hunter2:1", "hunter2SSL://h:1"} {
		t.Setenv("V", value)
		for _, key := range Keys() {
			yaml := "${V}"
			for _, name := range slices.Backward(strings.Split(key, ".")) {
				if list, ok := strings.CutSuffix(name, "[]"); ok {
					name, yaml = list, "["+yaml+"]"
				}
				yaml = "{" + name + ": " + yaml + "}"
			}
			if got := faultsOf(t, yaml); strings.Contains(got, "hunter2") {
				t.Errorf("%s with %q:\n%s", yaml, value, got)
			}
		}
	}
}

// The files of Kafka's users work in tls blocks.
func TestKeyStores(t *testing.T) {
	t.Setenv("PASSWORD", "changeit")
	file := filepath.Join(files(t, map[string][]byte{"password": []byte("changeit\r\n")}), "password")
	for _, block := range []string{
		"cert_file: ca-first.p12, keystore_password_env: PASSWORD, ca_file: ca-first.p12, truststore_password_file: " + file,
		"cert_file: ca-first.jks, keystore_password_file: " + file + ", ca_file: trust.jks",
		"cert_file: client.pem, key_file: aes256.key, key_password_env: PASSWORD, ca_file: trust.p12, truststore_password_env: PASSWORD",
	} {
		c, err := Parse("../internal/input/tlsfile/testdata/f", []byte(secured("  tls: {share_identity: true, "+block+"}\n", "")))
		if err != nil {
			t.Fatal(err)
		}
		of := c.Upstream.TLS
		keys, err := of.ReadKeys(KeyPair{CertFile: of.CertFile, KeyFile: of.KeyFile}, nil)
		if err != nil {
			t.Fatal(err)
		}
		pair := keys.First()
		cas, err := of.ReadAuthorities(of.CAFile, nil)
		if err != nil || len(cas) == 0 || pair.Leaf.Subject.CommonName != "client" {
			t.Errorf("%s: certificate %s, error %v", block, pair.Leaf.Subject, err)
		}
	}
}

// manyNodes is a file with an address and a host name for each of n nodes.
func manyNodes(n int) []byte {
	var hosts, nodes strings.Builder
	for i := range n {
		fmt.Fprintf(&hosts, "    kafka-%d.internal: 10.1.%d.%d\n", i, i/256, i%256)
		fmt.Fprintf(&nodes, "      %d: {bind: \"0.0.0.0:%d\", advertised: \"kafka-%d.example.com:9092\"}\n", i, 10000+i, i)
	}
	return []byte("upstream:\n  bootstrap_servers: kafka-0.internal:9092\n  hosts:\n" + hosts.String() +
		"listeners:\n  - name: a\n    bootstrap: :9192\n    node_addresses:\n" + nodes.String())
}

// Work grows in step with the size. Comparing two hosts allocates, so allocations show a loop over pairs.
func TestManyNodes(t *testing.T) {
	work := func(n int) (allocations, bytes uint64) {
		file := manyNodes(n)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		c, err := Parse("f", file)
		runtime.ReadMemStats(&after)
		if err != nil || len(c.Listeners[0].NodeAddresses) != n || len(c.Upstream.Hosts) != n {
			t.Fatalf("%d nodes: %v", n, err)
		}
		return after.Mallocs - before.Mallocs, after.TotalAlloc - before.TotalAlloc
	}
	few, fewBytes := work(1000)
	if many, manyBytes := work(10_000); many > 15*few || manyBytes > 15*fewBytes {
		t.Errorf("10,000 nodes: %d allocations of %d bytes; 1,000 nodes: %d of %d", many, manyBytes, few, fewBytes)
	}
}

func BenchmarkParse(b *testing.B) {
	for _, n := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			file := manyNodes(n)
			for b.Loop() {
				if _, err := Parse("f", file); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// A file that sets only handshake_timeout limits both sides with it.
func TestHandshakeTimeoutAppliesToClients(t *testing.T) {
	sameAs(t, readmeFile+"limits: {handshake_timeout: 10s, client_handshake_timeout: 10s}", readmeFile+"limits: {handshake_timeout: 10s}")
}
