// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package repo

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"tiergate/test/kit/stand"
)

var (
	testAndFirstLine = regexp.MustCompile(`(?m)^func (Test\w+)\(\w+ \*testing\.T\) \{\s*(.*)`)
	tierOfGoTest     = regexp.MustCompile(`^stand\.Tier\(t, stand\.(Quick|CI|Release|Suite|KafkaAlone)\)`)
	tierOfTheRelease = regexp.MustCompile(`stand\.(Quick|CI|Release)\b`)
	tierOfPodTests   = regexp.MustCompile(`(?m)^TIER = "(release|suite)"$`)
)

// tierFaults returns what would keep the tests of a file out of their tier.
func tierFaults(file, source string) (faults []string) {
	if regexp.MustCompile(`\bstand\.Night\b`).MatchString(source) {
		faults = append(faults, "something would run only at night: give it the tier Suite, and use stand.Repeats for its repeats")
	}
	if strings.HasSuffix(file, ".py") && !tierOfPodTests.MatchString(source) {
		faults = append(faults, `the module needs TIER = "release" or TIER = "suite"`)
	}
	for _, test := range testAndFirstLine.FindAllStringSubmatch(source, -1) {
		if strings.HasPrefix(file, "test/e2e/") && !tierOfGoTest.MatchString(test[2]) {
			faults = append(faults, test[1]+" must begin with stand.Tier")
		}
		if below(path.Dir(file), []string{"test/e2e"}) && strings.HasPrefix(test[1], "TestKafkaAlone") != strings.Contains(test[2], "stand.KafkaAlone") {
			faults = append(faults, test[1]+": the tier KafkaAlone and the name TestKafkaAlone go together")
		}
	}
	return faults
}

func TestEveryTestHasATierThatRuns(t *testing.T) {
	stand.Tier(t, stand.CI)
	need(t, "make", "bash")
	night := outputOf(t, "make", append([]string{"--dry-run", "TEST_TIER=night"}, outputOf(t, ".ci/night", "--list")...)...)
	check := func(file string) {
		source, err := os.ReadFile(file)
		stand.Must(t, err)
		for _, fault := range tierFaults(file, string(source)) {
			t.Errorf("%s: %s", file, fault)
		}
	}

	goFiles(t, func(file string) {
		if path.Dir(file) != "test/repo" {
			check(file)
		}
		if suite := path.Dir(file); below(suite, []string{"test/e2e"}) && strings.HasSuffix(file, "_test.go") && !slices.Contains(night, "./"+suite) {
			t.Errorf("the night does not run %s", file)
		}
	})
	modules, err := filepath.Glob("deploy/test/pods/test_*.py")
	stand.Must(t, err)
	for _, file := range modules {
		check(file)
		if name := strings.TrimSuffix(path.Base(file), ".py"); !slices.Contains(night, name) && !slices.Contains(night, name+";") {
			t.Errorf("the night does not run %s", file)
		}
	}
}

func TestEverySuiteIsInTheReleaseCheck(t *testing.T) {
	checked := map[string]bool{}
	goFiles(t, func(file string) {
		suite := path.Dir(file)
		if !below(suite, []string{"test/e2e"}) {
			return
		}
		source, err := os.ReadFile(file)
		stand.Must(t, err)
		checked[suite] = checked[suite] || slices.ContainsFunc(testAndFirstLine.FindAllStringSubmatch(string(source), -1), func(test []string) bool {
			return tierOfTheRelease.MatchString(test[2])
		})
	})
	for suite, ok := range checked {
		if !ok {
			t.Errorf("%s needs a test of the tier Release", suite)
		}
	}
}

func TestTierFaultsAreFound(t *testing.T) {
	const test = "func TestA(t *testing.T) {\n\t"
	for _, c := range []struct {
		file, source string
		faults       int
	}{
		{"test/e2e/a/a_test.go", test + "stand.Tier(t, stand.Suite)\n}", 0},
		{"test/e2e/a/a_test.go", test + "t.Parallel()\n}", 1},
		{"test/e2e/a/a_test.go", test + "stand.Tier(t, stand.KafkaAlone)\n}", 1},
		{"proxy/a_test.go", test + "t.Parallel()\n}", 0},
		{"proxy/a_test.go", test + "stand.Tier(t, stand.Night)\n}", 1},
		{"deploy/test/pods/test_a.py", `TIER = "night"`, 1},
	} {
		if got := tierFaults(c.file, c.source); len(got) != c.faults {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
