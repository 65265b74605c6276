// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package output

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestWrap(t *testing.T) {
	for text, want := range map[string]string{
		"":                       "",
		"ten é long\n\nb":        "ten é long\n\nb\n",
		"one two three four six": "one two\n  three\n  four six\n",
		"0123456789abcdefghij":   "0123456789\n  abcdefgh\n  ij\n",
	} {
		if got := (Size{10, 5}).Wrap(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestFit(t *testing.T) {
	table := Table{Lines: [][]string{{"NAME", "A", "BBBB"}, {"a-long-name-of-a-topic\x1b", "111", "2"}}, Numbers: 1, Spare: []int{1}}
	for columns, want := range map[int]string{
		0:  "NAME                          A  BBBB\na-long-name-of-a-topic\\x1b  111     2\n[]",
		36: "NAME                        BBBB\na-long-name-of-a-topic\\x1b     2\n[1]",
		20: "NAME            BBBB\na-long-…ic\\x1b     2\n[1]",
	} {
		if text, omitted := (Size{Columns: columns}).Fit(table); text+fmt.Sprint(omitted) != want {
			t.Errorf("%d columns: got\n%s%v\nwant\n%s", columns, text, omitted, want)
		}
	}
}

// A shortened name takes a few allocations. Formatting the table for each possible width would take hundreds for each line.
func TestFitFormatsOnce(t *testing.T) {
	const lines = 1000
	table := Table{Lines: slices.Repeat([][]string{{strings.Repeat("n", 249), "123456789012", "123456789012", "1"}}, lines), Numbers: 1, Spare: []int{3}}
	size := Size{Columns: 80, Rows: 24}
	var text string
	if allocations := testing.AllocsPerRun(1, func() { text, _ = size.Fit(table) }); allocations > 6*lines {
		t.Errorf("%v allocations for %d lines", allocations, lines)
	}
	if first, _, _ := strings.Cut(text, "\n"); utf8.RuneCountInString(first) != size.Columns {
		t.Errorf("the first line is %q, want %d columns", first, size.Columns)
	}
}
