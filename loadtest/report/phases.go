// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// workloadNames returns the names of all workloads, in the order of the targets.
func (r *Run) workloadNames() []string { return r.workloadsWhere(func(Workload) bool { return true }) }

// workloadsWhere returns the names of the workloads for which a condition holds in some target, each once.
func (r *Run) workloadsWhere(holds func(Workload) bool) []string {
	var names []string
	for _, t := range r.Targets {
		for _, w := range t.Workloads {
			if holds(w) && !slices.Contains(names, w.Name) {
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
			if c.figure == work && row.target.Workload(row.workload).Paced {
				return none, false // The ratio is 1 by construction.
			}
			s := c.of(row.target.Name, row.target.Baseline, row.workload, c.figure)
			return r.comparedCell(row, s, c.show)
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
