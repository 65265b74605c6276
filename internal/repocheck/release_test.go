// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package repocheck

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"tiergate/internal/lab/clientrecovery"
	"tiergate/internal/program"
	"tiergate/internal/testkit"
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

// toyRepository has the scripts of .ci, a binary and two suites. Its make targets only note their names, but for
// rebuild and identity, which look like those of real suites.
const toyRepository = `cp -R "$ROOT/.ci" .
	mkdir -p deploy docs proxy cmd/tiergate internal/e2e/{rebuild,identity}
	printf '%s\n' made 'fail-*' .cache >.gitignore
	echo 'module tiergate' >go.mod
	echo 'package proxy' >proxy/a.go
	echo 'package main; import _ "tiergate/proxy"' >cmd/tiergate/main.go
	for suite in rebuild identity; do
		echo "package $suite" >internal/e2e/$suite/a_test.go
		printf '%s:\n\t@echo $@ >>made # go test ./internal/e2e/$@\n' $suite >>Makefile
	done
	printf 'Makefile: ;\n%%:\n\t@echo $@ >>made; test ! -e fail-$@ || exit 69\n' >>Makefile
	git init -q`

// inToyRepository runs a script, and returns the targets that it made.
func inToyRepository(t *testing.T, dir, script string) (made, output string, err error) {
	t.Helper()
	need(t, "make", "git", "bash")
	root, err := os.Getwd()
	testkit.Must(t, err)

	cmd := exec.Command("bash", "-ec", ": >made\n"+script)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "ROOT=" + root, "RELEASE_GO=local"}
	text, err := cmd.CombinedOutput()
	lines, _ := os.ReadFile(dir + "/made")
	return strings.Join(strings.Fields(string(lines)), " "), string(text), err
}

func TestReleaseCheckResumes(t *testing.T) {
	const commit = "; git add .; git -c user.name=a -c user.email=a@example.com commit -qm change"
	// With short lists, the many runs of .ci/release take seconds.
	const fewParts = `
		sed -i.old 's/^parts=.*/parts=(rebuild identity "${recovery[@]:0:1}") paired=()/; s/^ci=.*/ci="ci-packages vuln"/' .ci/release
		sed -i.old 's/^checked=/night=(recovery-4.{1.1,4.0} cross prepare stress protect-pairs client-recovery-short) others=("${night[@]}"); &/' .ci/release`

	dir := t.TempDir()
	for _, step := range []struct {
		before, arguments, made, shows string
		fails                          bool
	}{
		{before: toyRepository + fewParts + commit, arguments: "rebuild", made: "ci-packages rebuild"},
		{arguments: "cross recovery rebuild", made: `ci-packages cross recovery-3\S+ recovery-4\S+ recovery-4\S+ rebuild`},
		{arguments: "status", fails: true},
		{arguments: "no-such-part", fails: true},
		{before: "touch fail-vuln", made: "ci-packages identity vuln dist", shows: "4 of 5 parts have passed", fails: true},
		{before: "rm fail-vuln", made: "ci-packages vuln"},
		{arguments: "status", shows: "no result here: prepare stress protect-pairs client-recovery-short\n"},
		{before: "touch fail-stress", arguments: "stress", made: "ci-packages stress", fails: true},
		{arguments: "status", fails: true},
		{before: "rm fail-stress", arguments: "stress", made: "ci-packages stress"},
		{arguments: "night", made: "ci-packages prepare protect-pairs client-recovery-short"},
		{before: "touch deploy/dashboard.json; cp proxy/a.go proxy/a_test.go" + commit, made: `ci-packages recovery-3\S+ vuln dist`},
		{before: "echo >>internal/e2e/identity/a_test.go" + commit, made: `ci-packages identity recovery-3\S+ vuln dist`},
		{before: "sed -i.old '2s/$/ -all/' Makefile" + commit, made: `ci-packages rebuild recovery-3\S+ vuln dist`},
		{before: "echo >>proxy/a.go", fails: true},
		{before: "true" + commit, made: `ci-packages rebuild identity recovery-3\S+ vuln dist`},
		{before: "echo >docs/a.md", shows: "commit these changes first", fails: true},
		{
			before:    `printf 'identity: figures\nfigures:\n\t@echo >>docs/a.md\n' >>Makefile` + commit,
			arguments: "identity rebuild", made: "ci-packages identity", shows: "changed while identity ran:\n M docs/a.md", fails: true,
		},
	} {
		made, output, err := inToyRepository(t, dir, step.before+"\n.ci/release "+step.arguments)
		if (err != nil) != step.fails || !regexp.MustCompile("^"+step.made+"$").MatchString(made) || !strings.Contains(output, step.shows) {
			t.Fatalf("%+v: made %q, and ended with %v:\n%s", step, made, err, output)
		}
	}
}

func TestReleaseCheckPairsSuites(t *testing.T) {
	// Each suite opens one end of a pipe, so it ends only if the other one runs beside it.
	const script = `
		sed -i.old 's/^parts=.*/parts=() paired=(suite-a suite-b)/; s/^ci=.*/ci=/' .ci/release
		printf 'suite-a:\n\t@timeout 60 tee fail-pipe </dev/null\nsuite-b:\n\t@timeout 60 cat fail-pipe; false\n' >>Makefile
		mkfifo fail-pipe; git add .; git -c user.name=a -c user.email=a@example.com commit -qm change
		.ci/release`
	made, output, err := inToyRepository(t, t.TempDir(), toyRepository+script)
	if err == nil || !strings.HasSuffix(made, " dist") || !regexp.MustCompile(`\nsuite-a .* passed\nsuite-b .* FAILED\ndist .* passed\n`).MatchString(output) {
		t.Errorf("made %q, and ended with %v:\n%s", made, err, output)
	}
}

