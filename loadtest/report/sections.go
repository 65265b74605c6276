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
	return fmt.Sprintf("%s: %s of %s", text, r.roundsWords(), output.Count(len(r.Targets), "target"))
}

// roundsWords gives the planned rounds, as a range if the phases differ.
func (r *Run) roundsWords() string {
	fewest := r.Rounds
	for _, name := range r.workloadNames() {
		fewest = min(fewest, cmp.Or(r.any(name).Planned, r.Rounds))
	}
	if fewest < r.Rounds {
		return fmt.Sprintf("%d to %d rounds", fewest, r.Rounds)
	}
	return output.Count(r.Rounds, "round")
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
	parts := []string{cmp.Or(e.CPU, "unknown CPU"), output.Count(e.Cores, "core")}
	if e.Memory > 0 {
		parts = append(parts, decimal(float64(e.Memory)/(1<<30))+" GiB of memory")
	}
	parts = append(parts, strings.TrimSpace(e.System+" "+e.Kernel))
	if e.Congestion != "" {
		parts = append(parts, e.Congestion+" congestion control")
	}
	parts = append(parts, e.Go)
	for _, s := range e.Software {
		version := s.Version
		if strings.HasPrefix(s.Name, "cluster ") {
			version = "(" + version + ")" // It is a description, with commas of its own.
		}
		parts = append(parts, s.Name+" "+version)
	}
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), ", ")
}

// Words is the outcome in a sentence.
func (o Outcome) Words() string {
	switch o {
	case Passed:
		return "Passed: no check failed."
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
