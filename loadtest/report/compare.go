// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tiergate/internal/output"
)

// falseAlarms is the highest probability with which two runs that differ only by chance show any regression. Each
// figure gets an equal part of it (Bonferroni), because one of many figures is easily worse by chance.
const falseAlarms = 1 - confidence

// A change counts only beyond a margin. The rounds of a run share its processes and the state of the machine, so two
// runs differ by more than their rounds suggest.
const (
	// ratioMargin is for ratios to a baseline, in which the state of the machine mostly cancels out.
	ratioMargin = 0.05
	otherMargin = 0.10
	// wideMargin is for memory, which a process keeps from round to round, and for the CPU time of a starved workload.
	wideMargin = 0.25
)

// Tendency is how a figure changed from one run to another.
type Tendency string

// The tendencies.
const (
	// Worse: the second run is worse by more than a margin, and chance is ruled out for all figures together.
	Worse Tendency = "WORSE"
	// Better: the second run is better, in the same way.
	Better Tendency = "better"
	// Same: the runs have enough rounds to show a change, and their medians differ by no more than the margin.
	Same Tendency = "same"
	// Undecided: the runs have too few rounds to show any change, or to tell the difference of their medians from chance.
	// It is also the tendency of a figure whose turns were too short, or did not go as the scenario says.
	Undecided Tendency = "too few rounds"
)

// Change is a figure of a workload in two runs.
type Change struct {
	Target, Workload string
	Figure           Figure
	// Beside names the baseline that the figures of both runs are divided by, round by round, to cancel out the state
	// of the machine. For CPU time, it names the clients instead. It is empty for absolute figures.
	Beside string
	A, B   Spread
	// Ratio is the median of B divided by that of A.
	Ratio    float64
	Tendency Tendency
	// Context is set if a change comes from the brokers or the machine, and is not a regression. That is so for a
	// baseline, and for absolute throughput and latency in a phase in which the machine was the limit.
	Context bool

	// againstWorse and againstBetter count the pairs of rounds that contradict such a change.
	againstWorse, againstBetter int
	// starved is set for records at full speed on a machine that was the limit. The size of their batches, and so the
	// proxy's work for each byte, then depends on what else the machine runs.
	starved bool
	// masked is set if only a machine that was the limit keeps the change from being judged.
	masked bool
	// needed is the estimated number of rounds that would decide an Undecided change.
	needed int
	// doubt is set if the turns of either run do not show the figure.
	doubt doubt
}

// Comparison compares two runs.
type Comparison struct {
	Changes []Change
	// Failures are the reasons why the second run failed.
	Failures []string
	// Notes describe differences that make the runs hard to compare. They are sentences without a full stop.
	Notes []string

	// incomplete is set if either run has not done all that its scenario says.
	incomplete bool
}

// Compare compares run b with the earlier run a. A target with a baseline is compared by its
// ratio to the baseline in the same round, and CPU time by its ratio to that of the clients. Memory, and targets
// without a baseline, are compared by absolute figures.
func Compare(a, b *Run) Comparison {
	c := Comparison{Notes: notes(a, b), incomplete: a.Result.Outcome == Incomplete || b.Result.Outcome == Incomplete}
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
	limit := falseAlarms / float64(max(1, len(c.judged())))
	for i := range c.Changes {
		c.Changes[i].decide(limit)
	}
	return c
}

// judged returns the changes that can be regressions.
func (c Comparison) judged() []Change {
	return slices.DeleteFunc(slices.Clone(c.Changes), func(change Change) bool { return change.Context || change.doubt != "" })
}

