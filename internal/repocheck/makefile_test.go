// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package repocheck

import (
	"os"
	"path/filepath"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"testing"

	"tiergate/internal/testkit"
)

// The Makefile sorts tests into targets by their names. After a rename, a test would leave its target unnoticed.
func TestEveryNameInTheMakefileMatchesATest(t *testing.T) {
	need(t, "make")
	makefile, err := os.ReadFile("Makefile")
	testkit.Must(t, err)
	arguments := []string{"--dry-run", "--no-print-directory", "SKIP_LONG=1"}
	for _, rule := range regexp.MustCompile(`(?m)^([a-z][a-z-]*):`).FindAllSubmatch(makefile, -1) {
		arguments = append(arguments, string(rule[1]))
	}
	words := outputOf(t, "make", arguments...)
	all := findTests(t)
	checked := 0
	for i, word := range words {
		if word != "-run" && word != "-skip" && word != "-bench" || strings.HasPrefix(words[i+1], `"`) { // The shell computes the latter.
			continue
		}
		pattern := strings.ReplaceAll(words[i+1], "'", "")
		checked++
		for _, name := range all.unmatched(t, pattern) {
			t.Errorf("%s matches no test, in %s %s", name, word, pattern)
		}
	}
	if checked == 0 {
		t.Error("the Makefile selects no test by its name")
	}
}

func TestUnmatchedNamesAreFound(t *testing.T) {
	all := testSources{"TestKafka41": `t.Run("a random history", f)`, "TestPrepare": ""}
	for pattern, want := range map[string][]string{
		"^(TestKafka41|TestPrepare)$|Prep|^$":    nil,
		"^TestKafka41$/^4.1$/^a_random_history$": nil,
		"^(TestKafka4[13]|TestPrep)$":            {"^TestKafka43$", "^TestPrep$"},
		"^TestPrepare$/^(history|4.3.0)$":        {"^TestPrepare$/history"},
	} {
		if got := all.unmatched(t, pattern); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", pattern, got, want)
		}
	}
}

// testSources has, for the name of each test and benchmark, the source from which its subtests can get their names.
type testSources map[string]string

func findTests(t *testing.T) testSources {
	t.Helper()
	const clients = "internal/testkit/clients" // Subtests are named after these.
	byDirectory := map[string]string{}
	goFiles(t, func(file string) {
		if strings.HasSuffix(file, "_test.go") || filepath.Dir(file) == clients {
			source, err := os.ReadFile(file)
			testkit.Must(t, err)
			byDirectory[filepath.Dir(file)] += string(source)
		}
	})
	all := testSources{}
	function := regexp.MustCompile(`\nfunc ((?:Test|Benchmark)\w+)\(`)
	for _, source := range byDirectory {
		for _, match := range function.FindAllStringSubmatch(source, -1) {
			all[match[1]] += source + byDirectory[clients]
		}
	}
	return all
}

// unmatched returns the alternatives in a pattern of `go test` that match nothing. Subtests get their names only when they
// run, so such a name must occur in the source. Names with digits are left out, because those are made from versions.
func (all testSources) unmatched(t *testing.T, pattern string) (names []string) {
	t.Helper()
	for _, path := range splitOutsideGroups(pattern, '|') {
		levels := splitOutsideGroups(path, '/')
		for _, test := range alternatives(t, levels[0]) {
			source, found := all.sourceOf(test)
			if !found && test != "^$" {
				names = append(names, test)
				continue
			}
			for _, level := range levels[1:] {
				for _, subtest := range alternatives(t, level) {
					subtest = strings.Trim(subtest, "^$")
					occurs := regexp.MustCompile(strings.ReplaceAll(subtest, "_", "[_ ]")).MatchString(source)
					if !occurs && !strings.ContainsAny(subtest, "0123456789") {
						names = append(names, test+"/"+subtest)
					}
				}
			}
		}
	}
	return names
}

func (all testSources) sourceOf(pattern string) (source string, found bool) {
	matches := regexp.MustCompile(pattern).MatchString
	for name, text := range all {
		if matches(name) {
			return text, true
		}
	}
	return "", false
}

func splitOutsideGroups(pattern string, separator rune) (parts []string) {
	depth, start := 0, 0
	for i, r := range pattern {
		switch {
		case r == '(':
			depth++
		case r == ')':
			depth--
		case r == separator && depth == 0:
			parts = append(parts, pattern[start:i])
			start = i + 1
		}
	}
	return append(parts, pattern[start:])
}

// alternatives multiplies out the groups and character classes of a regular expression.
func alternatives(t *testing.T, pattern string) []string {
	t.Helper()
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	testkit.Must(t, err)
	return multiplyOut(parsed)
}

func multiplyOut(re *syntax.Regexp) (patterns []string) {
	switch re.Op {
	case syntax.OpBeginText:
		return []string{"^"}
	case syntax.OpEndText:
		return []string{"$"}
	case syntax.OpCharClass:
		for bounds := range slices.Chunk(re.Rune, 2) {
			for r := bounds[0]; r <= bounds[1]; r++ {
				patterns = append(patterns, string(r))
			}
		}
	case syntax.OpCapture, syntax.OpAlternate:
		for _, sub := range re.Sub {
			patterns = append(patterns, multiplyOut(sub)...)
		}
	case syntax.OpConcat:
		patterns = []string{""}
		for _, sub := range re.Sub {
			var longer []string
			for _, head := range patterns {
				for _, tail := range multiplyOut(sub) {
					longer = append(longer, head+tail)
				}
			}
			patterns = longer
		}
	default:
		return []string{re.String()}
	}
	return patterns
}
