// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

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