// doubted returns the number of changes that could be regressions, if their turns showed them.
func (c Comparison) doubted() int {
	n := 0
	for _, change := range c.Changes {
		if !change.Context && change.doubt != "" {
			n++
		}
	}
	return n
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

// Regressed reports whether there are regressions or failures.
func (c Comparison) Regressed() bool { return len(c.Regressions()) > 0 || len(c.Failures) > 0 }

// AllClear reports whether a regression is ruled out. That needs complete runs that can tell every figure.
func (c Comparison) AllClear() bool { return !c.Regressed() && c.reservation() == "" }

func changes(a, b *Run, target, workload string) []Change {
	var found []Change
	context := slices.ContainsFunc(b.Targets, func(t Target) bool { return t.Baseline == target })
	beside := b.Target(target).Baseline
	if beside != a.Target(target).Baseline {
		beside = ""
	}
	w := b.Target(target).Workload(workload)
	saturated := slices.Contains(a.saturated(), w.Phase) || slices.Contains(b.saturated(), w.Phase)
	for _, f := range b.Target(target).compared(workload) {
		change := Change{Target: target, Workload: workload, Figure: f, Context: context}
		change.doubt = cmp.Or(a.doubtAboutFigure(f, workload, target, beside), b.doubtAboutFigure(f, workload, target, beside))
		change.starved = saturated && !w.Paced && w.Operation == OperationRecords
		first, second := a.Target(target).values(workload, f), b.Target(target).values(workload, f)
		firstRatios, divisor := a.relative(target, beside, workload, f)
		secondRatios, _ := b.relative(target, beside, workload, f)
		switch {
		case len(firstRatios) > 0 && len(secondRatios) > 0:
			first, second = firstRatios, secondRatios
			change.Beside = divisor
		case saturated && !f.used():
			change.Context = true
			change.masked = !context
		}
		change.measure(first, second)
		if change.A.Known() && change.B.Known() && (change.A.Median != 0 || change.B.Median != 0) {
			found = append(found, change)
		}
	}
	return found
}

// relative returns a figure of each round, divided by one that the state of the machine changes in the same way, and
// the name of that divisor. It returns no values if there is no such figure.
func (r *Run) relative(target, baseline, workload string, f Figure) (values []float64, divisor string) {
	switch {
	case f == FigureCPUPerGB, f == FigureCPUPerMillion:
		return r.Target(target).cpuBesideClients(workload), "the clients"
	case f.used():
		return nil, ""
	}
	return r.pairs(target, workload, baseline, workload, f, divide), baseline
}

// cpuBesideClients returns the target's CPU time in each turn, divided by that of the load test. The CPU time for the
// same work can double from one minute to the next, with the batches, caches and neighbours of a busy machine. But the
// clients handle the same bytes at the same time, so their CPU time changes alike.
func (t *Target) cpuBesideClients(workload string) []float64 {
	w := t.Workload(workload)
	if t.Kind == TargetDirect || strings.HasSuffix(w.Kind, "-perf-test") { // Kafka's tools are processes of their own.
		return nil
	}
	var values []float64
	for _, turn := range t.Turns {
		clients := 0.0
		for _, p := range turn.Process {
			clients += p.CPUHarness
		}
		if turn.Phase == w.Phase && clients > 0 {
			values = append(values, turn.CPU()/clients)
		}
	}
	return values
}

// compared returns the figures by which two runs of a workload are compared. Percentiles above p99 are left out,
// because they rest on too few operations, and so is a throughput that the scenario sets. CPU and memory belong to all
// workloads of a phase, so they are compared only with its first workload.
func (t *Target) compared(workload string) []Figure {
	w := t.Workload(workload)
	work, cost := w.work()
	found := []Figure{work, FigureP50, FigureP99}
	if w.Paced {
		found = found[1:]
	}
	first := slices.IndexFunc(t.Workloads, func(other Workload) bool { return other.Phase == w.Phase })
	if t.Workloads[first].Name == workload {
		found = append(found, cost, FigurePeakRSS)
	}
	return found
}

// used reports whether the figure describes the target's processes.
func (f Figure) used() bool { return f.shape().kind >= ofUse }

// margin returns the factor by which the figure must change.
func (c *Change) margin() float64 {
	switch {
	case c.Beside != "" && !c.Figure.used():
		return 1 + ratioMargin
	case c.Figure == FigurePeakRSS, c.Figure.used() && c.starved:
		return 1 + wideMargin
	}
	return 1 + otherMargin
}

// measure compares the rounds of the two runs.
func (c *Change) measure(first, second []float64) {
	c.A, c.B = NewSpread(first), NewSpread(second)
	c.Ratio = c.B.Median / c.A.Median
	c.againstWorse = exceptions(first, second, c.margin())
	c.againstBetter = exceptions(second, first, c.margin())
	if c.Figure.MoreIsBetter() {
		c.againstWorse, c.againstBetter = c.againstBetter, c.againstWorse
	}
}

// looksWorse reports whether the median is worse by more than the margin.
func (c *Change) looksWorse() bool {
	if c.Figure.MoreIsBetter() {
		return c.Ratio < 1/c.margin()
	}
	return c.Ratio > c.margin()
}

// decide sets Tendency. limit is the highest probability with which chance may explain a change.
func (c *Change) decide(limit float64) {
	n, m := c.A.Rounds, c.B.Rounds
	differs := c.Ratio > c.margin() || c.Ratio < 1/c.margin()
	switch {
	case c.doubt != "":
		c.Tendency = Undecided
	case chanceOf(c.againstWorse, n, m) <= limit:
		c.Tendency = Worse
	case chanceOf(c.againstBetter, n, m) <= limit:
		c.Tendency = Better
	case differs:
		c.Tendency = Undecided
		share := float64(min(c.againstWorse, c.againstBetter)) / float64(n*m)
		c.needed = max(roundsFor(share, limit), min(n, m)+1)
	case chanceOf(0, n, m) > limit:
		c.Tendency = Undecided
		c.needed = roundsFor(0, limit)
	default:
		c.Tendency = Same
	}
}

// notes returns the differences between runs besides their figures.
func notes(a, b *Run) []string {
	var found []string
	if a.Scenario.Text != b.Scenario.Text {
		found = append(found, "the runs have different scenarios")
	}
	if a.Tool != b.Tool {
		found = append(found, "the runs used different builds of the load test, whose clients are the measure for CPU time")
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
		if len(side.has.saturated()) > 0 {
			found = append(found, fmt.Sprintf("the machine was the limit in the %s run, in %s", side.word, side.has.saturatedWords()))
		}
		found = append(found, side.has.shortfalls(side.word)...)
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

// shortfalls says what a run has not measured. word is "first" or "second".
func (r *Run) shortfalls(word string) []string {
	var found []string
	for i := range r.Targets {
		for _, w := range r.Targets[i].Workloads {
			d := r.doubtAboutPhase(&r.Targets[i], w.Phase)
			note := fmt.Sprintf("the %s run cannot tell the figures of phase %s (%s)", word, w.Phase, d)
			if d != "" && !slices.Contains(found, note) {
				found = append(found, note)
			}
		}
	}
	if r.Result.Outcome == Incomplete {
		reasons, _ := atMost(r.Result.Reasons, mostReasons, "reasons")
		for _, reason := range reasons {
			found = append(found, fmt.Sprintf("the %s run is incomplete: %s", word, reason))
		}
	}
	return found
}

// Text shows the comparison for a terminal, as Markdown.
func (c Comparison) Text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "**%s**\n", c.headline())
	for _, list := range [][]string{c.Failures, c.open(), c.Notes} {
		if len(list) > 0 {
			fmt.Fprintf(&b, "\n- %s.\n", strings.Join(list, ".\n- "))
		}
	}
	table := Table{Head: []string{"target", "workload", "figure", "first", "second", "second / first", ""}}
	for _, change := range c.Changes {
		table.Rows = append(table.Rows, change.row())
	}
	if len(table.Rows) > 0 {
		fmt.Fprintf(&b, "\nMedians over rounds (least to most). A change counts if it exceeds a margin of %g to %g %%, "+
			"and if chance is ruled out for all figures together.\n\n%s", 100*ratioMargin, 100*wideMargin, table.Markdown())
	}
	return b.String()
}

// headline is the result in a sentence.
func (c Comparison) headline() string {
	switch regressions := len(c.Regressions()); {
	case len(c.Failures) > 0:
		return "FAILED: the verification of the second run failed."
	case regressions > 0:
		return output.Count(regressions, "regression") + " that chance does not explain."
	}
	return cmp.Or(c.reservation(), fmt.Sprintf("No regression in %s.", output.Count(len(c.judged()), "figure")))
}

// reservation says in a sentence why the runs cannot rule out a regression. It is empty if they can.
func (c Comparison) reservation() string {
	switch {
	case len(c.Changes) == 0:
		return "The runs have no figure in common."
	case c.doubted() > 0:
		return fmt.Sprintf("No regression is proven, but the runs cannot tell %d of %s.", c.doubted(), output.Count(c.doubted()+len(c.judged()), "figure"))
	case c.incomplete:
		return "No regression is proven, but a run is incomplete."
	case len(c.judged()) == 0:
		return "The runs have only figures in common that show the brokers and the machine."
	case len(c.open()) > 0:
		return "No regression is proven, but the runs have too few rounds to rule one out."
	case slices.ContainsFunc(c.Changes, func(change Change) bool { return change.masked && change.looksWorse() }):
		return "No regression is proven, but a figure is worse in a phase in which the machine was the limit."
	}
	return ""
}

// open says which figures may hide a regression, and how many rounds would tell. It returns sentences without a full stop.
func (c Comparison) open() []string {
	judged := c.judged()
	limit := falseAlarms / float64(len(judged))
	var blind, suspects []Change
	for _, change := range judged {
		switch {
		case change.Tendency != Undecided:
		case chanceOf(0, change.A.Rounds, change.B.Rounds) > limit:
			blind = append(blind, change)
		case change.looksWorse():
			suspects = append(suspects, change)
		}
	}

	var found []string
	if len(blind) > 0 {
		rounds := roundsFor(0, limit)
		found = append(found, fmt.Sprintf("for %d of %s, even a large change could be chance: each run needs at least %d rounds (run --rounds %d)",
			len(blind), output.Count(len(judged), "figure"), rounds, rounds))
	}
	if len(suspects) > 0 {
		clearest := slices.MinFunc(suspects, func(a, b Change) int { return a.needed - b.needed })
		found = append(found, fmt.Sprintf("for %d of %s, the median is worse, which may be chance: the clearest case (%s, %s, %s) needs %s in each run",
			len(suspects), output.Count(len(judged), "figure"), clearest.Target, clearest.Workload, clearest.Figure.Words(), clearest.neededWords()))
	}
	return found
}

func (c *Change) neededWords() string {
	if c.needed > mostRounds {
		return fmt.Sprintf("more than %d rounds", c.needed-1)
	}
	return fmt.Sprintf("about %d rounds", c.needed)
}

func (c *Change) row() []string {
	show, words := c.Figure.Text, c.Figure.Words()
	if c.Beside != "" {
		show, words = ratioText, words+" beside "+c.Beside
	}
	tendency := string(c.Tendency)
	switch {
	case c.doubt != "":
		tendency = string(CannotTell)
	case c.Tendency == Undecided && c.Context:
		tendency = "not counted"
	case c.Tendency == Undecided && c.needed > 0:
		tendency = "needs " + c.neededWords()
	case c.Context && (c.Tendency == Worse || c.Tendency == Better):
		tendency = strings.ToLower(tendency) + ": brokers or machine"
	}
	return []string{c.Target, c.Workload, words, c.A.text(show), c.B.text(show), ratioText(c.Ratio), tendency}
}
