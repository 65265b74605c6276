// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"tiergate/internal/output"
)

// These constants limit the length of the summary. The full report has the rest.
const (
	mostReasons     = 8
	mostSummaryRows = 10
)

// Summary is the report in a few lines of plain text that fit a terminal of 80 columns.
func Summary(r *Run) string {
	var s screen
	s.paragraph(r.title() + ", " + duration(r.Seconds))
	s.paragraph(r.cost().sentence())
	s.paragraph(r.cost().source())
	s.paragraph(r.warning())
	s.paragraph(r.outcome())
	reasons, more := atMost(r.Result.Reasons, mostReasons, "reasons")
	s.list(reasons)
	s.paragraph(more)
	summary := r.summary()
	for _, item := range summary.Items {
		s.paragraph(item)
	}
	tables := summary.Tables
	if len(r.Targets) == 0 { // the tables are all that was measured
		tables = slices.DeleteFunc(slices.Clone(r.Tables), func(t Table) bool { return t.Detail || len(t.Rows) == 0 })
	}
	for _, t := range tables {
		s.paragraph(t.Title)
		s.table(t)
	}
	notes, more := atMost(r.notes(), mostReasons, "notes")
	for _, note := range notes {
		s.paragraph(note)
	}
	s.paragraph(more)
	return s.String()
}

// summary is what the terminal and the top of the page show below the result.
func (r *Run) summary() section {
	s := section{Items: []string{r.verified(), r.verdicts()}}
	if !r.Simulated {
		s.Items = append(s.Items, r.longestPause())
		s.Tables = slices.DeleteFunc([]Table{r.mainFigures(), r.usage()}, func(t Table) bool { return len(t.Rows) == 0 })
	}
	s.Items = slices.DeleteFunc(s.Items, func(item string) bool { return item == "" })
	return s
}

// notes returns Run.Notes as sentences, and says how well the records of each workload compressed.
func (r *Run) notes() []string {
	notes := output.Texts(r.Notes, func(note string) string { return "Note: " + note + "." })
	if r.Simulated {
		return notes
	}

	for _, name := range r.workloadNames() {
		t := find(r.Targets, func(t *Target) bool { return t.Spread(name, FigureCompression).Known() })
		if t != nil {
			notes = append(notes, fmt.Sprintf("Note: the records of %s compress %.1f times. "+
				"Throughput counts their bytes before compression.", name, t.Spread(name, FigureCompression).Median))
		}
	}
	return notes
}

// atMost returns the first n of a list, and a sentence about the others if there are any.
func atMost[T any](all []T, n int, what string) (first []T, more string) {
	if len(all) <= n {
		return all, ""
	}
	return all[:n], fmt.Sprintf("These are the first %d of %s %s.", n, output.Grouped(len(all)), what)
}

// outcome is the outcome in words. A run passes by its medians, so it also says how many bounds remain open.
func (r *Run) outcome() string {
	text := r.Result.Outcome.Words()
	if open := r.countBounds(CannotTell); open > 0 && r.Result.Outcome == Passed {
		text += fmt.Sprintf(" For %d of %s, the median is within the limit, but that may be chance.", open, output.Count(len(r.Bounds), "bound"))
	}
	return text
}

func (r *Run) countBounds(v Verdict) int {
	n := 0
	for _, b := range r.Bounds {
		if r.Check(b).Verdict == v {
			n++
		}
	}
	return n
}

// verdicts counts the bounds by their verdicts, in a sentence; "" if there is no bound.
func (r *Run) verdicts() string {
	if len(r.Bounds) == 0 {
		return ""
	}
	return fmt.Sprintf("Bounds: %d met, %d missed, %d cannot tell.", r.countBounds(Held), r.countBounds(Missed), r.countBounds(CannotTell))
}

// longestPause names the longest pause of all clients under faults; "" if there was no fault.
func (r *Run) longestPause() string {
	text, longest := "", 0.0
	for i := range r.Targets {
		t := &r.Targets[i]
		for _, w := range t.Workloads {
			if pause := t.Spread(w.Name, FigurePause).Max; pause > longest {
				text, longest = fmt.Sprintf("The longest pause of a client under faults was %s (%s, %s).", FigurePause.Text(pause), t.Name, w.Name), pause
			}
		}
	}
	return text
}

