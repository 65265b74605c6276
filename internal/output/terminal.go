// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package output

import (
	"bytes"
	"cmp"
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

// gap is between two columns.
const gap = "  "

// Fit returns the table, as far as it fits the width, and the columns that are left out. It decides by the widths of the
// columns, so that a table of many lines is formatted only once.
func (s Size) Fit(t Table) (text string, omitted []int) {
	widths := t.widths()
	excess := func() int {
		total := -len(gap)
		for _, i := range t.shown(omitted) {
			total += widths[i] + len(gap)
		}
		return total - cmp.Or(s.Columns, math.MaxInt32)
	}
	for i := 0; i < len(t.Spare) && excess() > 0; i++ {
		omitted = t.Spare[:i+1]
	}
	if excess() > 0 && s.Columns >= minName {
		widths[t.Name] = min(widths[t.Name], max(widths[t.Name]-excess(), minName))
	}
	return t.format(t.shown(omitted), widths), omitted
}

// String returns the table at its full width.
func (t Table) String() string { return t.format(t.shown(nil), t.widths()) }

// shown returns the columns that are neither hidden nor omitted.
func (t Table) shown(omitted []int) (columns []int) {
	for i := range t.Lines[0] {
		if !slices.Contains(omitted, i) && !slices.Contains(t.Hidden, i) {
			columns = append(columns, i)
		}
	}
	return columns
}

// widths returns the width of the longest cell of each column.
func (t Table) widths() []int {
	widths := make([]int, len(t.Lines[0]))
	for _, line := range t.Lines {
		for i := range line {
			widths[i] = max(widths[i], utf8.RuneCountInString(program.Printable(line[i])))
		}
	}
	return widths
}

func (t Table) format(columns, widths []int) string {
	var out strings.Builder
	var text []byte
	for _, line := range t.Lines {
		text = text[:0]
		for _, i := range columns {
			cell := shorten(program.Printable(line[i]), widths[i])
			padding := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell))
			if t.Numbers == 0 || i < t.Numbers || slices.Contains(t.Left, i) {
				text = append(append(text, cell...), padding...)
			} else {
				text = append(append(text, padding...), cell...)
			}
			text = append(text, gap...)
		}
		out.Write(bytes.TrimRight(text, " "))
		out.WriteByte('\n')
	}
	return out.String()
}

// shorten leaves out the middle of a name that is too long, because names differ at their beginning or at their end.
func shorten(name string, width int) string {
	if utf8.RuneCountInString(name) <= width {
		return name
	}
	runes := []rune(name)
	return string(runes[:width/2]) + "…" + string(runes[len(runes)-(width-1)/2:])
}

// Room returns how many more lines fit beside a text, and the prompt or cursor below it.
func (s Size) Room(text string) int {
	if s.Rows == 0 {
		return math.MaxInt
	}
	return s.Rows - 1 - strings.Count(text, "\n")
}
