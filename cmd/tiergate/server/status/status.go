// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package status writes the status page: HTML that begins with what is wrong, and loads nothing else. Its script
// refreshes the page and says how old the figures are. Without scripts, the browser reloads the page.
//
// Clients choose some of the texts, such as their client id. Every text is escaped for its place
// by html/template and cut at 300 characters, or at 1,000 in the lines at the top. Characters that cannot be seen, or that change the
// direction of the text, are written as escapes.
package status

import (
	"bytes"
	"crypto/rand"
	_ "embed" // page.html
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"tiergate/internal/output"
	"tiergate/internal/program"
)

// Limits of a page. With them it has at most some MB, and usually less than 100 KB.
const (
	// MaxRows bounds the rows of a table.
	MaxRows = 500
	// maxText bounds a text, in characters.
	maxText = 300
	// maxLine bounds a line at the top, which may have a topic's name of 249 characters and an error.
	maxLine = 1000
	// maxTexts bounds the texts of all tables together, in bytes.
	maxTexts = 768 << 10
)

// Page is what the status page shows.
type Page struct {
	Host, Version string
	At            time.Time
	// Fault is why clients cannot be served, or nil.
	Fault error
	// Facts are the figures that the page leads with.
	Facts []Fact
	// Problems are what is wrong, the worst first. The first one is the page's headline.
	Problems []string
	// Cautions are what is unknown, or will become a problem. They follow the problems.
	Cautions []string
	// Notes are what is not checked although nothing is wrong. A page with a note has no green tick.
	Notes []string
	// Calm says what was checked. It is shown only if there is no fault, problem or caution.
	Calm string
	// Measured is when the figures of uploads were read, or zero.
	Measured time.Time
	Tables   []Table
}

// Fact is a figure with a name.
type Fact struct {
	Name, Value string
	// Note is shown below the value.
	Note string
	Mark Mark
}

// Link leads to another view of the page. Without To, it is only a text.
type Link struct {
	Text, To string
	// Current is true for the view that is shown.
	Current bool
}

// Table is a section of the page. A cell of its first column is the heading of its row.
type Table struct {
	// ID is the fragment that leads to the section.
	ID, Title string
	// Caption describes the rows; Empty is there instead if there are none.
	Caption, Empty string
	Columns        []Column
	Rows           [][]Cell
	// Total is the full number of rows, if Rows holds only the first of them.
	Total int
	// Filters are shown above the rows, and Pages below them.
	Filters, Pages []Link
	// Facts are shown in place of Empty.
	Facts []Fact
	// Folded tables are opened by the reader.
	Folded bool
}

// Column is a column of a Table.
type Column struct {
	Title string
	// Unit is shown with the title, where a reader could mistake one kind of number for another.
	Unit string
	Kind Kind
	// Sort is the value of the parameter sort that sorts by this column; empty: none.
	Sort string
	// Order is "ascending" or "descending" if the table is sorted by the column.
	Order string
}

// Kind is how a column is laid out.
type Kind uint8

const (
	// Short texts stay on one line.
	Short Kind = iota
	// Long texts are wrapped.
	Long
	// Number is aligned to the right.
	Number
	// Name is for names of any length. They are wrapped only if the table would not fit otherwise.
	Name
	// Percent shows a bar for the field Percent of a cell.
	Percent
)

// Class is the class in the style sheet.
func (k Kind) Class() string { return [...]string{"", "long", "number", "name", "percent"}[k] }

// Cell is a text, or a chart that the text describes.
type Cell struct {
	Text  string
	Mark  Mark
	Chart []int64
	// Note is shown below the text.
	Note string
	// Link is the URL that the text leads to, or empty.
	Link string
	// Percent is from 0 to 100.
	Percent int
}

// Mark colours a text, and gives Warn and Bad a symbol. A Bad cell also marks its row. The text must say the same in
// words.
type Mark uint8

const (
	// Plain texts have no colour.
	Plain Mark = iota
	// Good is as it should be.
	Good
	// Warn needs attention.
	Warn
	// Bad is a fault.
	Bad
)

// Class is the class in the style sheet.
func (m Mark) Class() string { return [...]string{"", "good", "warn", "bad"}[m] }

// Texts returns a row of plain cells.
func Texts(texts ...string) []Cell {
	row := make([]Cell, len(texts))
	for i, text := range texts {
		row[i].Text = text
	}
	return row
}

//go:embed page.html
var source string

var page = template.Must(template.New("status").Funcs(template.FuncMap{"faulty": faulty}).Parse(source))

func faulty(row []Cell) bool {
	return slices.ContainsFunc(row, func(c Cell) bool { return c.Mark == Bad })
}

// view is what the template gets: a page within the limits.
type view struct {
	Page
	At, State, Nonce string
	// Verdict are the lines at the top, and Tone is their class in the style sheet.
	Verdict     []string
	Tone        string
	MeasuredAge *age
	Tables      []tableView
}

