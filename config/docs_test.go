// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"encoding"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"tiergate/internal/input/strictyaml"
	"tiergate/rewrite"
)

// defaultOf returns the default of a key as a file would have it, "none" without one.
func defaultOf(t *testing.T, key string) string {
	t.Helper()
	v := reflect.ValueOf(Defaults())
	inListener, ok := strings.CutPrefix(key, "listeners[].")
	if ok {
		listener := &Listener{}
		listener.setDefaults()
		key, v = inListener, reflect.ValueOf(listener).Elem()
	}
	if inCluster, ok := strings.CutPrefix(key, "clusters[]."); ok {
		key, v = inCluster, reflect.ValueOf(NamedCluster{})
	}
	if key == "first_node_id" {
		return "`0`"
	}
	for name := range strings.SplitSeq(key, ".") {
		if v.Kind() == reflect.Pointer {
			v = reflect.New(v.Type().Elem()).Elem()
			setDefaults(v)
		}
		for _, f := range strictyaml.FieldsOf(v.Type()) {
			if f.Key == name {
				v = v.FieldByIndex(f.Index)
				break
			}
		}
	}
	_, isOption := reflect.New(v.Type()).Interface().(encoding.TextUnmarshaler)
	if v.IsZero() && v.Kind() != reflect.Bool && (!isOption || v.Kind() == reflect.String) {
		return "none"
	}
	return "`" + fmt.Sprint(v.Interface()) + "`"
}

// keysWithRows returns all keys, but the passwords only of the first tls block: the others have the same.
func keysWithRows() []string {
	passwords := strictyaml.Names(strictyaml.FieldsOf(reflect.TypeFor[TLSPasswords]()))
	return slices.DeleteFunc(Keys(), func(key string) bool {
		block, name, _ := strings.Cut(key, "tls.")
		return block != "upstream." && slices.Contains(passwords, name)
	})
}

// Every key has one row in docs/configuration.md, with its default and a reason, and no
// row is of a key that is no more.
func TestDocumentationHasEveryKey(t *testing.T) {
	page, err := os.ReadFile("../docs/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string][]string{}
	var order []string
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), " | ")
		key := strings.Trim(strings.TrimSpace(cells[0]), "`")
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		if rows[key] != nil {
			t.Errorf("%s has two rows", key)
		}
		rows[key] = cells
		order = append(order, key)
	}
	keys := keysWithRows()
	if got, want := strings.Join(order, "\n"), strings.Join(keys, "\n"); got != want {
		t.Errorf("rows:\n%s\nwant those of the types:\n%s", got, want)
	}
	for _, key := range keys {
		cells := rows[key]
		if len(cells) != 4 {
			t.Errorf("%s: row %q has %d cells, want key, form, default, reason", key, cells, len(cells))
			continue
		}
		if got, want := strings.TrimSpace(cells[2]), defaultOf(t, key); got != want && (want != "none" || !strings.HasPrefix(got, "none")) {
			t.Errorf("%s: default %q, want %q", key, got, want)
		}
		if len(strings.TrimSpace(cells[3])) < 20 {
			t.Errorf("%s: no reason: %q", key, cells[3])
		}
	}
}

// Complete examples in the pages are valid, given the files that they name.
func TestDocumentationExamples(t *testing.T) {
	var page []byte
	for _, name := range []string{"docs/configuration.md", "docs/rebuild.md", "docs/monitor.md"} {
		text, err := os.ReadFile("../" + name)
		if err != nil {
			t.Fatal(err)
		}
		page = append(page, text...)
	}
	dir := certificateFiles(t)
	names := map[string]string{"ca_file": "ca.pem", "client_ca_file": "ca.pem", "cert_file": "a.pem", "key_file": "a.key", "password_file": "password"}
	found := 0
	for _, block := range strings.Split(string(page), "```yaml\n")[1:] {
		text, _, _ := strings.Cut(block, "```")
		if !strings.HasPrefix(strings.TrimSpace(text), "upstream:") && !strings.HasPrefix(text, "clusters:") {
			continue // a part of a file
		}
		found++
		text = regexp.MustCompile(`(\w+_file): [\w./-]+`).ReplaceAllStringFunc(text, func(pair string) string {
			key, _, _ := strings.Cut(pair, ":")
			return key + ": " + names[key]
		})
		if _, err := Parse(filepath.Join(dir, "example.yaml"), []byte(text)); err != nil {
			t.Errorf("%v\nin\n%s", err, text)
		}
	}
	if found < 5 {
		t.Errorf("%d complete examples, want at least 5", found)
	}
}

const examplePath = "../docs/tiergate.example.yaml"

func TestExampleFile(t *testing.T) {
	got, err := Load(examplePath)
	if err != nil {
		t.Fatal(err)
	}
	want := Defaults()
	want.Upstream.BootstrapServers = []HostPort{{"kafka-0", 9092}, {"kafka-1", 9092}, {"kafka-2", 9092}}
	want.Listeners = []Listener{
		{
			Name: "clients", Bootstrap: HostPort{"0.0.0.0", 9192}, Nodes: PortRange{"0.0.0.0", 9200, 9209},
			AdvertisedHost: "kafka.example.com", UnmappedNodes: rewrite.UnmappedReject, ProxyProtocol: ProxyProtocolOff,
		},
		{
			Name: "sidecar", UnmappedNodes: rewrite.UnmappedReject, ProxyProtocol: ProxyProtocolOff,
			Direct: Routes{{HostPort{"10.0.0.10", 9092}, HostPort{"10.0.0.10", 19092}, "10.0.0.10:9092"}},
		},
	}
	want.Tiering.TieredTopics = []TopicName{"orders", "payments"}
	if !reflect.DeepEqual(got, &want) {
		t.Errorf("got  %+v\nwant %+v", got, &want)
	}
}

// What the example has commented out is every other key at its default: with the
// comments taken away the file means the same. The keys of the blocks tls and sasl, which
// have no default, stand three spaces behind the # and stay where they are.
func TestExampleFileShowsDefaults(t *testing.T) {
	text, err := os.ReadFile(examplePath)
	if err != nil {
		t.Fatal(err)
	}
	keys := map[string]bool{}
	for _, k := range Keys() {
		keys[k[strings.LastIndex(k, ".")+1:]] = true
	}
	seen := map[string]bool{}
	var full strings.Builder
	for line := range strings.Lines(string(text)) {
		bare := strings.TrimLeft(line, "- ")
		if inBlock, ok := strings.CutPrefix(bare, "#   "); ok {
			key, _, _ := strings.Cut(strings.TrimSpace(inBlock), ":")
			seen[key] = seen[key] || keys[key]
		}
		key, _, _ := strings.Cut(strings.TrimPrefix(bare, "# "), ":")
		if rest, isComment := strings.CutPrefix(bare, "# "); isComment && keys[key] {
			line = line[:len(line)-len(bare)] + rest
		}
		seen[key] = seen[key] || keys[key]
		full.WriteString(line)
	}
	for key := range keys {
		if !seen[key] {
			t.Errorf("%s is not in the example", key)
		}
	}
	plain, err := Parse("example", text)
	if err != nil {
		t.Fatal(err)
	}
	got, err := Parse("example, uncommented", []byte(full.String()))
	if err != nil {
		t.Fatalf("%v\nin\n%s", err, full.String())
	}
	if !reflect.DeepEqual(got, plain) {
		t.Errorf("uncommented: %+v\nas it is:    %+v", got, plain)
	}
}
