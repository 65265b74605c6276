// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package strictyaml

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Fault is one error in a file.
type Fault struct {
	// Line and Column are the position, both from 1; 0 for the file as a whole.
	Line, Column int
	// Field is the path of the key, such as listeners[0].nodes; empty for the file.
	Field string
	// Problem names the value that was found and the accepted form.
	Problem string
}

// Error is every fault of one file, sorted by position; at least one.
type Error struct {
	// File is the name that the caller gave it.
	File   string
	Faults []Fault
}

// Error returns one line per fault: file:line:column: field: problem.
func (e *Error) Error() string {
	var b strings.Builder
	for i, f := range e.Faults {
		if i > 0 {
			b.WriteByte('\n')
		}
		b.WriteString(e.File)
		if f.Line > 0 {
			fmt.Fprintf(&b, ":%d:%d", f.Line, f.Column)
		}
		b.WriteString(": ")
		if f.Field != "" {
			b.WriteString(f.Field)
			b.WriteString(": ")
		}
		b.WriteString(f.Problem)
	}
	return b.String()
}

// Place is a line and a column, both from 1; 0 for the file as a whole.
type Place struct{ Line, Column int }

// PlaceOf returns the position of a node.
func PlaceOf(n *Node) Place { return Place{n.Line, n.Column} }

// Err returns all faults as an *Error; nil if there are none.
func (d *Decoder) Err() error {
	if len(d.faults) == 0 {
		return nil
	}
	if cause, ok := lookalike(d.source, d.faults); ok {
		return &Error{File: d.file, Faults: []Fault{cause}}
	}
	faults := slices.SortedStableFunc(slices.Values(d.faults), func(a, b Fault) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	if d.dropped > 0 {
		faults = append(faults, Fault{Problem: fmt.Sprintf("%d more faults are not shown", d.dropped)})
	}
	return &Error{File: d.file, Faults: faults}
}

// Notes returns remarks on values that work but should be changed, in the form of faults.
func (d *Decoder) Notes() []string {
	var lines []string
	for _, note := range d.notes {
		lines = append(lines, (&Error{File: d.file, Faults: []Fault{note}}).Error())
	}
	return lines
}

// Note adds a remark on the value at a path.
func (d *Decoder) Note(path, text string) { d.note(d.Places[path], path, text) }

func (d *Decoder) note(at Place, path, text string) {
	if len(d.notes) < maxFaults {
		d.notes = append(d.notes, Fault{Line: at.Line, Column: at.Column, Field: path, Problem: text})
	}
}

// Fault reports a problem at the path, or at its nearest parent in the file.
func (d *Decoder) Fault(path, format string, args ...any) {
	d.Faulty[path] = true
	for parent := path; ; parent = parent[:max(strings.LastIndexAny(parent, ".["), 0)] {
		if at, ok := d.Places[parent]; ok || parent == "" {
			d.FaultAt(at, path, format, args...)
			return
		}
	}
}

// FaultAt reports a problem at a position.
func (d *Decoder) FaultAt(at Place, path, format string, args ...any) {
	if len(d.faults) == maxFaults {
		d.dropped++
		return
	}
	problem := fmt.Sprintf(format, args...)
	if e, ok := d.expanded[path]; ok {
		problem = e.hide(problem)
	}
	problem = quoted.ReplaceAllStringFunc(problem, shorten)
	d.faults = append(d.faults, Fault{Line: at.Line, Column: at.Column, Field: shorten(path), Problem: problem})
}

// quoted is a value in a fault.
var quoted = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// shorten removes the middle of a text that is longer than any valid name.
func shorten(text string) string {
	const longest, kept = 400, 40
	if len(text) <= longest {
		return text
	}
	return strings.ToValidUTF8(text[:kept]+"..."+text[len(text)-kept:], "")
}

// MoveLast changes the path of the last reported fault.
func (d *Decoder) MoveLast(path string) {
	if d.dropped == 0 {
		d.faults[len(d.faults)-1].Field = path
	}
}

// Given reports whether the file has a valid value at the path.
func (d *Decoder) Given(path string) bool {
	_, ok := d.Places[path]
	return ok && !d.Faulty[path]
}

// Missing reports whether the file has nothing at the path, and no reported fault explains
// that.
func (d *Decoder) Missing(path string) bool {
	_, ok := d.Places[path]
	return !ok && !d.Faulty[path]
}
