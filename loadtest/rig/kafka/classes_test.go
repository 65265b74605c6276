// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package kafka

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// fakeJava puts a java into PATH that writes the archive it is asked for, and then runs last.
func fakeJava(t *testing.T, last string) {
	t.Helper()
	dir := t.TempDir()
	script := "#!/bin/sh\nfor a; do case $a in -XX:SharedArchiveFile=*) echo archive >\"${a#*=}\";; esac; done\n" + last + "\n"
	if err := os.WriteFile(filepath.Join(dir, "java"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
}

func TestClassArchive(t *testing.T) {
	jars := Jars{Dir: t.TempDir()}
	loaded := filepath.Join(jars.Dir, "loaded")
	if os.Mkdir(filepath.Join(jars.Dir, "lib"), 0o755) != nil || os.WriteFile(loaded, []byte("kafka/Kafka\nkafka/ser"), 0o644) != nil {
		t.Fatal("no files for the test")
	}
	used := func(tool Tool) bool {
		return slices.ContainsFunc(jars.Command(tool, "").Args, func(s string) bool { return strings.Contains(s, "SharedArchiveFile") })
	}
	start := func() error {
		a := jars.classes()
		if err := a.keepList(loaded); err != nil {
			t.Fatal(err)
		}
		return a.prepare(t.Context(), jars.ClassPath(), archiveAfter)
	}

	fakeJava(t, "")
	if err := start(); err != nil || used(Tool{}) {
		t.Errorf("the first cluster: error %v, archive used %v", err, used(Tool{}))
	}
	if list, _ := os.ReadFile(jars.classes().list()); string(list) != "kafka/Kafka\n" {
		t.Errorf("the list is %q, want only the whole line", list)
	}
	if err := start(); err != nil || !used(Tool{}) {
		t.Errorf("after %d starts: error %v, archive used %v", archiveAfter, err, used(Tool{}))
	}
	if used(Tool{ClassPath: "own"}) {
		t.Error("the archive is used with another class path")
	}

	fakeJava(t, "exit 1")
	if err := start(); err != nil || used(Tool{}) {
		t.Errorf("another Java: error %v, archive used %v", err, used(Tool{}))
	}
	if err := start(); err == nil || used(Tool{}) {
		t.Errorf("Java failed halfway: error %v, archive used %v", err, used(Tool{}))
	}
}
