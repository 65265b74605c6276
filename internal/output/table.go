// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package output

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"tiergate/internal/program"
)

// WriteTable aligns columns, of which the first line has the headings. The first column is that of the
// cluster, and is left out if no line has one. Cells may have text of brokers.
func WriteTable(w io.Writer, lines [][]string) error {
	first := 1
	if slices.ContainsFunc(lines[1:], func(cells []string) bool { return cells[0] != "" }) {
		first = 0
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, cells := range lines {
		var shown []string
		for _, cell := range cells[first:] {
			shown = append(shown, program.Printable(cell))
		}
		fmt.Fprintln(t, strings.Join(shown, "\t")) // without a tab after it, the last cell is not padded
	}
	return t.Flush()
}
