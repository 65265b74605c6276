// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFindsANameThatOnlyLinuxHas(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod": "module example\n",
		"a.go":   "package a\n\nimport \"syscall\"\n\nfunc f() int { return syscall.EPOLLIN }\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if own, err := check(dir, "linux/arm64"); own != 1 || err != nil {
		t.Errorf("Linux: %d packages, %v", own, err)
	}
	if _, err := check(dir, "darwin/arm64"); err == nil || !strings.Contains(err.Error(), "undefined: syscall.EPOLLIN") {
		t.Errorf("macOS: got %v, want an undefined name", err)
	}
}
