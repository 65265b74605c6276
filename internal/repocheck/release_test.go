// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package repocheck

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"tiergate/internal/program"
)

func TestVersionsAgree(t *testing.T) {
	find := func(file, pattern string) string {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		match := regexp.MustCompile("(?m)" + pattern).FindSubmatch(text)
		if match == nil {
			t.Fatalf("%s has nothing like %s", file, pattern)
		}
		return string(match[1])
	}

	release := strings.TrimPrefix(program.Release, "v")
	for _, c := range []struct{ file, pattern, want string }{
		{file: "CHANGELOG.md", pattern: `^## (\d+\.\S+)`, want: release},
		{file: "deploy/chart/Chart.yaml", pattern: `^appVersion: "(.*)"`, want: release},
		{file: "deploy/chart/examples/gateway.yaml", pattern: `/tiergate:(\S+)`, want: release},
		{file: "deploy/Containerfile", pattern: `golang:(\S+)`, want: find("Makefile", `^RELEASE_GO \?= go(.*)`)},
		{file: ".github/workflows/nightly.yml", pattern: `go-version: "(.*?)"`, want: find("go.mod", `^go (\d+\.\d+)`)},
	} {
		if got := find(c.file, c.pattern); got != c.want {
			t.Errorf("%s has the version %s, want %s", c.file, got, c.want)
		}
	}
}

// The scripts of .ci run in a repository whose make targets only note their names.
func TestReleaseCheckResumes(t *testing.T) {
	need(t, "make", "git", "bash")

	const setup = `cp -R "$ROOT/.ci" .
		mkdir -p deploy/package proxy
		ln -s "$(type -P true)" deploy/package/describe
		printf 'Makefile: ;\n%%:\n\t@echo $@ >>made; test ! -e fail-$@ || exit 69\n' >Makefile
		git init -q`
	const commit = "; git add deploy proxy; git -c user.name=a -c user.email=a@example.com commit -qm change"

	root, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()

	for _, step := range []struct {
		before, arguments, made string
		fails                   bool
	}{
		{before: setup + "; touch proxy/a.go" + commit, arguments: "lint", made: "ci-packages lint"},
		{arguments: "cross recovery lint", made: `ci-packages cross recovery-3\S+ recovery-4\S+ recovery-4\S+ lint`},
		{arguments: "status", fails: true},
		{arguments: "no-such-part", fails: true},
		{before: "touch fail-vuln", made: "ci-packages demo .* alerttest vuln .* bench load storm tuning dist", fails: true},
		{before: "rm fail-vuln", made: "ci-packages vuln"},
		{arguments: "status"},
		{before: "touch proxy/a_test.go proxy/a.md" + commit, made: "ci-packages dist"},
		{before: "touch proxy/b.go", fails: true},
		{before: "true" + commit, arguments: "status", fails: true},
	} {
		cmd := exec.Command("bash", "-ec", step.before+"\n: >made; .ci/release "+step.arguments)
		cmd.Dir = dir
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.DevNull, "ROOT=" + root, "RELEASE_GO=local"}
		output, err := cmd.CombinedOutput()

		lines, _ := os.ReadFile(dir + "/made")
		made := strings.Join(strings.Fields(string(lines)), " ")
		if (err != nil) != step.fails || !regexp.MustCompile("^"+step.made+"$").MatchString(made) {
			t.Fatalf("%+v: made %q, and ended with %v:\n%s", step, made, err, output)
		}
	}
}
