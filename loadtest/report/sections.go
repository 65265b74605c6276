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

	"tiergate/internal/number"
)

// section is a part of the report, for terminals and browsers.
type section struct {
	Title string
	Text  string
	// Items are sentences in a list, below the text.
	Items  []string
	Tables []Table
	// Plots are the names of groups of plots.
	Plots []string
	// Folded is set if the page shows the section only after a click.
	Folded bool
	// Phase is set if the title is a phase name from the scenario.
	Phase bool
}

// headline is the text above all sections: one sentence a line, with full stops.
func (r *Run) headline() []string {
	lines := []string{r.Started.UTC().Format("2006-01-02 15:04 UTC") + ", " + r.extent() + ".", r.usedEnvironment().words() + "."}
	if len(r.Targets) == 0 {
		return lines
	}
	return append(lines, "Figures are medians over rounds; max, longest and peak are the highest value of any round. "+
		"A ratio compares two targets in the same round. Square brackets have the 95 % confidence interval, which needs six rounds; parentheses have the least and the most.")
}

// extent says how long the run took, and how much it measured.
func (r *Run) extent() string {
	text := fmt.Sprintf("%s, with load test %s", duration(r.Seconds), cmp.Or(r.Tool, "of an unknown version"))
	if len(r.Targets) == 0 {
		return text
	}
	return fmt.Sprintf("%s: %s of %s", text, count(r.Rounds, "round"), count(len(r.Targets), "target"))
}

func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return number.Grouped(n) + " " + what + "s"
}

// usedEnvironment returns the environment without the other proxies that are installed but did not run.
func (r *Run) usedEnvironment() Environment {
	var ran []string
	for _, t := range r.Targets {
		ran = append(ran, string(t.Kind))
		if t.Kind == TargetTiergate && strings.Contains(t.Text, "behind HAProxy") {
			ran = append(ran, string(TargetHAProxy))
		}
	}
	for _, t := range r.Tables {
		ran = append(ran, slices.Concat(t.Rows...)...)
	}
	e := r.Environment
	e.Software = slices.DeleteFunc(slices.Clone(e.Software), func(s Software) bool {
		kind := TargetKind(strings.ToLower(s.Name))
		return (kind == TargetHAProxy || kind == TargetNginx) && !slices.Contains(ran, string(kind))
	})
	return e
}

// words describes the machine in one line.
func (e Environment) words() string {
	parts := []string{cmp.Or(e.CPU, "unknown CPU"), count(e.Cores, "core")}
	if e.Memory > 0 {
		parts = append(parts, decimal(float64(e.Memory)/(1<<30))+" GiB of memory")
	}
	parts = append(parts, strings.TrimSpace(e.System+" "+e.Kernel))
	if e.Congestion != "" {
		parts = append(parts, e.Congestion+" congestion control")
	}
	parts = append(parts, e.Go)
	for _, s := range e.Software {
		parts = append(parts, s.Name+" "+s.Version)
	}
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), ", ")
}

// Words is the outcome in a sentence.
func (o Outcome) Words() string {
	switch o {
	case Passed:
		return "Passed: everything was measured, and no check failed."
	case Failed:
		return "FAILED."
	case Incomplete:
		return "Incomplete: no check failed, but not everything was measured."
	}
	return "No result."
}

// sections returns the report without the headline and the result.
func (r *Run) sections() []section {
	all := []section{{Title: "Notes", Items: r.notes()}, r.boundsSection()}
	for _, names := range r.phases() {
		all = append(all, r.phaseSection(names))
	}
	all = append(all, section{Title: "CPU and memory", Plots: []string{usagePlots}}, section{Title: "Metrics of the proxies", Plots: []string{metricsPlots}, Folded: true})
	all = append(all, r.tableSections()...)
	all = append(all,
		section{Title: "Verification", Tables: []Table{r.verifiedTable()}},
		section{Title: "Injected faults", Text: "The page report.html has each of them, with its time since the start of the run.", Tables: []Table{r.markCounts(), r.marksTable()}},
		section{Title: "Targets", Tables: []Table{r.targetsTable()}},
	)
	return withContent(all)
}

