// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package releases

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

var record = flag.String("record", "", "a `folder` with the binaries of a release, named as in testdata: test those, and write what they show")

// binaries is the folder with tiergate and tiergate-loadtest.
var binaries string

func TestMain(m *testing.M) {
	flag.Parse()
	binaries = *record
	// The tests start the Makefile's binaries where they are, so that Go's cache of results notices a change.
	if loadtest := os.Getenv("TIERGATE_TEST_LOADTEST"); binaries == "" && loadtest != "" {
		binaries = filepath.Dir(loadtest)
	}
	if binaries == "" {
		var err error
		if binaries, err = os.MkdirTemp("", "tiergate-test-"); err == nil {
			defer os.RemoveAll(binaries)
			err = build(binaries)
		}
		if err != nil {
			panic(err)
		}
	}
	m.Run()
}

// build puts both binaries into a directory.
func build(into string) error {
	if err := stand.Build(into, "-pgo=off"); err != nil {
		return err
	}
	if out, err := exec.Command("go", "build", "-pgo=off", "-o", filepath.Join(into, "tiergate-loadtest"), "tiergate/cmd/tiergate-loadtest").CombinedOutput(); err != nil {
		return fmt.Errorf("go build tiergate/cmd/tiergate-loadtest: %w\n%s", err, out)
	}
	return nil
}

// release is the name of a folder in testdata.
type release string

// forEachRelease runs a subtest for each release.
func forEachRelease(t *testing.T, test func(*testing.T, release)) {
	if *record != "" {
		test(t, release(filepath.Base(*record)))
		return
	}
	folders, err := os.ReadDir("testdata")
	if err != nil || len(folders) == 0 {
		t.Fatalf("no release in testdata: %v", err)
	}
	for _, folder := range folders {
		t.Run(folder.Name(), func(t *testing.T) { test(t, release(folder.Name())) })
	}
}

func (r release) path(file string) string { return filepath.Join("testdata", string(r), file) }

func (r release) read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(r.path(file))
	stand.Must(t, err)
	return string(text)
}

// withEarlier returns the name of a file, and those of its copies from earlier releases, such as init-1.4.0.yaml.
func (r release) withEarlier(t *testing.T, file string) []string {
	t.Helper()
	ext := filepath.Ext(file)
	copies, err := fs.Glob(os.DirFS(r.path(".")), strings.TrimSuffix(file, ext)+"-[0-9]*"+ext)
	stand.Must(t, err)
	return append(copies, file)
}

// facts returns the lines of a file, without comments and empty lines.
func (r release) facts(t *testing.T, file string) []string {
	t.Helper()
	return slices.DeleteFunc(strings.Split(r.read(t, file), "\n"), func(line string) bool { return line == "" || line[0] == '#' })
}

// compare returns an error unless found has the facts of a file. Those of changed.txt must be
// absent, so that this list stays true.
func (r release) compare(t *testing.T, file string, found []string) error {
	t.Helper()
	facts, changed := r.facts(t, file), r.facts(t, "changed.txt")
	if len(facts) == 0 {
		t.Fatalf("%s is empty", r.path(file))
	}
	var faults []error
	for _, fact := range facts {
		holds, want := slices.Contains(found, fact), *record != "" || !slices.Contains(changed, file+": "+fact)
		switch {
		case want && !holds:
			faults = append(faults, fmt.Errorf("%s: no longer true: %s", r.path(file), fact))
		case !want && holds:
			faults = append(faults, fmt.Errorf("%s: true again, so remove it: %s", r.path("changed.txt"), fact))
		}
	}
	return errors.Join(faults...)
}

// expect compares found with a file that is not recorded.
func (r release) expect(t *testing.T, file string, found []string) {
	t.Helper()
	if err := r.compare(t, file, found); err != nil {
		added := without(found, r.facts(t, file))
		t.Errorf("%v\nthe first that are new:\n%s", err, strings.Join(added[:min(len(added), 10)], "\n"))
	}
}

// expectRecorded is expect for a recorded file.
func (r release) expectRecorded(t *testing.T, file string, found []string) {
	t.Helper()
	if *record != "" {
		found = slices.Compact(slices.Sorted(slices.Values(found)))
		stand.Must(t, os.WriteFile(r.path(file), []byte(strings.Join(found, "\n")+"\n"), 0o644))
	}
	r.expect(t, file, found)
}

// awaitRecorded is expectRecorded for facts that appear after a while.
func (r release) awaitRecorded(t *testing.T, file string, find func() []string) {
	t.Helper()
	if *record != "" {
		time.Sleep(5 * time.Second) //nolint:forbidigo // A recording does not know yet what to wait for.
	} else {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		_ = kafka.Poll(ctx, file, func(context.Context) error { return r.compare(t, file, find()) }) // reported below
	}
	r.expectRecorded(t, file, find())
}

func without(all, other []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(other, s) })
}

// A misspelled line of changed.txt would excuse nothing, and be compared with nothing.
func TestChangedNamesFacts(t *testing.T) {
	stand.Tier(t, stand.CI)
	forEachRelease(t, func(t *testing.T, r release) {
		for _, line := range r.facts(t, "changed.txt") {
			if file, fact, _ := strings.Cut(line, ": "); !slices.Contains(r.facts(t, file), fact) {
				t.Errorf("%s has no line %q", r.path(file), fact)
			}
		}
	})
}
