// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	_ "embed"
	"fmt"
	"strings"
	"text/template"
	"unicode/utf8"
)

// markdownText is the template of Text.
//
//go:embed page/report.md
var markdownText string

// document is a report as the templates show it, page.html and report.md.
type document struct {
	Title string
	// Cost is the result in one or two sentences, and Source has the figures behind it. Both may be empty.
	Cost, Source string
	// Warning says why the figures mean nothing, or is empty.
	Warning  string
	Headline []string
	// Outcome is Result.Outcome in words.
	Outcome  string
	Result   Result
	Sections []section
}

func (r *Run) document() document {
	c := r.cost()
	return document{
		Title: r.title(), Cost: c.sentence(), Source: c.source(), Warning: r.warning(), Headline: r.headline(),
		Outcome: r.outcome(), Result: r.Result, Sections: r.sections(),
	}
}

func (r *Run) title() string { return strings.TrimSuffix("Load test: "+r.Scenario.Name, ": ") }

// Text is the report as Markdown. It lacks the tables of details.
func Text(r *Run) string {
	d := r.document()
	d.Sections = printed(d.Sections)
	return d.markdown()
}

func (d document) markdown() string {
	var b strings.Builder
	if err := template.Must(template.New("report").Parse(markdownText)).Execute(&b, d); err != nil {
		panic(err) // the template has a field that does not exist
	}
	return b.String()
}

// Markdown renders the table with aligned columns; numbers are aligned to the right.
func (t Table) Markdown() string {
	widths, right := t.columns()
	var b strings.Builder
	writeRow(&b, t.Head, widths, right)
	rules := make([]string, len(widths))
	for i, w := range widths {
		rules[i] = strings.Repeat("-", w)
		if right[i] {
			rules[i] = rules[i][1:] + ":"
		}
	}
	writeRow(&b, rules, widths, right)
	for _, row := range t.Rows {
		writeRow(&b, row, widths, right)
	}
	return b.String()
}

// Numbers returns which columns have numbers.
func (t Table) Numbers() []bool {
	_, right := t.columns()
	return right
}

// columns returns the widths of the columns in characters, at least 3, and which have numbers.
func (t Table) columns() (widths []int, right []bool) {
	widths, right = make([]int, len(t.Head)), make([]bool, len(t.Head))
	for i, cell := range t.Head {
		widths[i], right[i] = max(3, utf8.RuneCountInString(escape(cell))), true
	}
	for _, row := range t.Rows {
		for i, cell := range row[:min(len(row), len(widths))] {
			widths[i] = max(widths[i], utf8.RuneCountInString(escape(cell)))
			right[i] = right[i] && numeric(cell)
		}
	}
	return widths, right
}

// numeric reports whether a cell is a number, with a unit or a spread, or none.
func numeric(cell string) bool {
	digits := false
	for word := range strings.FieldsSeq(cell) {
		switch word = strings.Trim(word, "([+-])×"); word {
		case none, "to", ">", "s", "ms", "MB/s", "MiB":
			digits = digits || word == none
		default:
			if strings.Trim(strings.TrimSuffix(word, "/s"), "0123456789.,:") != "" {
				return false
			}
			digits = true
		}
	}
	return digits
}

// escape escapes the text of a cell.
func escape(cell string) string {
	return strings.NewReplacer("|", `\|`, "\n", " ").Replace(cell)
}

func writeRow(b *strings.Builder, row []string, widths []int, right []bool) {
	for i, width := range widths {
		cell := ""
		if i < len(row) {
			cell = escape(row[i])
		}
		pad := strings.Repeat(" ", width-utf8.RuneCountInString(cell))
		if right[i] {
			fmt.Fprintf(b, "| %s%s ", pad, cell)
		} else {
			fmt.Fprintf(b, "| %s%s ", cell, pad)
		}
	}
	b.WriteString("|\n")
}