// mainFigures has work and latency of the first workloads on tiergate and on direct connections, or on all targets if
// the run has no tiergate.
func (r *Run) mainFigures() Table {
	wanted := func(t *Target) bool { return t.Kind == TargetTiergate || t.Kind == TargetDirect }
	if find(r.Targets, func(t *Target) bool { return t.Kind == TargetTiergate }) == nil {
		wanted = everyTarget
	}
	table, rows := r.rowsOf(r.workloadNames(), wanted)
	rows, table.Title = atMost(rows, mostSummaryRows, "rows")
	table.Rows = table.Rows[:len(rows)]
	table.column("work", rows, func(row row) (string, bool) {
		work, _ := r.any(row.workload).work()
		s := row.target.Spread(row.workload, work)
		return work.Text(s.Median), s.Known()
	})
	table.column(relativeHead(rows), rows, func(row row) (string, bool) {
		w := row.target.Workload(row.workload)
		work, _ := w.work()
		s := r.Ratio(row.target.Name, row.target.Baseline, row.workload, work)
		if w.Paced && s.Known() {
			return none, false // The ratio is 1 by construction.
		}
		return r.comparedCell(row, s, ratioText)
	})
	table.column("p50 ms", rows, func(row row) (string, bool) { return row.target.cell(row.workload, FigureP50) })
	table.column("p99 ms", rows, func(row row) (string, bool) { return row.target.cell(row.workload, FigureP99) })
	table.Title = strings.TrimSpace("Medians over rounds. " + table.Title)
	return table
}

// comparedCell shows how a row compares with its baseline, unless the turns cannot tell.
func (r *Run) comparedCell(row row, s Spread, show func(float64) string) (text string, known bool) {
	if s.Known() && r.doubtAbout(row.workload, row.target.Name, row.target.Baseline) != "" {
		return string(CannotTell), true
	}
	return s.estimate(show), s.Known()
}

// relativeHead is the heading of the work of each row, divided by that of its baseline.
func relativeHead(rows []row) string {
	var baselines []string
	for _, row := range rows {
		if name := row.target.Baseline; name != "" && !slices.Contains(baselines, name) {
			baselines = append(baselines, name)
		}
	}
	if len(baselines) == 1 {
		return "work / " + baselines[0]
	}
	return "work / its baseline"
}

// usage has the CPU time and memory of tiergate and of external targets in the first phases.
func (r *Run) usage() Table {
	table := Table{Head: []string{"phase", "target", "CPU, % of a core", "CPU s/GB", "peak MiB"}}
	for _, names := range r.phases() {
		for i := range r.Targets {
			t := &r.Targets[i]
			w := find(t.Workloads, func(w *Workload) bool { return slices.Contains(names, w.Name) })
			if t.Kind != TargetTiergate && t.Kind != TargetExternal || w == nil {
				continue
			}

			perGB := none
			if w.ByBytes() {
				perGB, _ = t.cell(w.Name, FigureCPUPerGB)
			}
			if peak, ok := t.cell(w.Name, FigurePeakRSS); ok {
				table.Rows = append(table.Rows, []string{w.Phase, t.Name, decimal(100 * t.cores(w.Phase)), perGB, peak})
			} else if t.Kind == TargetExternal {
				table.Rows = append(table.Rows, []string{w.Phase, t.Name, "unknown", "unknown", "unknown"})
			}
		}
	}

	table.Rows, table.Title = atMost(table.Rows, mostSummaryRows, "rows")
	table.Title = strings.TrimSpace("What the proxy used. " + table.Title)
	return table
}

// cores returns how many cores the target kept busy in a phase, as the median of its turns.
func (t *Target) cores(phase string) float64 {
	var values []float64
	for _, turn := range t.Turns {
		if cores := known(turn.CPU() / turn.Seconds); turn.Phase == phase && !math.IsNaN(cores) {
			values = append(values, cores)
		}
	}
	return NewSpread(values).Median
}