// age is a time that the script keeps counting.
type age struct {
	Milliseconds int64
	Text         string
}

// verdict returns the state for the title, the class of the lines at the top, and these lines.
func (p Page) verdict() (state, tone string, lines []string) {
	lines = slices.Concat(p.Problems, p.Cautions, p.Notes)
	switch {
	case p.Fault != nil:
		return "Not ready", "trouble", slices.Insert(lines, 0, p.Fault.Error())
	case len(p.Problems) > 0:
		return program.Count(len(p.Problems), "problem"), "trouble", lines
	case len(p.Cautions) > 0:
		return program.Count(len(p.Cautions), "caution"), "caution", lines
	case len(p.Notes) > 0:
		return "Ready, " + program.Count(len(p.Notes), "note"), "neutral", append(lines, strings.TrimSpace("No problem found in what is checked. "+p.Calm))
	}
	return "Ready", "calm", []string{strings.TrimSpace("No problem found. " + p.Calm)}
}

type tableView struct {
	Table
	// Omitted says how many rows are not there; empty: none.
	Omitted string
	// Stacked is true if the columns do not fit a narrow screen. On such a screen, each row becomes a block of titles
	// and values.
	Stacked bool
}

// narrowColumns is how many columns fit the screen of a phone.
const narrowColumns = 2

// Write responds with the page.
func Write(w http.ResponseWriter, p Page) error {
	v := view{Page: p, At: p.At.UTC().Format(time.DateTime) + " UTC", Nonce: rand.Text()}
	v.Host = clip(p.Host, maxText)
	v.State, v.Tone, v.Verdict = p.verdict()
	v.Verdict = v.Verdict[:min(len(v.Verdict), MaxRows)]
	for i := range v.Verdict {
		v.Verdict[i] = clip(v.Verdict[i], maxLine)
	}
	if !p.Measured.IsZero() {
		since := p.At.Sub(p.Measured)
		v.MeasuredAge = &age{since.Milliseconds(), output.Duration(since)}
	}
	left := maxTexts
	for _, t := range p.Tables {
		v.Tables = append(v.Tables, t.within(&left))
	}
	var html bytes.Buffer
	if err := page.Execute(&html, v); err != nil {
		return err
	}
	header := w.Header()
	header.Set("Content-Type", "text/html; charset=utf-8")
	header.Set("Content-Security-Policy", fmt.Sprintf("default-src 'none'; style-src 'nonce-%[1]s'; script-src 'nonce-%[1]s'; "+
		"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'", v.Nonce))
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "no-referrer")
	header.Set("Cache-Control", "no-store")
	_, err := w.Write(visible(html.Bytes()))
	return err
}

// within returns the rows that fit in the limits. left is the part of maxTexts that other tables have not used.
func (t Table) within(left *int) tableView {
	total := max(t.Total, len(t.Rows))
	var rows [][]Cell
	for _, row := range t.Rows[:min(len(t.Rows), MaxRows)] {
		row = slices.Clone(row)
		for i := range row {
			row[i].Text = clip(row[i].Text, maxText)
			row[i].Note = clip(row[i].Note, maxText)
			*left -= len(row[i].Text) + len(row[i].Note) + len(row[i].Link)
		}
		if *left < 0 {
			break
		}
		rows = append(rows, row)
	}
	t.Rows = rows
	v := tableView{Table: t, Stacked: len(t.Columns) > narrowColumns}
	if len(rows) < total {
		v.Omitted = fmt.Sprintf("The first %d of %d are shown.", len(rows), total)
	}
	return v
}

// clip returns the first limit characters of a text.
func clip(text string, limit int) string {
	n := 0
	for i := range text {
		if n++; n > limit {
			return text[:i] + "…"
		}
	}
	return text
}

// visible replaces what cannot be seen by escapes: control characters, those that change the
// direction of the text, and invalid UTF-8. Line feeds are the template's own, or harmless.
func visible(html []byte) []byte {
	out := make([]byte, 0, len(html))
	for len(html) > 0 {
		r, size := utf8.DecodeRune(html)
		switch {
		case r == utf8.RuneError && size == 1:
			out = fmt.Appendf(out, `\x%02x`, html[0])
		case unicode.IsPrint(r) || r == '\n':
			out = append(out, html[:size]...)
		default:
			out = fmt.Appendf(out, `\u%04x`, r)
		}
		html = html[size:]
	}
	return out
}

// Points returns the chart as the points of an SVG polyline of 120 by 22 pixels. Its lower edge
// is 0.
func (c Cell) Points() string {
	highest := max(slices.Max(c.Chart), 1)
	step := 118.0 / float64(max(len(c.Chart)-1, 1))
	var points strings.Builder
	for i, value := range c.Chart {
		fmt.Fprintf(&points, "%.1f,%.1f ", 1+step*float64(i), 20-18*float64(value)/float64(highest))
	}
	return strings.TrimSpace(points.String())
}
