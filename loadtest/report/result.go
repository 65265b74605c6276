// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"tiergate/internal/output"
)

// Checked is a bound with its measured value.
type Checked struct {
	Bound
	// Value is the measured value, or NaN.
	Value float64
	// Held reports whether the value is within the bound; false if it is NaN.
	Held bool
	// Interval is the confidence interval of a ratio or a difference. It is nil for other bounds, and if there are too
	// few rounds.
	Interval *Interval
	// Verdict takes the noise of the rounds into account, which Held does not.
	Verdict Verdict

	// doubt is set if the turns cannot decide the bound, whatever Value is.
	doubt doubt
}

// Check measures a bound.
func (r *Run) Check(b Bound) Checked {
	if b.BestOf != nil {
		b.Against = r.best(b.Workload, b.Figure, b.BestOf)
	}
	other := cmp.Or(b.AgainstWorkload, b.Workload)
	c := r.measure(b, other)
	d := cmp.Or(r.doubtAboutFigure(b.Figure, b.Workload, b.Target), r.doubtAboutFigure(b.Figure, other, b.Against))
	if !math.IsNaN(c.Value) && d.leavesOpen(c) {
		c.doubt = d
		c.Verdict = CannotTell
	}
	return c
}

// measure compares a bound with the rounds. other is the workload of b.Against.
func (r *Run) measure(b Bound, other string) Checked {
	if b.paired() {
		compare := divide
		if b.By == ByDifference {
			compare = subtract
		}
		s := NewSpread(r.pairs(b.Target, b.Workload, b.Against, other, b.Figure, compare))
		return Checked{Bound: b, Value: s.Median, Held: b.allows(s.Median), Interval: s.Interval, Verdict: b.verdict(s.Interval)}
	}
	v := r.unpaired(b, other)
	return Checked{Bound: b, Value: v, Held: b.allows(v), Verdict: b.verdict(&Interval{Low: v, High: v})}
}

// unpaired returns the value of a bound ByValue or BySpread. other is the workload of b.Against.
func (r *Run) unpaired(b Bound, other string) float64 {
	t := r.Target(b.Target)
	if t == nil {
		return math.NaN()
	}
	value := t.Spread(b.Workload, b.Figure).Median
	if b.By == ByValue {
		return value
	}
	against := r.Target(b.Against)
	if against == nil {
		return math.NaN()
	}
	spread := against.Spread(other, b.Figure)
	if b.Figure.MoreIsBetter() {
		return known(value / spread.Min)
	}
	return known(value / spread.Max)
}

// String returns the measured value and the limit.
func (c Checked) String() string {
	if math.IsNaN(c.Value) {
		return fmt.Sprintf("%s: not measured, want %s", c.Text, c.wanted())
	}
	if c.doubt != "" {
		return fmt.Sprintf("%s: %s (%s), want %s", c.Text, CannotTell, c.doubt, c.wanted())
	}
	text := fmt.Sprintf("%s: %s, want %s", c.Text, c.show(c.Value), c.wanted())
	if c.Interval != nil {
		text += fmt.Sprintf(" (%s: the 95 %% interval is %s)", c.Verdict, span(c.Interval.Low, c.Interval.High, c.show))
	}
	return text
}

// measured returns what Result stores of a bound.
func (c Checked) measured() Measured {
	m := Measured{Text: c.Text, Interval: c.Interval, Verdict: c.Verdict}
	if !math.IsNaN(c.Value) {
		m.Value = &c.Value
	}
	return m
}

func (b Bound) wanted() string {
	var parts []string
	if b.AtLeast != nil {
		parts = append(parts, "at least "+b.show(*b.AtLeast))
	}
	if b.AtMost != nil {
		parts = append(parts, "at most "+b.show(*b.AtMost))
	}
	return strings.Join(parts, " and ")
}

func (b Bound) show(v float64) string {
	if b.By == ByRatio || b.By == BySpread {
		return ratioText(v)
	}
	return b.Figure.Text(v)
}

