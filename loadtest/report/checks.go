// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"tiergate/internal/output"
)

// boundsSection has a row for each bound.
func (r *Run) boundsSection() section {
	var rows [][]Checked
	for _, b := range r.Bounds {
		rows = append(rows, []Checked{r.Check(b)})
	}
	return r.boundsIn(rows)
}

// boundsIn is the section of bounds. The bounds of a row have the same limits and the same verdict.
func (r *Run) boundsIn(rows [][]Checked) section {
	s := section{Title: "Bounds"}
	t := Table{Head: []string{"bound", "measured", "limit", "verdict"}}
	against := slices.ContainsFunc(r.Bounds, func(b Bound) bool { return b.BestOf != nil })
	if against {
		t.Head = append(t.Head, "against")
	}
	for _, all := range rows {
		c := all[0]
		row := []string{c.Text, Spread{Median: c.Value, Interval: c.Interval}.estimate(c.show), c.wanted(), c.words()}
		if len(all) > 1 {
			row[0], row[1] = joined(all)
		}
		if against {
			row = append(row, opponents(all))
		}
		t.Rows = append(t.Rows, row)
		if c.paired() {
			s.Text = "A bound is met if its whole 95 % confidence interval [in brackets] is within the limit. An interval needs six rounds. " +
				"The run fails only if a median is beyond its limit."
		}
	}
	s.Tables = []Table{t}
	return s
}

// opponents names the targets that bounds compare with.
func opponents(all []Checked) string {
	names := output.Texts(all, func(c Checked) string { return cmp.Or(c.Against, none) })
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}

// words returns the verdict. If the verdict is open and the median misses the bound, it says so, because that fails the
// run.
func (c Checked) words() string {
	switch {
	case math.IsNaN(c.Value):
		return "not measured"
	case c.doubt != "":
		return fmt.Sprintf("%s: %s", CannotTell, c.doubt)
	case c.Verdict == CannotTell && !c.Held:
		return string(CannotTell) + ", median missed"
	case c.Verdict == Held:
		return "met"
	}
	return string(c.Verdict)
}

// verifiedTable has a row for each workload of each target, and a column for each count that is not always 0. A column
// of faults is shown even if it is 0, as long as such a fault was possible.
func (r *Run) verifiedTable() Table {
	var all Counts
	var rows []Counts
	table := Table{Head: []string{"target", "workload"}}
	for i := range r.Targets {
		for j := range r.Targets[i].Workloads {
			w := &r.Targets[i].Workloads[j]
			if c := w.Counts(); c != (Counts{}) {
				all.Add(c)
				rows = append(rows, c)
				table.Rows = append(table.Rows, []string{r.Targets[i].Name, w.Name})
			}
		}
	}
	if len(rows) > 1 {
		rows = append(rows, all)
		table.Rows = append(table.Rows, []string{"all", ""})
	}
	for _, c := range countings() {
		if *c.of(&all) == 0 && (c.among == nil || *c.among(&all) == 0) {
			continue
		}
		table.Head = append(table.Head, c.head)
		for i := range rows {
			table.Rows[i] = append(table.Rows[i], output.Grouped(*c.of(&rows[i])))
		}
	}
	return table
}

func (r *Run) marksTable() Table {
	t := Table{Detail: true, Head: []string{"from", "until", "kind", "target", "event"}}
	for _, m := range r.faultMarks() {
		until := ""
		if !m.Until.IsZero() {
			until = clock(m.Until.Sub(r.Started).Seconds())
		}
		t.Rows = append(t.Rows, []string{clock(m.At.Sub(r.Started).Seconds()), until, m.Kind, cmp.Or(m.Target, "all"), m.Text})
	}
	return t
}

// markCounts has how many events there were of each kind.
func (r *Run) markCounts() Table {
	counts := map[[2]string]int{}
	for _, m := range r.faultMarks() {
		counts[[2]string{m.Kind, cmp.Or(m.Target, "all")}]++
	}
	t := Table{Head: []string{"kind", "target", "number"}}
	for _, of := range slices.SortedFunc(maps.Keys(counts), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		t.Rows = append(t.Rows, []string{of[0], of[1], strconv.Itoa(counts[of])})
	}
	return t
}

// clock shows seconds since the start as minutes and seconds.
func clock(seconds float64) string {
	s := int64(math.Round(seconds))
	return fmt.Sprintf("%d:%02d", s/60, s%60)
}

func (r *Run) targetsTable() Table {
	t := Table{Head: []string{"target", "kind", "compared with", "description"}}
	for _, target := range r.Targets {
		t.Rows = append(t.Rows, []string{target.Name, string(target.Kind), cmp.Or(target.Baseline, "nothing"), cmp.Or(target.Text, none)})
	}
	return t
}
