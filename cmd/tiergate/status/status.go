// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package status writes a page in the style of tiergate's status page. It keeps the names that releases have exported.
// tiergate itself uses the internal package of the same name, which does the work and describes the fields.
package status

import (
	"net/http"
	"time"

	"tiergate/cmd/tiergate/internal/status"
)

// MaxRows bounds the rows of a table.
const MaxRows = status.MaxRows

// Page is what the status page shows.
type Page struct {
	Host, Version      string
	At                 time.Time
	Fault              error
	Facts              []Fact
	Problems, Cautions []string
	Calm               string
	Measured           time.Time
	Tables             []Table
}

// Fact is a figure at the top of the page.
type Fact struct{ Name, Value string }

// Table is a section of the page.
type Table struct {
	ID, Title      string
	Caption, Empty string
	Columns        []Column
	Rows           [][]Cell
	Total          int
	Folded         bool
}

// Column is a column of a Table.
type Column struct {
	Title, Unit string
	Kind        Kind
	Sort, Order string
}

// Kind is how a column is laid out.
type Kind uint8

const (
	Short  = Kind(status.Short)
	Long   = Kind(status.Long)
	Number = Kind(status.Number)
)

// Class is the class in the style sheet.
func (k Kind) Class() string { return status.Kind(k).Class() }

// Cell is a text, or a chart that the text describes.
type Cell struct {
	Text  string
	Mark  Mark
	Chart []int64
}

// Points returns the chart as the points of an SVG polyline of 120 by 22 pixels.
func (c Cell) Points() string { return status.Cell{Chart: c.Chart}.Points() }

// Mark colours a text.
type Mark uint8

const (
	Plain = Mark(status.Plain)
	Good  = Mark(status.Good)
	Warn  = Mark(status.Warn)
	Bad   = Mark(status.Bad)
)

// Class is the class in the style sheet.
func (m Mark) Class() string { return status.Mark(m).Class() }

// Texts returns a row of plain cells.
func Texts(texts ...string) []Cell {
	row := make([]Cell, len(texts))
	for i, text := range texts {
		row[i].Text = text
	}
	return row
}

// Write responds with the page.
func Write(w http.ResponseWriter, p Page) error {
	page := status.Page{
		Host: p.Host, Version: p.Version, At: p.At, Fault: p.Fault,
		Problems: p.Problems, Cautions: p.Cautions, Calm: p.Calm, Measured: p.Measured,
	}
	for _, f := range p.Facts {
		page.Facts = append(page.Facts, status.Fact{Name: f.Name, Value: f.Value})
	}
	for _, t := range p.Tables {
		page.Tables = append(page.Tables, t.internal())
	}
	return status.Write(w, page)
}

func (t Table) internal() status.Table {
	table := status.Table{ID: t.ID, Title: t.Title, Caption: t.Caption, Empty: t.Empty, Total: t.Total, Folded: t.Folded}
	for _, c := range t.Columns {
		table.Columns = append(table.Columns, status.Column{Title: c.Title, Unit: c.Unit, Kind: status.Kind(c.Kind), Sort: c.Sort, Order: c.Order})
	}
	for _, row := range t.Rows {
		cells := make([]status.Cell, len(row))
		for i, c := range row {
			cells[i] = status.Cell{Text: c.Text, Mark: status.Mark(c.Mark), Chart: c.Chart}
		}
		table.Rows = append(table.Rows, cells)
	}
	return table
}
