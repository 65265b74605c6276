// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// screenWidth is the number of columns of a terminal.
const screenWidth = 80

// screen lays out plain text for a terminal. Long text is wrapped, never cut.
type screen struct{ strings.Builder }

// paragraph adds a text after an empty line, unless the text is empty.
func (s *screen) paragraph(text string) {
	if text == "" {
		return
	}
	if s.Len() > 0 {
		s.WriteString("\n")
	}
	s.WriteString(strings.Join(wrap(text, screenWidth), "\n") + "\n")
}

// list adds sentences that have no full stop yet.
func (s *screen) list(items []string) {
	for _, item := range items {
		s.WriteString("- " + strings.Join(wrap(item+".", screenWidth-2), "\n  ") + "\n")
	}
}

// table adds a table. Its widest columns are narrowed until it fits.
func (s *screen) table(t Table) {
	const gap = "  "
	widths, right := t.columns()
	width := -len(gap)
	for _, w := range widths {
		width += w + len(gap)
	}
	for ; width > screenWidth && slices.Max(widths) > 1; width-- {
		widths[slices.Index(widths, slices.Max(widths))]--
	}
	for _, row := range slices.Concat([][]string{t.Head}, t.Rows) {
		cells, height := make([][]string, len(widths)), 0
		for i, cell := range row[:min(len(row), len(widths))] {
			cells[i] = wrap(cell, widths[i])
			height = max(height, len(cells[i]))
		}
		for y := range height {
			line := make([]string, len(cells))
			for i, cell := range cells {
				if y < len(cell) {
					line[i] = cell[y]
				}
				if right[i] {
					line[i] = fmt.Sprintf("%*s", widths[i], line[i])
				} else {
					line[i] = fmt.Sprintf("%-*s", widths[i], line[i])
				}
			}
			s.WriteString(strings.TrimRight(strings.Join(line, gap), " ") + "\n")
		}
	}
}

// wrap breaks a text into lines of at most width characters, at spaces or else at hyphens. Control
// characters count as spaces, so that the error text of a broker cannot control the terminal.
func wrap(text string, width int) []string {
	var lines []string
	for _, word := range strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsGraphic(r) }) {
		if last := len(lines) - 1; last >= 0 && utf8.RuneCountInString(lines[last]+" "+word) <= width {
			lines[last] += " " + word
			continue
		}

		rest := []rune(word)
		for len(rest) > width {
			part := string(rest[:width])
			if hyphen := strings.LastIndexByte(part, '-'); hyphen > 0 {
				part = part[:hyphen+1]
			}
			lines = append(lines, part)
			rest = rest[utf8.RuneCountInString(part):]
		}
		lines = append(lines, string(rest))
	}
	return lines
}
