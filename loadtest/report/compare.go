// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// These thresholds decide what Compare calls a change.
const (
	// leastRounds is the number of rounds needed to distinguish a change from noise. If two
	// runs differ by chance only, all rounds of the second are worse than all of the first
	// with a probability of 1 in 20 for three rounds each, and of 1 in 252 for five.
	leastRounds = 3
	// leastChange is the smallest relevant difference of medians.
	leastChange = 0.03
)

// Tendency is how a figure changed from one run to another.
type Tendency string

// The tendencies.
const (
	// Worse: every round of the second run is worse than every round of the first, and
	// the medians differ by more than 3 %.
	Worse Tendency = "WORSE"
	// Better: every round of the second run is better, in the same way.
	Better Tendency = "better"
	// Same: within the spread of the rounds.
	Same Tendency = "same"
	// Undecided: a run has fewer than three rounds.
	Undecided Tendency = "too few rounds"
)

// Change is a figure of a workload in two runs.
type Change struct {
	Target, Workload string
	Figure           Figure
	// Beside names the baseline that the figures of both runs are divided by, round by round, to cancel out the state
	// of the machine. It is empty for absolute figures.
	Beside string
	A, B   Spread
	// Ratio is the median of B divided by that of A.
	Ratio    float64
	Tendency Tendency
	// Context is set if the target is the baseline of other targets. A change then comes from the brokers or the
	// machine, and is not a regression.
	Context bool
}

// Comparison compares two runs.
type Comparison struct {
	Changes []Change
	// Failures are the reasons why the second run failed.
	Failures []string
	// Notes describe differences that make the runs hard to compare. They are sentences without a full stop.
	Notes []string
}

// Compare compares run b with the earlier run a. A target with a baseline is compared by its
// ratio to the baseline in the same round. CPU and memory, and targets without a baseline, are
// compared by absolute figures.
func Compare(a, b *Run) Comparison {
	c := Comparison{Notes: notes(a, b)}
	if b.Result.Outcome == Failed {
		c.Failures = slices.Clone(b.Result.Reasons)
	}
	for i := range b.Targets {
		if before := a.Target(b.Targets[i].Name); before != nil {
			for j := range b.Targets[i].Workloads {
				if name := b.Targets[i].Workloads[j].Name; before.Workload(name) != nil {
					c.Changes = append(c.Changes, changes(a, b, b.Targets[i].Name, name)...)
				}
			}
		}
	}
	return c
}

// Regressions returns the changes that are worse and not due to the brokers or the machine.
func (c Comparison) Regressions() []Change {
	var found []Change
	for _, change := range c.Changes {
		if change.Tendency == Worse && !change.Context {
			found = append(found, change)
		}
	}
	return found
}

// Regressed reports whether there are regressions or failures. It decides the exit code of
// `loadtest compare`.
func (c Comparison) Regressed() bool { return len(c.Regressions()) > 0 || len(c.Failures) > 0 }

func changes(a, b *Run, target, workload string) []Change {
	var found []Change
	context := slices.ContainsFunc(b.Targets, func(t Target) bool { return t.Baseline == target })
	beside := b.Target(target).Baseline
	if beside != a.Target(target).Baseline {
		beside = ""
	}
	for _, f := range b.Target(target).compared(workload) {
		change := Change{Target: target, Workload: workload, Figure: f, Context: context}
		change.A, change.B = a.Target(target).Spread(workload, f), b.Target(target).Spread(workload, f)
		if beside != "" && !f.used() {
			ratioA, ratioB := a.Ratio(target, beside, workload, f), b.Ratio(target, beside, workload, f)
			if ratioA.Known() && ratioB.Known() {
				change.A = ratioA
				change.B = ratioB
				change.Beside = beside
			}
		}
		if change.A.Known() && change.B.Known() && (change.A.Median != 0 || change.B.Median != 0) {
			change.decide()
			found = append(found, change)
		}
	}
	return found
}

// compared returns the figures by which two runs of a workload are compared. Percentiles above p99 are left out,
// because they rest on too few operations. CPU and memory belong to all workloads of a phase, so they are compared only
// with its first workload.
func (t *Target) compared(workload string) []Figure {
	w := t.Workload(workload)
	work, cost := w.work()
	found := []Figure{work, FigureP50, FigureP99}
	first := slices.IndexFunc(t.Workloads, func(other Workload) bool { return other.Phase == w.Phase })
	if t.Workloads[first].Name == workload {
		found = append(found, cost, FigurePeakRSS)
	}
	return found
}

