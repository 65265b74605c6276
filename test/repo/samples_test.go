// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package repo

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// In an emergency, operators compare their screen with these pages. So each block of the kind "text" is an output
// that the tests of prepare have recorded.
func TestSamplesOfPrepare(t *testing.T) {
	files, err := filepath.Glob("cmd/tiergate/broker/prepare/testdata/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	var outputs []string
	for _, file := range files {
		outputs = append(outputs, read(file))
	}

	for _, page := range []string{"docs/prepare.md", "docs/restore.md"} {
		blocks := strings.Split(read(page), "```text\n")[1:]
		if len(blocks) == 0 {
			t.Errorf("%s shows no output", page)
		}
		for _, block := range blocks {
			sample, _, _ := strings.Cut(block, "```")
			if !slices.ContainsFunc(outputs, func(output string) bool { return shows(sample, output) }) {
				t.Errorf("%s shows what no recorded output has:\n%s", page, sample)
			}
		}
	}
}
