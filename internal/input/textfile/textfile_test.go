// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package textfile

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestDecode(t *testing.T) {
	for _, content := range []string{
		"aä😀", "\xef\xbb\xbfaä😀",
		"\xff\xfea\x00\xe4\x00\x3d\xd8\x00\xde", "\xfe\xff\x00a\x00\xe4\xd8\x3d\xde\x00",
	} {
		if got, err := Decode([]byte(content)); string(got) != "aä😀" || err != nil {
			t.Errorf("%q: got %q, %v", content, got, err)
		}
	}
	for _, content := range []string{"", "a", "caf\xe9\r\n", "\x30\x82\x00\x00", "\xfe\xed\xfe\xed\x00\x00", "\x05\x02\x00\x00\xef\xbf\xbd\xff"} {
		if got, err := Decode([]byte(content)); string(got) != content || err != nil {
			t.Errorf("%q: got %q, %v; want it unchanged", content, got, err)
		}
	}
	if got, err := Decode([]byte("\uFEFFcaf\xe9")); string(got) != "caf\xe9" || err != nil {
		t.Errorf("got %q, %v; want the bytes after the mark unchanged", got, err)
	}
}

func TestRefusedEncodings(t *testing.T) {
	const (
		damaged  = "begins as UTF-16, but is damaged or incomplete; want UTF-8"
		unmarked = "begins as UTF-32, or as UTF-16 without a byte order mark; want UTF-8"
	)
	for content, want := range map[string]string{
		"\xff\xfea":                     damaged,
		"\xff\xfea\x00\x3d\xd8b\x00":    damaged,
		"a\x00\xe4\x00":                 unmarked,
		"\x00a\x00\xe4":                 unmarked,
		"\xff\xfe\x00\x00a\x00\x00\x00": unmarked,
		"\x00\x00\xfe\xff\x00\x00\x00a": unmarked,
		"a\x00\x00\x00":                 unmarked,
		"\x00\x00\x00a":                 unmarked,
	} {
		if _, err := Decode([]byte(content)); fmt.Sprint(err) != want {
			t.Errorf("%q: got %v, want %s", content, err, want)
		}
	}
}

func TestLimit(t *testing.T) {
	file := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(file, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	if content, err := Read(file, 1); len(content) != 1<<20 || err != nil {
		t.Errorf("at the limit: %d bytes, %v", len(content), err)
	}
	if err := os.Truncate(file, 1<<30); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{file, "/dev/zero"} {
		if _, err := Read(name, 1); fmt.Sprint(err) != "read "+name+": is larger than 1 MiB" {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestResolve(t *testing.T) {
	t.Setenv("HOME", "/home/a")
	dir := t.TempDir()
	if err := os.MkdirAll(dir+"/~/here", 0o700); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"": "", "/a": "/a", "a": dir + "/a", "~a": dir + "/~a", "~/a": "/home/a/a", "~/here": dir + "/~/here",
	} {
		if got := Resolve(dir, name); got != want {
			t.Errorf("%q: got %s, want %s", name, got, want)
		}
	}
}