// tableSections returns a section for each of Run.Tables.
func (r *Run) tableSections() []section {
	var all []section
	for _, t := range r.Tables {
		all = append(all, section{Title: t.Title, Text: t.Text, Items: t.Items, Tables: []Table{t}})
	}
	return all
}

// withContent removes tables without rows, and then the sections that have only a title and a text.
func withContent(all []section) []section {
	for i := range all {
		all[i].Tables = slices.DeleteFunc(all[i].Tables, func(t Table) bool { return len(t.Rows) == 0 })
	}
	return slices.DeleteFunc(all, func(s section) bool { return len(s.Tables)+len(s.Plots)+len(s.Items) == 0 })
}

// printed removes what only the page shows: plots, and tables of details.
func printed(all []section) []section {
	for i := range all {
		all[i].Plots = nil
		all[i].Tables = slices.DeleteFunc(all[i].Tables, func(t Table) bool { return t.Detail })
	}
	return withContent(all)
}

func upperFirst(s string) string { return strings.ToUpper(s[:1]) + s[1:] }

// workloadNames returns the names of all workloads, in the order of the targets.
func (r *Run) workloadNames() []string {
	var names []string
	for _, t := range r.Targets {
		for _, w := range t.Workloads {
			if !slices.Contains(names, w.Name) {
				names = append(names, w.Name)
			}
		}
	}
	return names
}

// any returns the workload of that name of the first target that has it.
func (r *Run) any(workload string) *Workload {
	for i := range r.Targets {
		if w := r.Targets[i].Workload(workload); w != nil {
			return w
		}
	}
	return nil
}

// phases returns the names of the workloads of each phase.
func (r *Run) phases() [][]string {
	var all [][]string
	at := map[string]int{}
	for _, name := range r.workloadNames() {
		phase := r.any(name).Phase
		if _, ok := at[phase]; !ok {
			at[phase] = len(all)
			all = append(all, nil)
		}
		all[at[phase]] = append(all[at[phase]], name)
	}
	return all
}

// phaseTitle names the phase of these workloads, and its workload if there is only one.
func (r *Run) phaseTitle(names []string) string {
	phase := r.any(names[0]).Phase
	if len(names) > 1 || names[0] == phase {
		return phase
	}
	return strings.TrimPrefix(phase+": "+names[0], ": ")
}

// phaseSection shows the workloads of a phase.
func (r *Run) phaseSection(names []string) section {
	s := section{Title: r.phaseTitle(names), Plots: names, Phase: true}
	if len(names) == 1 {
		s.Text = r.sentences(names[0])
		s.Tables = []Table{r.figuresTable(names, figuresOf(ofWork, ofLatency, ofUse)), r.ratiosTable(names), r.callsTable(names)}
		return s
	}
	s.Text = fmt.Sprintf("%d workloads at the same time. CPU and memory are those of all of them together.", len(names))
	for _, name := range names {
		s.Items = append(s.Items, strings.TrimSpace(name+": "+r.sentences(name)))
	}
	s.Tables = []Table{r.figuresTable(names, figuresOf(ofWork, ofLatency)), r.ratiosTable(names), r.usedTable(names, figuresOf(ofUse))}
	return s
}

// sentences describes a workload, for each group of targets if it is not the same on all.
func (r *Run) sentences(workload string) string {
	var texts []string
	on := map[string][]string{}
	for i := range r.Targets {
		if w := r.Targets[i].Workload(workload); w != nil {
			if _, ok := on[w.Text]; !ok {
				texts = append(texts, w.Text)
			}
			on[w.Text] = append(on[w.Text], r.Targets[i].Name)
		}
	}
	var all []string
	for _, text := range texts {
		switch {
		case text == "":
		case len(texts) == 1:
			all = append(all, upperFirst(text)+".")
		default:
			all = append(all, fmt.Sprintf("On %s: %s.", strings.Join(on[text], " and "), text))
		}
	}
	if latency := r.any(workload).Latency; latency != "" {
		all = append(all, "Latency is "+latency+".")
	}
	return strings.Join(all, " ")
}