// used reports whether the figure describes the target's processes.
func (f Figure) used() bool { return f.shape().kind >= ofUse }

// decide sets Ratio and Tendency.
func (c *Change) decide() {
	c.Ratio = c.B.Median / c.A.Median
	more, less := c.B.Min > c.A.Max, c.B.Max < c.A.Min
	switch {
	case c.A.Rounds < leastRounds || c.B.Rounds < leastRounds:
		c.Tendency = Undecided
	case math.Abs(c.Ratio-1) <= leastChange || !more && !less:
		c.Tendency = Same
	case more == c.Figure.MoreIsBetter():
		c.Tendency = Better
	default:
		c.Tendency = Worse
	}
}

// notes returns the differences between runs besides their figures.
func notes(a, b *Run) []string {
	var found []string
	if a.Scenario.Text != b.Scenario.Text {
		found = append(found, "the runs have different scenarios")
	}
	if a.Environment.CPU != b.Environment.CPU || a.Environment.Cores != b.Environment.Cores {
		found = append(found, fmt.Sprintf("the runs took place on different machines: %s, then %s", a.Environment.words(), b.Environment.words()))
	} else if a.Environment.words() != b.Environment.words() {
		found = append(found, fmt.Sprintf("software or system changed: %s, then %s", a.Environment.words(), b.Environment.words()))
	}
	for _, side := range []struct {
		has, lacks *Run
		word       string
	}{{a, b, "first"}, {b, a, "second"}} {
		if len(side.has.throttled()) > 0 {
			found = append(found, fmt.Sprintf("a broker throttled the %s run", side.word))
		}
		for i := range side.has.Targets {
			t := &side.has.Targets[i]
			other := side.lacks.Target(t.Name)
			if other == nil {
				found = append(found, fmt.Sprintf("target %s is in the %s run only", t.Name, side.word))
				continue
			}
			for j := range t.Workloads {
				if other.Workload(t.Workloads[j].Name) == nil {
					found = append(found, fmt.Sprintf("workload %s of %s is in the %s run only", t.Workloads[j].Name, t.Name, side.word))
				}
			}
		}
	}
	if a.Result.Outcome == Failed {
		found = append(found, "the first run failed its verification")
	}
	return found
}

// Text shows the comparison for a terminal, as Markdown.
func (c Comparison) Text() string {
	var b strings.Builder
	regressions := len(c.Regressions())
	switch {
	case len(c.Failures) > 0:
		b.WriteString("**FAILED: the verification of the second run failed.**\n")
	case regressions > 0:
		fmt.Fprintf(&b, "**%s beyond the spread of the rounds.**\n", count(regressions, "regression"))
	case len(c.Changes) == 0:
		b.WriteString("**The runs have no figure in common.**\n")
	default:
		b.WriteString("**No regression beyond the spread of the rounds.**\n")
	}
	for _, list := range [][]string{c.Failures, c.Notes} {
		if len(list) > 0 {
			fmt.Fprintf(&b, "\n- %s.\n", strings.Join(list, ".\n- "))
		}
	}
	table := Table{Head: []string{"target", "workload", "figure", "first", "second", "second / first", ""}}
	for _, change := range c.Changes {
		table.Rows = append(table.Rows, change.row())
	}
	if len(table.Rows) > 0 {
		fmt.Fprintf(&b, "\nMedians over rounds (least to most). WORSE and better: all rounds of the second run are worse or better than all rounds of the first, and the medians differ by more than %g %%.\n\n%s",
			100*leastChange, table.Markdown())
	}
	return b.String()
}

func (c Change) row() []string {
	show, words := c.Figure.Text, c.Figure.Words()
	if c.Beside != "" {
		show, words = ratioText, words+" beside "+c.Beside
	}
	tendency := cmp.Or(string(c.Tendency), string(Same))
	if c.Context && (c.Tendency == Worse || c.Tendency == Better) {
		tendency = strings.ToLower(tendency) + ": brokers or machine"
	}
	return []string{c.Target, c.Workload, words, c.A.text(show), c.B.text(show), ratioText(c.Ratio), tendency}
}
