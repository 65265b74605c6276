// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package repo

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// maxManualWords keeps the manual short enough to be read. Words are counted as by `wc -w docs/*.md`.
const maxManualWords = 55_000

// sourceFiles calls visit with every file of the repository, except test data and what make writes.
func sourceFiles(t *testing.T, visit func(file, text string)) {
	t.Helper()
	err := filepath.WalkDir(".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := strings.HasPrefix(entry.Name(), ".") && !slices.Contains([]string{".", ".ci", ".github"}, name)
		ignored := slices.Contains([]string{"testdata", "node_modules", "target", "__pycache__"}, entry.Name()) || name == "bin" || name == "dist"
		if entry.IsDir() && (hidden || ignored) {
			return filepath.SkipDir
		}
		if !entry.Type().IsRegular() {
			return nil
		}
		text, err := os.ReadFile(name)
		if err == nil && !slices.Contains(text, 0) {
			visit(filepath.ToSlash(name), string(text))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

var (
	heading     = regexp.MustCompile(`(?m)^#+ (.+)$`)
	htmlAnchor  = regexp.MustCompile(`<a (?:id|name)="([^"]+)"`)
	punctuation = regexp.MustCompile(`[^\pL\pN _-]`)
	codeSpan    = regexp.MustCompile("`[^`\n]*`")
	link        = regexp.MustCompile(`\]\(([^)\s]+)\)|\b(?:src|srcset|href)="([^"]+)"`)
	// citation finds a page, and perhaps an anchor, or a heading in the form: "A heading" in docs/PAGE.md.
	citation = regexp.MustCompile(`(?:"([A-Z][^"\\\n]*)\\?" in )?\b(docs/[\w.-]+\.(?:md|yaml)|[A-Z]{6,}\.md)(#[\w-]+)?`)
)

// anchorOf returns the anchor that GitHub gives a heading.
func anchorOf(heading string) string {
	return strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

func anchorsOf(page string) []string {
	var anchors []string
	prose, uses := withoutCode(page), map[string]int{}
	for _, match := range heading.FindAllStringSubmatch(prose, -1) {
		anchor := anchorOf(match[1])
		uses[anchor]++
		if n := uses[anchor]; n > 1 {
			anchor = fmt.Sprintf("%s-%d", anchor, n-1)
		}
		anchors = append(anchors, anchor)
	}
	for _, match := range htmlAnchor.FindAllStringSubmatch(prose, -1) {
		anchors = append(anchors, match[1])
	}
	return anchors
}

// linksOf returns the targets of a page's relative links, as paths from the root of the module.
func linksOf(file, page string) []string {
	var targets []string
	for _, match := range link.FindAllStringSubmatch(codeSpan.ReplaceAllString(withoutCode(page), ""), -1) {
		switch target := match[1] + match[2]; {
		case strings.Contains(target, ":"): // a URL
		case strings.HasPrefix(target, "#"):
			targets = append(targets, file+target)
		default:
			targets = append(targets, path.Join(path.Dir(file), target))
		}
	}
	return targets
}

// citationsOf returns the pages that a text names, each with the anchor of the section that it names.
func citationsOf(text string) []string {
	var targets []string
	for _, match := range citation.FindAllStringSubmatch(text, -1) {
		quoted, page, anchor := match[1], match[2], match[3]
		if quoted != "" {
			anchor = "#" + anchorOf(quoted)
		}
		targets = append(targets, page+anchor)
	}
	return targets
}

// follow reports why a target, which is a path and perhaps an anchor, leads nowhere.
func follow(target string) error {
	file, anchor, _ := strings.Cut(target, "#")
	if _, err := os.Stat(file); err != nil {
		return errors.New("no such file")
	}
	if anchor == "" {
		return nil
	}
	page, err := os.ReadFile(file)
	if err == nil && !slices.Contains(anchorsOf(string(page)), anchor) {
		return errors.New("no such heading")
	}
	return err
}

// Every relative link of a Markdown file leads somewhere. So does every page that another file cites, such as
// the program, the chart or the alerts.
func TestLinks(t *testing.T) {
	followed := 0
	sourceFiles(t, func(file, text string) {
		var targets []string
		switch {
		case strings.HasSuffix(file, ".md"):
			targets = linksOf(file, text)
		case file != "test/repo/links_test.go":
			targets = citationsOf(text)
		}
		slices.Sort(targets)
		for _, target := range slices.Compact(targets) {
			followed++
			if err := follow(target); err != nil {
				t.Errorf("%s: %s: %v", file, target, err)
			}
		}
	})
	if followed < 200 {
		t.Errorf("only %d links were found", followed)
	}
}

func TestLinksAreFound(t *testing.T) {
	const page = "# -6, `a_b` and C\n[a](b.md#c) [b](#d) [c](../go.mod) [d](https://example.com) `[e](f)`\n```\n# no\n[g](h)\n```\n## Two\n## Two\n"
	for _, c := range []struct{ got, want []string }{
		{linksOf("docs/a.md", page), []string{"docs/b.md#c", "docs/a.md#d", "go.mod"}},
		{anchorsOf(page), []string{"-6-a_b-and-c", "two", "two-1"}},
		{citationsOf(`see \"Lost disks\" in docs/a.md, docs/b.md#c and README.md.`), []string{"docs/a.md#lost-disks", "docs/b.md#c", "README.md"}},
	} {
		if !slices.Equal(c.got, c.want) {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
	for target, exists := range map[string]bool{"CONTRIBUTING.md#contributing": true, "CONTRIBUTING.md#none": false, "docs/none.md": false} {
		if err := follow(target); (err == nil) != exists {
			t.Errorf("follow(%q) = %v, want a target that exists: %t", target, err, exists)
		}
	}
}

func TestLengthOfTheManual(t *testing.T) {
	words := 0
	for _, page := range pages(t) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		if filepath.Dir(page) == "docs" {
			words += len(strings.Fields(string(text)))
		}
	}
	if words > maxManualWords {
		t.Errorf("docs/*.md has %d words, want at most %d: cut whole passages, and squeeze no sentence", words, maxManualWords)
	}
}
