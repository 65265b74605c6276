// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package repo

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// withoutCode empties the lines of fenced blocks, and keeps the number of lines.
func withoutCode(page string) string {
	lines, fenced := strings.Split(page, "\n"), false
	for i, line := range lines {
		fence := strings.HasPrefix(strings.TrimSpace(line), "```")
		if fenced || fence {
			lines[i] = ""
		}
		fenced = fenced != fence
	}
	return strings.Join(lines, "\n")
}

// pages returns the paths of what is written for people.
func pages(t *testing.T) []string {
	t.Helper()
	all, err := filepath.Glob("*.md")
	more, err2 := filepath.Glob("docs/*.md")
	if all = append(all, more...); len(all) < 5 {
		t.Fatalf("pages %q (%v, %v): this test runs in the root of the module", all, err, err2)
	}
	return all
}

// A command in a page's code: a line of a fenced block, or between backquotes.
var (
	programs = "(?:bin/)?((?:make|tiergate|tiergate-loadtest) [^`#]+)"
	inLine   = regexp.MustCompile("`" + programs + "`")
	inBlock  = regexp.MustCompile("^" + programs)
)

// commands returns the commands that a page shows.
func commands(page string) []string {
	var all []string
	prose := strings.Split(withoutCode(page), "\n")
	for i, line := range strings.Split(page, "\n") {
		where := inLine
		if line != prose[i] {
			where = inBlock
		}
		for _, match := range where.FindAllStringSubmatch(line, -1) {
			command, _, _ := strings.Cut(match[1], " > ") // the shell's part
			all = append(all, strings.TrimSpace(command))
		}
	}
	return all
}

// buildPrograms returns a directory with both programs. It takes those that the Makefile has built, if there are any.
func buildPrograms(t *testing.T) string {
	t.Helper()
	if loadtest := os.Getenv("TIERGATE_TEST_LOADTEST"); loadtest != "" {
		return filepath.Dir(loadtest)
	}
	bin := t.TempDir()
	if text, err := exec.Command("go", "build", "-pgo=off", "-o", bin, "./cmd/tiergate", "./cmd/tiergate-loadtest").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return bin
}

// Every command that a page shows is one that the binaries and the Makefile have, with all its
// flags. What the commands do, testdata/script of cmd/tiergate and the tests of each show.
func TestCommandsOfPages(t *testing.T) {
	need(t, "make")
	bin := buildPrograms(t)
	tried := make(map[string]bool)
	for _, page := range pages(t) {
		if strings.HasPrefix(page, "CHANGELOG") {
			continue // The changelogs name commands that were removed.
		}
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, command := range commands(string(text)) {
			if tried[command] {
				continue
			}
			tried[command] = true
			if err := parses(bin, command); err != nil {
				t.Errorf("%s: `%s`: %v", page, command, err)
			}
		}
	}
	if len(tried) < 40 {
		t.Errorf("only %d commands were found", len(tried))
	}
}

// parses reports what a command's program does not understand of it.
func parses(bin, command string) error {
	words := strings.Fields(command)
	program, arguments := filepath.Join(bin, words[0]), append(words[1:], "--help") // --help comes after what is wrong
	if words[0] == "make" {
		program, arguments = "make", append([]string{"--dry-run"}, words[1:]...)
	}
	for i, argument := range arguments {
		if filepath.Base(argument) == "report.json" {
			arguments[i] = "go.mod" // The file must exist, but is not read.
		}
	}
	if text, err := exec.Command(program, arguments...).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %.300s", err, text)
	}
	return nil
}

func TestCommandsAreFound(t *testing.T) {
	page := "Run `tiergate check --config FILE`, or make sense of it:\n```sh\nbin/tiergate-loadtest run quick   # seconds\nmake demo\n```\n"
	want := []string{"tiergate check --config FILE", "tiergate-loadtest run quick", "make demo"}
	if got := commands(page); strings.Join(got, "|") != strings.Join(want, "|") {
		t.Errorf("got %q, want %q", got, want)
	}
}
