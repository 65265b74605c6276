// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"tiergate/internal/output"
)

// mostRatioTables is how many tables of ratios an excerpt may have. If a run has more, its bounds
// say which of the ratios matter.
const mostRatioTables = 2

// Excerpt is the part of the report that belongs in a manual, as Markdown: machine, result, bounds
// and verification. It has no date.
func Excerpt(r *Run) string {
	d := r.document()
	d.Cost = "" // The manual chooses its own figures.
	d.Headline = []string{r.extent() + ".", r.usedEnvironment().words() + "."}
	d.Result.Reasons = r.reasonsBesideBounds()
	d.Sections = []section{r.boundsIn(r.shortRows())}
	if ratios := r.ratioSections(); len(ratios) <= mostRatioTables {
		d.Sections = append(d.Sections, ratios...)
	}
	if len(r.Targets) == 0 { // the tables are all that was measured
		d.Sections = append(d.Sections, r.tableSections()...)
	}
	d.Sections = printed(d.Sections)
	if verified := r.verified(); verified != "" {
		d.Sections = append(d.Sections, section{Title: "Verification", Text: verified})
	}
	return d.markdown()
}

// shortRows groups the bounds into rows. If a scenario's bound is held in several workloads, they share one row.
func (r *Run) shortRows() [][]Checked {
	var rows [][]Checked
	for _, b := range r.Bounds {
		c := r.Check(b)
		i := slices.IndexFunc(rows, func(row []Checked) bool {
			return c.Verdict == Held && row[0].Verdict == Held && reflect.DeepEqual(c.general(), row[0].general())
		})
		if i < 0 {
			rows = append(rows, []Checked{c})
		} else {
			rows[i] = append(rows[i], c)
		}
	}
	return rows
}

// general returns the bound without the fields that differ between its workloads.
func (b Bound) general() Bound {
	b.Text, b.Workload = strings.TrimSuffix(b.Text, ", "+b.Workload), ""
	if b.BestOf != nil {
		b.Against = ""
	}
	return b
}

// mostNames is how many workloads a row lists by name. A row with more shows their number instead.
const mostNames = 3

// joined returns the text of a bound that is held in several workloads, and the range of their
// medians and of their intervals.
func joined(all []Checked) (text, measured string) {
	var names []string
	var values, ends []float64
	for _, c := range all {
		names, values = append(names, c.Workload), append(values, c.Value)
		if c.Interval != nil {
			ends = append(ends, c.Interval.Low, c.Interval.High)
		}
	}
	if len(names) > mostNames {
		names = []string{fmt.Sprintf("%d workloads", len(names))}
	}
	show := all[0].show
	measured = show(slices.Min(values)) + " to " + show(slices.Max(values))
	if len(ends) > 0 {
		measured += " [" + span(slices.Min(ends), slices.Max(ends), show) + "]"
	}
	return all[0].general().Text + ", " + strings.Join(names, ", "), measured
}

// reasonsBesideBounds returns the reasons of the result that the table of bounds does not show.
func (r *Run) reasonsBesideBounds() []string {
	return slices.DeleteFunc(slices.Clone(r.Result.Reasons), func(reason string) bool {
		return slices.ContainsFunc(r.Bounds, func(b Bound) bool { return r.Check(b).String() == reason })
	})
}

// ratioSections returns a section for each phase that has ratios.
func (r *Run) ratioSections() []section {
	var all []section
	for _, names := range r.phases() {
		if t := r.ratiosTable(names); len(t.Rows) > 0 {
			all = append(all, section{Title: r.phaseTitle(names), Tables: []Table{t}})
		}
	}
	return all
}

// verified is the verification of all workloads in one sentence, or "" if nothing was verified.
func (r *Run) verified() string {
	var c Counts
	for i := range r.Targets {
		for j := range r.Targets[i].Workloads {
			c.Add(r.Targets[i].Workloads[j].Counts())
		}
	}
	var parts []string
	add := func(format string, counts ...int64) {
		numbers := make([]any, len(counts))
		for i, n := range counts {
			numbers[i] = output.Grouped(n)
		}
		parts = append(parts, fmt.Sprintf(format, numbers...))
	}
	if c.Sent+c.Received > 0 {
		received := "received"
		if c.Received > c.Sent+c.Duplicated+c.DuplicatesAllowed+c.Corrupt {
			received = "received (consumers also read prefilled topics, or share a topic)"
		}
		add("%s records sent and %s "+received+": %s lost, %s duplicated, %s out of order, %s corrupt",
			c.Sent, c.Received, c.Lost, c.Duplicated, c.Reordered, c.Corrupt)
	}
	if c.DuplicatesAllowed > 0 {
		add("%s duplicates that the scenario allows", c.DuplicatesAllowed)
	}
	if c.Responses > 0 {
		add("%s offsets compared, %s wrong", c.Responses, c.Wrong)
	}
	if c.Errors+c.Retriable > 0 {
		add("%s operations failed after retries, %s retries", c.Errors, c.Retriable)
	}
	if len(parts) == 0 {
		return ""
	}
	return strings.Join(parts, "; ") + "."
}