// Evaluate returns the result of a run, from the counts, the bounds, and what is missing. It
// ignores r.Result.
func Evaluate(r *Run) Result {
	var wrong, open []string
	for i := range r.Targets {
		t := &r.Targets[i]
		for j := range t.Workloads {
			w := &t.Workloads[j]
			wrong = append(wrong, faults(t.Name+", "+w.Name, w)...)
			open = append(open, holes(t.Name+", "+w.Name, w, r.Rounds)...)
		}
	}
	var bounds []Measured
	for _, b := range r.Bounds {
		c := r.Check(b)
		bounds = append(bounds, c.measured())
		if math.IsNaN(c.Value) || c.doubt != "" {
			open = append(open, c.String())
		} else if !c.Held {
			wrong = append(wrong, c.String())
		}
	}
	wrong = append(wrong, r.Faults...)
	if r.Interrupted {
		open = append([]string{"the run was ended early"}, open...)
	}
	measured := slices.ContainsFunc(r.Targets, func(t Target) bool { return len(t.Workloads) > 0 })
	if !measured && len(r.Tables) == 0 {
		open = append(open, "nothing was measured")
	}
	open = append(open, r.Missing...)
	for _, t := range r.Tables {
		open = append(open, t.Missing...)
	}
	v := Result{Outcome: Passed, Reasons: append(wrong, open...), Bounds: bounds}
	if len(wrong) > 0 {
		v.Outcome = Failed
	} else if len(open) > 0 {
		v.Outcome = Incomplete
	}
	return v
}

// counting is how one of the Counts is shown.
type counting struct {
	head string
	of   func(*Counts) *int64
	// fault is set for a count of faults, and describes them in the result. among returns the total that they are a
	// part of.
	fault string
	among func(*Counts) *int64
}

// countings returns all Counts in display order.
func countings() []counting {
	sent, received := func(c *Counts) *int64 { return &c.Sent }, func(c *Counts) *int64 { return &c.Received }
	responses := func(c *Counts) *int64 { return &c.Responses }
	return []counting{
		{head: "sent", of: sent},
		{head: "received", of: received},
		{"lost", func(c *Counts) *int64 { return &c.Lost }, "acknowledged records lost", sent},
		{"duplicated", func(c *Counts) *int64 { return &c.Duplicated }, "records received more than once", received},
		{head: "duplicated, allowed", of: func(c *Counts) *int64 { return &c.DuplicatesAllowed }},
		{"out of order", func(c *Counts) *int64 { return &c.Reordered }, "records received out of order", received},
		{"corrupt", func(c *Counts) *int64 { return &c.Corrupt }, "records received with a wrong checksum", received},
		{head: "offsets", of: responses},
		{"wrong", func(c *Counts) *int64 { return &c.Wrong }, "offsets wrong", responses},
		{head: "errors", of: func(c *Counts) *int64 { return &c.Errors }},
		{head: "retries", of: func(c *Counts) *int64 { return &c.Retriable }},
		{head: "throttled", of: func(c *Counts) *int64 { return &c.Throttled }},
	}
}

// faults returns a sentence for each kind of fault.
func faults(where string, w *Workload) []string {
	counts := w.Counts()
	var found []string
	for _, c := range countings() {
		if n := *c.of(&counts); n > 0 && c.fault != "" {
			found = append(found, fmt.Sprintf("%s: %s of %s %s", where, output.Grouped(n), output.Grouped(*c.among(&counts)), c.fault))
		}
	}
	if counts.Errors > 0 {
		found = append(found, fmt.Sprintf("%s: %s of %s operations failed after retries", where, output.Grouped(counts.Errors), output.Grouped(operations(w))))
	}
	return found
}

// holes returns a sentence for each part that was not measured.
func holes(where string, w *Workload, rounds int) []string {
	var found []string
	rounds = cmp.Or(w.Planned, rounds)
	if len(w.Rounds) < rounds {
		found = append(found, fmt.Sprintf("%s: %d of %d rounds", where, len(w.Rounds), rounds))
	}
	for i := range w.Rounds {
		if w.Rounds[i].Operations() == 0 {
			found = append(found, fmt.Sprintf("%s: no operation ended in round %d", where, w.Rounds[i].Round))
		}
	}
	return found
}

func operations(w *Workload) int64 {
	sum := int64(0)
	for i := range w.Rounds {
		sum += w.Rounds[i].Operations()
	}
	return sum
}
