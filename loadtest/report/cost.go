// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"tiergate/internal/output"
)

// intervalRounds is the number of rounds that medianInterval needs.
const intervalRounds = 6

// cost is what a proxy cost, in the workloads that show it best.
type cost struct {
	run   *Run
	proxy *Target
	// timed shows the added latency, and saturating the throughput. Each is nil if the run has no such workload on both
	// the proxy and its baseline.
	timed, saturating *Workload
}

// cost returns what the first tiergate or external target with a baseline cost. Its proxy is nil if there is nothing to
// say: the run has no such figures, its brokers were simulated, or it failed.
func (r *Run) cost() cost {
	if r.Simulated || r.Result.Outcome == Failed {
		return cost{}
	}
	for i := range r.Targets {
		t := &r.Targets[i]
		if t.Kind != TargetTiergate && t.Kind != TargetExternal {
			continue
		}
		timed := func(w *Workload) bool { return r.Difference(t.Name, t.Baseline, w.Name, FigureP50).Known() }
		c := cost{run: r, proxy: t}
		// At full speed, latency is mostly the time in the client's own queue.
		c.timed = cmp.Or(find(t.Workloads, func(w *Workload) bool { return w.Paced && timed(w) }), find(t.Workloads, timed))
		c.saturating = find(t.Workloads, func(w *Workload) bool { return !w.Paced && c.share(w).Known() })
		if c.timed != nil || c.saturating != nil {
			return c
		}
	}
	return cost{}
}

// added is the median latency that the proxy added.
func (c cost) added() Spread {
	return c.run.Difference(c.proxy.Name, c.proxy.Baseline, c.timed.Name, FigureP50)
}

// share is the proxy's throughput as a share of the baseline's.
func (c cost) share(w *Workload) Spread {
	work, _ := w.work()
	return c.run.Ratio(c.proxy.Name, c.proxy.Baseline, w.Name, work)
}

// sentence is the result of the run, or "". It begins with what the run cannot tell, and has no figure for that, because
// a reader would quote the figure and drop the doubt.
func (c cost) sentence() string {
	if c.proxy == nil {
		return ""
	}
	var latencyDoubt, throughputDoubt string
	var figures []string
	if c.timed != nil {
		latencyDoubt = c.doubt(c.timed, c.added(), 0)
		if latencyDoubt == "" {
			figures = append(figures, c.latency())
		}
	}
	if c.saturating != nil {
		share := c.share(c.saturating)
		throughputDoubt = c.doubt(c.saturating, share, 1)
		if throughputDoubt == "" {
			figures = append(figures, fmt.Sprintf("reached %s of the throughput", percent(share.Median)))
		}
	}
	opening := "In this run"
	if len(figures) > 0 {
		opening = "Compared with " + c.baseline()
	}
	if cpu := c.cpu(); cpu != "" {
		if c.proxy.Kind == TargetExternal {
			cpu += " (with the work for its other clients)"
		}
		figures = append(figures, cpu)
	}

	open := doubted(latencyDoubt, throughputDoubt)
	if open == "" {
		return fmt.Sprintf("%s, %s %s, and this run can tell that from chance.", opening, c.proxy.Name, english.WordSeries(figures, "and"))
	}
	text := fmt.Sprintf("This run cannot tell what %s costs in %s.", c.proxy.Name, open)
	if len(figures) > 0 {
		text += fmt.Sprintf(" %s, %s %s.", opening, c.proxy.Name, english.WordSeries(figures, "and"))
	}
	return text
}

func (c cost) baseline() string {
	if c.run.Target(c.proxy.Baseline).Kind == TargetDirect {
		return "direct connections"
	}
	return c.proxy.Baseline
}

// latency says how the proxy changed the median latency.
func (c cost) latency() string {
	added := c.added().Median
	if added < 0 {
		return fmt.Sprintf("lowered the median latency by %s", FigureP50.Text(-added))
	}
	return fmt.Sprintf("added %s to the median latency", FigureP50.Text(added))
}

// cpu says how much CPU time the proxy used, or is empty if that is unknown or the turns do not show it. At a low rate,
// the time per GB is mostly that of an idle process, so the share of a core says more.
func (c cost) cpu() string {
	w := cmp.Or(c.saturating, c.timed)
	_, figure := w.work()
	s := c.proxy.Spread(w.Name, figure)
	switch {
	case !s.Known(), c.turnsDoubt(w) != "":
		return ""
	case w.Paced:
		return fmt.Sprintf("used %s %% of a core", decimal(100*c.proxy.cores(w.Phase)))
	case figure == FigureCPUPerGB:
		return fmt.Sprintf("used %s CPU seconds per GB", figure.Number(s.Median))
	}
	return fmt.Sprintf("used %s CPU seconds per million %s", figure.Number(s.Median), cmp.Or(w.Operation, "operations"))
}

// doubted names the figures that have a doubt, with the doubts. It is empty if there is none.
func doubted(latency, throughput string) string {
	switch {
	case latency == "" && throughput == "":
		return ""
	case latency == throughput:
		return fmt.Sprintf("latency or throughput (%s)", latency)
	case throughput == "":
		return fmt.Sprintf("latency (%s)", latency)
	case latency == "":
		return fmt.Sprintf("throughput (%s)", throughput)
	}
	return fmt.Sprintf("latency (%s) or throughput (%s)", latency, throughput)
}

// doubt returns why a comparison does not show what the proxy costs, or "". even is its value if the targets are equal.
func (c cost) doubt(w *Workload, s Spread, even float64) string {
	switch {
	case slices.Contains(c.run.throttled(), w.Name):
		return "a broker throttled the clients"
	case c.turnsDoubt(w) != "":
		return string(c.turnsDoubt(w))
	case slices.Contains(c.run.saturated(), w.Phase):
		return "its own machine was the limit"
	case s.Interval == nil:
		return fmt.Sprintf("it has %s, and needs %d", output.Count(s.Rounds, "round"), intervalRounds)
	case s.Interval.Low <= even && even <= s.Interval.High:
		return "the difference may be chance"
	}
	return ""
}

func (c cost) turnsDoubt(w *Workload) doubt {
	return c.run.doubtAbout(w.Name, c.proxy.Name, c.proxy.Baseline)
}

// source names the workloads behind the sentence, with the ranges of their figures. It leaves out a workload whose turns
// do not show the cost, because the true figure may be far outside the range.
func (c cost) source() string {
	var parts []string
	if c.timed != nil && c.turnsDoubt(c.timed) == "" {
		parts = append(parts, fmt.Sprintf("Added latency of workload %s: %s.", c.timed.Name, c.added().explained(FigureP50.Text)))
	}
	if c.saturating != nil && c.turnsDoubt(c.saturating) == "" {
		parts = append(parts, fmt.Sprintf("Throughput of workload %s: %s.", c.saturating.Name, c.share(c.saturating).explained(percent)))
	}
	return strings.Join(parts, " ")
}

// plots returns the plots that show the sentence.
func (c cost) plots() []plot {
	var all []plot
	if c.timed != nil {
		p := c.run.distributionPlot(c.timed.Name)
		p.Title = "Latency of " + c.timed.Name + " by percentile"
		all = append(all, p)
	}
	if c.saturating != nil {
		p := c.run.workPlot(c.saturating.Name)
		p.Title += " of " + c.saturating.Name
		all = append(all, p)
	}
	return all
}