// rowsOf returns a table with a row for each workload of each target for which wanted is true.
func (r *Run) rowsOf(names []string, wanted func(*Target) bool) (table Table, rows []row) {
	if len(names) > 1 {
		table.Head = []string{"workload"}
	}
	table.Head = append(table.Head, "target")
	for _, name := range names {
		for i := range r.Targets {
			t := &r.Targets[i]
			if t.Workload(name) == nil || !wanted(t) {
				continue
			}
			rows = append(rows, row{t, name})
			cells := []string{t.Name}
			if len(names) > 1 {
				cells = []string{name, t.Name}
			}
			table.Rows = append(table.Rows, cells)
		}
	}
	return table, rows
}

// row identifies a row of a table.
type row struct {
	target   *Target
	workload string
}

// column adds a column unless it is empty. cell returns false if a row has no value.
func (t *Table) column(head string, rows []row, cell func(row) (string, bool)) {
	column := make([]string, len(rows))
	some := false
	for i := range rows {
		text, known := cell(rows[i])
		column[i] = text
		some = some || known
	}
	if !some {
		return
	}
	t.Head = append(t.Head, head)
	for i := range column {
		t.Rows[i] = append(t.Rows[i], column[i])
	}
}

func everyTarget(*Target) bool { return true }

// figuresTable has a row for each workload and target, and a column for each figure that
// one of them has.
func (r *Run) figuresTable(names []string, figures []Figure) Table {
	table, rows := r.rowsOf(names, everyTarget)
	for _, f := range figures {
		table.column(r.head(names, f), rows, func(row row) (string, bool) {
			if _, cost := r.any(row.workload).work(); f == FigureCPUPerGB && f != cost {
				return none, false
			}
			return row.target.cell(row.workload, f)
		})
	}
	return table
}

// callsTable shows the system calls and events of each target, relative to the work of a workload.
func (r *Run) callsTable(names []string) Table {
	table := r.figuresTable(names, figuresOf(ofCalls))
	if len(table.Head) == 1 {
		return Table{}
	}
	table.Rows = slices.DeleteFunc(table.Rows, func(row []string) bool { return r.Target(row[0]).Kind == TargetDirect })
	table.Head[0] = "per 1,000 " + r.any(names[0]).Operation
	if work, _ := r.any(names[0]).work(); work == FigureThroughput {
		table.Head[0] = "per GB"
	}
	return table
}

// cell shows a figure, and reports whether it is known.
func (t *Target) cell(workload string, f Figure) (string, bool) {
	s := t.Spread(workload, f)
	v := s.Median
	if f == FigureMax || f == FigurePause || f == FigurePeakRSS {
		v = s.Max
	}
	if !s.Known() || v == 0 && (f == FigureThroughput || f == FigureRate) {
		return none, s.Known() && f == FigureRate
	}
	return f.Number(v), true
}

// usedTable has a row for each target with the usage of its processes for all workloads together.
func (r *Run) usedTable(names []string, figures []Figure) Table {
	table := Table{Head: []string{"target"}}
	var rows []row
	for i := range r.Targets {
		t := &r.Targets[i]
		// All workloads have the same figures, so the first one of the target is used.
		at := slices.IndexFunc(names, func(name string) bool { return t.Workload(name) != nil })
		if at >= 0 && t.Kind != TargetDirect {
			rows = append(rows, row{t, names[at]})
			table.Rows = append(table.Rows, []string{t.Name})
		}
	}
	for _, f := range figures {
		table.column(r.head(names, f), rows, func(row row) (string, bool) { return row.target.cell(row.workload, f) })
	}
	if len(table.Head) == 1 {
		return Table{}
	}
	return table
}

