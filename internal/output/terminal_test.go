// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package output

import (
	"fmt"
	"testing"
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
