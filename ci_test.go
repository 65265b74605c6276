// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tiergate_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A test or a file that was renamed would leave its step without notice.
func TestOccasionalStepsNameWhatExists(t *testing.T) {
	table, err := exec.Command(".ci/occasional", "list").Output()
	if err != nil {
		t.Fatal(err)
	}
	var tests strings.Builder
	goFiles(t, func(file string) {
		if strings.HasPrefix(file, "internal/e2e/") {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			tests.Write(text)
		}
	})
	for row := range strings.Lines(string(table)) {
		words := strings.Fields(row)
		if err := parses("", "make "+words[0]); err != nil {
			t.Errorf("make %s: %v", words[0], err)
		}
		for _, name := range regexp.MustCompile(`Test\w+`).FindAllString(words[1], -1) {
			if n := strings.Count(tests.String(), "\nfunc "+name+"("); n != 1 {
				t.Errorf("%s: internal/e2e has %d tests %s, want 1", words[0], n, name)
			}
		}
		for _, pattern := range words[2:] {
			if found, _ := filepath.Glob(pattern); len(found) == 0 && !strings.HasPrefix(pattern, "**") {
				t.Errorf("%s: no file is %s", words[0], pattern)
			}
		}
	}
}

func TestOccasionalStepsAreDueUnlessUnchanged(t *testing.T) {
	root, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	sh := func(script string) string {
		t.Helper()
		cmd := exec.Command("bash", "-ec", script, "bash", root)
		cmd.Dir = dir
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "GIT_CEILING_DIRECTORIES=" + filepath.Dir(dir)}
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v", script, err)
		}
		return string(out)
	}
	// want names the tests that are skipped after a script, of these two.
	want := func(script, skipped string) {
		t.Helper()
		got := regexp.MustCompile(`TestKafka36|TestPerfTests`).FindAllString(sh(script+"; .ci/occasional skip"), -1)
		if strings.Join(got, " ") != skipped {
			t.Errorf("after %s: skips %q, want %q", script, got, skipped)
		}
	}
	const commit = "git add -A; git -c user.name=test -c user.email=test@example.com commit -qm test"
	want(`mkdir -p .ci upstream loadtest/load; touch go.mod upstream/tiered.go; cp "$1"/.ci/{occasional,previous} .ci`, "")
	want("git init -q; "+commit, "") // it lacks the release
	want(`echo "RELEASES=(0000000 $(git rev-parse HEAD)) # text" >.ci/previous`, "TestKafka36 TestPerfTests")
	want("export CI_BASE=none", "")
	want("touch README.md upstream/other.go; "+commit, "TestKafka36 TestPerfTests")
	want("touch loadtest/load/new.go", "TestKafka36")
	want(commit, "TestKafka36")
	want("rm loadtest/load/new.go; echo >upstream/tiered.go", "TestPerfTests")
	want("echo >go.mod", "")
}
