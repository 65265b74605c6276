// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package repocheck

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"tiergate/internal/testkit"
)

// The load tests write their tables into one page, and another page sums them up by hand. A new run must
// not leave the summary with the figures of an earlier one.
func TestSummaryHasTheMeasuredFigures(t *testing.T) {
	summary, err := os.ReadFile("docs/performance.md")
	testkit.Must(t, err)
	detail, err := os.ReadFile("docs/performance-detail.md")
	testkit.Must(t, err)
	measured := strings.Join(strings.Fields(string(detail)), " ")

	rows := regexp.MustCompile("(?m)\\| ([^|\n]+) \\| `(make \\w+)` \\|$").FindAllStringSubmatch(string(summary), -1)
	if len(rows) == 0 {
		t.Fatal("docs/performance.md has no row with a figure and its command")
	}
	for _, row := range rows {
		figure, command := row[1], row[2]
		if !strings.Contains(measured, "| "+figure+" |") {
			t.Errorf("docs/performance.md has the figure %q, but the tables of %s in docs/performance-detail.md do not", figure, command)
		}
	}
}
