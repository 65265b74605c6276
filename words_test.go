// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tiergate_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// habit is a phrase that plain words replace, and what to write instead.
type habit struct {
	pattern *regexp.Regexp
	better  string
}

// habits returns phrases that have no other use in this project, so that a match is always
// a finding. Words that also have a proper use, such as "answers -6", are not checked.
func habits() []habit {
	of := func(pattern, better string) habit {
		return habit{regexp.MustCompile(`(?i)\b(` + pattern + `)\b`), better}
	}
	return []habit{
		of(`owes|owed|owing`, "pending, or unsent"),
		of(`without a word`, "without sending any data, or without an error"),
		of(`complained of|complains of`, "logged, or reported"),
		of(`spoken of`, "logged, or reported"),
		of(`(is|are|was|were) told`, "advertised, or given"),
		of(`taken for|takes? (it|this|that|these|them) for`, "mistaken for"),
		of(`look-ups?`, "lookup"),
		of(`an asks?|our asks|asks? (for|of)|asked (for|again)`, "a lookup request, or request"),
		of(`(an|the|its|no|whose|each|every|first|last|own) answers?|answers? (to|is|are)`, "response, or result"),
		of(`(stands?|stood) (before|behind)`, "is in front of, or is after"),
		of(`before (native|older|such) brokers`, "in front of"),
	}
}

var (
	allHabits = habits()
	codeSpan  = regexp.MustCompile("`[^`]*`")
)

// findings returns the habits in the lines of a text, each with its line counted from first.
// Code in backticks is not prose.
func findings(file string, first int, text string) []string {
	var found []string
	for i, line := range strings.Split(text, "\n") {
		prose := codeSpan.ReplaceAllString(line, "``")
		for _, h := range allHabits {
			for _, match := range h.pattern.FindAllString(prose, -1) {
				found = append(found, fmt.Sprintf("%s:%d: %q: write %s", file, first+i, match, h.better))
			}
		}
	}
	return found
}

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

func TestWordsOfPages(t *testing.T) {
	for _, page := range pages(t) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range findings(filepath.ToSlash(page), 1, withoutCode(string(text))) {
			t.Error(line)
		}
	}
}

func TestWordsOfComments(t *testing.T) {
	goFiles(t, func(file string) {
		if path.Dir(file) == "." {
			return // the phrases themselves are here
		}
		files, parsed := parseComments(t, file)
		for _, group := range parsed.Comments {
			for _, c := range group.List {
				for _, line := range findings(file, files.Position(c.Pos()).Line, c.Text) {
					t.Error(line)
				}
			}
		}
	})
}

// The search itself, so that one that finds nothing is noticed.
func TestWordsAreFound(t *testing.T) {
	page := "The look-up is\nlogged. `look-up` and\n```\nowes\n```\nclients are told a port, not foretold\nlimits.owes_timeout\n"
	want := []string{
		`x.md:1: "look-up": write lookup`,
		`x.md:6: "are told": write advertised, or given`,
	}
	if got := findings("x.md", 1, withoutCode(page)); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, phrase := range []string{
		"a side that owes", "waits without a word", "is complained of", "is spoken of", "Clients are told", "taken for",
		"take them for", "a look-up", "an ask", "it asks for", "the answer", "answers to", "it stands before", "before native brokers",
	} {
		if got := findings("x.md", 1, phrase); len(got) != 1 {
			t.Errorf("%q: %q, want one finding", phrase, got)
		}
	}
	for _, phrase := range []string{"a task", "two asks", "a lookup", "before TLS", "told", "stands for", "ask"} {
		if got := findings("x.md", 1, phrase); len(got) != 0 {
			t.Errorf("%q: %q, want none", phrase, got)
		}
	}
}

func parseComments(t *testing.T, file string) (*token.FileSet, *ast.File) {
	t.Helper()
	files := token.NewFileSet()
	parsed, err := parser.ParseFile(files, file, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return files, parsed
}
