// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
)

// Runs of the real go test: the last lines say how each ended.
func TestLastLines(t *testing.T) {
	for _, c := range []struct {
		name, args string
		err        error
		want       []string
	}{
		{"passed and skipped", "-run Passes|Skips ./testdata/sample", nil, []string{
			"7 comparisons\n", "TestSkips: sample_test.go:16: needs a privilege\n", "\n1 passed, 0 failed, 1 skipped\n",
		}},
		{"failed between logs", "-run Fails$ ./testdata/sample", errFailed, []string{
			"sample TestFails/sub\n    sample_test.go:22: got 1, want 2\n", "INFO\nAll output is in ",
		}},
		{"many failed", "-run FailsOften ./testdata/sample", errFailed, []string{
			"0 passed, 31 failed, 0 skipped\n", "TestFailsOften/0\n    sample_test.go:28: wrong\n", "\n20 more failed. ",
		}},
		{"panic", "-run Panics ./testdata/sample", errFailed, []string{"sample TestPanics\npanic: out of range"}},
		{"timeout", "-timeout 100ms -run Hangs ./testdata/sample", errFailed, []string{"\npanic: test timed out after 100ms\n"}},
		{"exit", "-run Exits ./testdata/sample", errFailed, []string{"/sample\nno java in PATH\n"}},
		{"not compiled", "./testdata/broken", errFailed, []string{"undefined: missing\nAll output is in "}},
		{"no test", "-run None ./testdata/sample", errNoTest, []string{"\n0 passed, 0 failed, 0 skipped\n"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out strings.Builder
			err := run(&out, filepath.Join(t.TempDir(), "log"), strings.Fields("-count 1 -vet off "+c.args))
			if !errors.Is(err, c.err) {
				t.Errorf("got the error %v, want %v", err, c.err)
			}
			lines := strings.SplitAfter(out.String(), "\n")
			last := strings.Join(lines[max(0, len(lines)-summaryLines-3):], "")
			for _, want := range c.want {
				if !strings.Contains(last, want) {
					t.Errorf("%q is not in the last lines:\n%s", want, last)
				}
			}
		})
	}
}
