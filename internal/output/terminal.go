// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package output

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"golang.org/x/term"

	"tiergate/internal/program"
)

// This file fits text and tables to the size of a terminal.

// Size is the size of a terminal. The zero value means that the output is not a terminal, so nothing needs to fit.
type Size struct{ Columns, Rows int }

// SizeOf returns the size of the terminal that w writes to.
func SizeOf(w io.Writer) Size {
	f, ok := w.(syscall.Conn)
	if !ok {
		return Size{}
	}
	raw, err := f.SyscallConn()
	if err != nil {
		return Size{}
	}
	var size Size
	_ = raw.Control(func(fd uintptr) {
		if columns, rows, err := term.GetSize(int(fd)); err == nil {
			size = Size{cmp.Or(columns, 80), cmp.Or(rows, 24)} // a serial line has no size
		}
	})
	return size
}

// Fits reports whether no line of a text is wider than the terminal.
func (s Size) Fits(text string) bool {
	return s.Columns == 0 || !slices.ContainsFunc(strings.Split(text, "\n"), func(line string) bool {
		return utf8.RuneCountInString(line) > s.Columns
	})
}

// Wrap breaks lines between words, and indents what continues a line.
func (s Size) Wrap(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		rest := []rune(strings.TrimSuffix(line, "\n"))
		for s.Columns > 2*len(indent) && len(rest) > s.Columns {
			end := s.Columns
			for end > len(indent) && rest[end] != ' ' {
				end--
			}
			if end == len(indent) { // one long word
				end = s.Columns
			}
			out.WriteString(string(rest[:end]) + "\n")
			rest = []rune(indent + strings.TrimLeft(string(rest[end:]), " "))
		}
		out.WriteString(string(rest) + "\n")
	}
	return out.String()
}

const indent = "  "

// Table is lines of cells, the headings first. Cells may have text of brokers.
type Table struct {
	Lines [][]string
	// Numbers is the first column that is aligned to the right. If it is 0, no column is.
	Numbers int
	// Left are the columns after Numbers that are aligned to the left.
	Left []int
	// Hidden are the columns that are never shown.
	Hidden []int
	// Spare are the columns that a narrow terminal does without, the least important first.
	Spare []int
	// Name is the column whose cells are shortened if the table is still too wide without the Spare columns.
	Name int
}

// minName is how much of a name is always shown.
const minName = 12

// Fit returns the table, as far as it fits the width, and the columns that are left out.
func (s Size) Fit(t Table) (text string, omitted []int) {
	text = t.String()
	for i := 0; i < len(t.Spare) && !s.Fits(text); i++ {
		omitted = t.Spare[:i+1]
		text = t.format(omitted, math.MaxInt)
	}
	for name := s.Columns; name >= minName && !s.Fits(text); name-- {
		text = t.format(omitted, name)
	}
	return text, omitted
}

// String returns the table at its full width.
func (t Table) String() string { return t.format(nil, math.MaxInt) }

func (t Table) format(omitted []int, name int) string {
	cell := func(line []string, i int) string {
		text := []rune(program.Printable(line[i]))
		if i == t.Name && len(text) > name { // names differ at their beginning or at their end
			return string(text[:name/2]) + "…" + string(text[len(text)-(name-1)/2:])
		}
		return string(text)
	}
	widths := make([]int, len(t.Lines[0]))
	for _, line := range t.Lines {
		for i := range line {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell(line, i)))
		}
	}
	var out strings.Builder
	for _, line := range t.Lines {
		var cells []string
		for i, width := range widths {
			if t.Numbers == 0 || i < t.Numbers || slices.Contains(t.Left, i) {
				width = -width
			}
			if !slices.Contains(omitted, i) && !slices.Contains(t.Hidden, i) {
				cells = append(cells, fmt.Sprintf("%*s", width, cell(line, i)))
			}
		}
		out.WriteString(strings.TrimRight(strings.Join(cells, "  "), " ") + "\n")
	}
	return out.String()
}

// Room returns how many more lines fit beside a text, and the prompt or cursor below it.
func (s Size) Room(text string) int {
	if s.Rows == 0 {
		return math.MaxInt
	}
	return s.Rows - 1 - strings.Count(text, "\n")
}