func TestStepsInTheBackground(t *testing.T) {
	const failing = "\nprintf 'bad:\\n\\t@echo the cause; false\\n' >>Makefile\n"
	for _, c := range []struct {
		script, made, shows string
		fails               bool
	}{
		{script: ".ci/steps a --background=b,c --wait d", made: "a b c d", shows: `(?m)^c +\d+ s  passed \(in the background\)`},
		{script: ".ci/steps --background=a --background=b", made: "a b", shows: `(?m)^b .* passed`},
		{script: ".ci/steps --beside=a,b --background=c", made: "a b c", shows: `(?m)^b .* passed`},
		{script: ".ci/steps --beside=bad,a", made: "a", shows: "from make bad:\nthe cause\n=== FAILED: bad\n$", fails: true},
		{script: ".ci/steps --background=bad,a", made: "a", shows: "from make bad:\nthe cause\n=== FAILED: bad\n$", fails: true},
		{script: ".ci/steps --background=a bad", made: "a", shows: "=== FAILED: bad\n$", fails: true},
		{script: "touch fail-a; .ci/steps --background=a", made: "a", shows: "NOT CHECKED"},
		{script: "touch fail-a; STRICT=1 .ci/steps --background=a", made: "a", shows: "=== FAILED: a\n$", fails: true},
	} {
		made, output, err := inToyRepository(t, t.TempDir(), toyRepository+failing+c.script)
		if (err != nil) != c.fails || made != c.made || !regexp.MustCompile(c.shows).MatchString(output) {
			t.Errorf("%+v: made %q, and ended with %v:\n%s", c, made, err, output)
		}
	}
}

// outputOf returns the words that a command prints.
func outputOf(t *testing.T, program string, arguments ...string) []string {
	t.Helper()
	cmd := exec.Command(program, arguments...)
	cmd.Stderr = t.Output()
	output, err := cmd.Output()
	testkit.Must(t, err)
	return strings.Fields(string(output))
}

func TestInputsOfParts(t *testing.T) {
	need(t, "make", "git", "bash")
	if _, err := os.Stat(".git"); err != nil {
		t.Skip("the release check needs a git checkout")
	}

	const dashboard, loadTest = "deploy/monitoring/dashboard.json", "loadtest/load/scenarios/bench.yaml"
	binary := []string{"go.sum", "cmd/tiergate/main.go", "proxy/doc.go", "cmd/tiergate/internal/status/page.html"}
	for part, want := range map[string]struct{ with, without []string }{
		"recovery-4.1.1": {
			with:    []string{"internal/e2e/recovery/recovery_test.go", "internal/testkit/stand/stand.go", "loadtest/kafka/node.go"},
			without: []string{dashboard, loadTest, "README.md", "Makefile", "cmd/tiergate/metrics_test.go", "internal/e2e/protect/doc.go"},
		},
		"identity": {
			with:    []string{"internal/e2e/identity/testdata/stores.sh", "docs/security.md", "deploy/chart/examples/strimzi.yaml"},
			without: []string{dashboard},
		},
		"matrix": {
			with:    []string{"internal/testkit/clients/testdata/python/calls.py"},
			without: []string{dashboard, "docs/clients.md"},
		},
		"real-serial":     {with: []string{"cmd/loadtest/main.go", "cmd/tiergate-loadtest/main.go"}, without: []string{dashboard}},
		"bench":           {with: []string{loadTest}, without: []string{dashboard, "docs/performance-detail.md"}},
		"tuning":          {with: []string{"loadtest/tuning.yaml"}, without: []string{dashboard}},
		"race":            {with: []string{dashboard, "docs/configuration.md"}},
		"lint-repository": {with: []string{dashboard, "README.md"}},
		"cross":           {with: []string{"internal/testkit/stand/stand.go"}},
		"deploytest":      {with: []string{dashboard, "deploy/chart/Chart.yaml"}},
	} {
		inputs := outputOf(t, ".ci/inputs", part)
		for _, file := range slices.Concat(binary, want.with) {
			if !slices.Contains(inputs, file) {
				t.Errorf("%s does not depend on %s", part, file)
			}
		}
		for _, file := range want.without {
			if _, err := os.Stat(file); err != nil || slices.Contains(inputs, file) {
				t.Errorf("%s depends on %s, or that file is gone (%v)", part, file, err)
			}
		}
	}
}

// A new event must join one of the two lists in mk/long.mk.
func TestShortClientRecoveryHasEveryEvent(t *testing.T) {
	need(t, "make")
	var got []string
	words := outputOf(t, "make", "--dry-run", "client-recovery-short")
	for i, word := range words {
		if word == "--event" {
			got = append(got, strings.Split(words[i+1], ",")...)
		}
	}
	slices.Sort(got)

	var want []string
	for _, event := range clientrecovery.Events() {
		want = append(want, event[0])
	}
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("got the events %q, want %q", got, want)
	}
}

func TestInstallExpandsTheHomeDirectory(t *testing.T) {
	need(t, "make")
	for variable, want := range map[string]string{
		"PREFIX=~/x": `"/home/a/x/bin"`, "PREFIX=~": `"/home/a/bin"`, "PREFIX=/opt/~x": `"/opt/~x/bin"`, "DESTDIR=~/x": `"/home/a/x/usr/local/bin"`,
	} {
		if words := outputOf(t, "make", "--dry-run", "install", "HOME=/home/a", "PREFIX=/usr/local", variable); !slices.Contains(words, want) {
			t.Errorf("make install %s does not write to %s: %q", variable, want, words)
		}
	}
}