// head is the heading of a figure's column.
func (r *Run) head(names []string, f Figure) string {
	what := cmp.Or(r.any(names[0]).Operation, "operations")
	for _, name := range names {
		if r.any(name).Operation != what {
			what = "operations"
		}
	}
	return strings.Replace(f.shape().head, "%s", what, 1)
}

// ratiosTable compares each target with its baseline in the same round.
func (r *Run) ratiosTable(names []string) Table {
	signed := func(us float64) string {
		if us >= 0 {
			return "+" + decimal(us/1e3)
		}
		return decimal(us / 1e3)
	}
	columns := []struct {
		head   string
		figure Figure
		of     func(target, against, workload string, f Figure) Spread
		show   func(float64) string
	}{
		{"throughput", FigureThroughput, r.Ratio, ratioText},
		{"operations", FigureRate, r.Ratio, ratioText},
		{"p50", FigureP50, r.Ratio, ratioText},
		{"added p50, ms", FigureP50, r.Difference, signed},
		{"p99", FigureP99, r.Ratio, ratioText},
		{"added p99, ms", FigureP99, r.Difference, signed},
		{"CPU per GB", FigureCPUPerGB, r.Ratio, ratioText},
		{"CPU per operation", FigureCPUPerMillion, r.Ratio, ratioText},
		{"throughput / best", FigureThroughput, r.toBest, ratioText},
		{"operations / best", FigureRate, r.toBest, ratioText},
		{"CPU / best", FigureCPUPerGB, r.toBest, ratioText},
		{"CPU / best", FigureCPUPerMillion, r.toBest, ratioText},
	}
	table, rows := r.rowsOf(names, func(t *Target) bool { return t.Baseline != "" })
	table.column("compared with", rows, func(row row) (string, bool) { return row.target.Baseline, true })
	labels := len(table.Head)
	for _, c := range columns {
		table.column(c.head, rows, func(row row) (string, bool) {
			work, cost := r.any(row.workload).work()
			if c.figure.shape().kind != ofLatency && c.figure != work && c.figure != cost {
				return none, false
			}
			s := c.of(row.target.Name, row.target.Baseline, row.workload, c.figure)
			return s.estimate(c.show), s.Known()
		})
	}
	// The baseline need not have every workload.
	table.Rows = slices.DeleteFunc(table.Rows, func(cells []string) bool {
		return !slices.ContainsFunc(cells[labels:], func(cell string) bool { return cell != none })
	})
	return table
}

// toBest compares a target with the best one, if there are three proxies or more.
func (r *Run) toBest(target, _, workload string, f Figure) Spread {
	var proxies []string
	for i := range r.Targets {
		if t := &r.Targets[i]; t.Kind != TargetDirect && t.Workload(workload) != nil {
			proxies = append(proxies, t.Name)
		}
	}
	if len(proxies) < 3 {
		return NewSpread(nil)
	}
	return r.Ratio(target, r.best(workload, f, proxies), workload, f)
}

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
			s.Text = "A comparison is held or missed if its whole 95 % confidence interval [in brackets] is; an interval needs six rounds. The result of the run goes by the medians."
		}
	}
	s.Tables = []Table{t}
	return s
}

// opponents names the targets that bounds compare with.
func opponents(all []Checked) string {
	var names []string
	for _, c := range all {
		names = append(names, cmp.Or(c.Against, none))
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}

// words returns the verdict. If the verdict is open and the median misses the bound, it says so, because that fails the
// run.
func (c Checked) words() string {
	switch {
	case math.IsNaN(c.Value):
		return "not measured"
	case c.Verdict == CannotTell && !c.Held:
		return string(CannotTell) + ", median missed"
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
			table.Rows[i] = append(table.Rows[i], number.Grouped(*c.of(&rows[i])))
		}
	}
	return table
}

func (r *Run) marksTable() Table {
	t := Table{Detail: true, Head: []string{"from", "until", "kind", "target", "event"}}
	for _, m := range r.Marks {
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
	for _, m := range r.Marks {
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
