// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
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

// sentence is the result of the run in one sentence, or "".
func (c cost) sentence() string {
	if c.proxy == nil {
		return ""
	}
	var parts []string
	if c.timed != nil {
		if added := c.added().Median; added < 0 {
			parts = append(parts, fmt.Sprintf("lowered the median latency by %s", FigureP50.Text(-added)))
		} else {
			parts = append(parts, fmt.Sprintf("added %s to the median latency", FigureP50.Text(added)))
		}
	}
	if c.saturating != nil {
		parts = append(parts, fmt.Sprintf("reached %s of the throughput", percent(c.share(c.saturating).Median)))
	}
	if cpu := c.cpu(); cpu != "" {
		parts = append(parts, cpu)
	}
	baseline := c.proxy.Baseline
	if c.run.Target(baseline).Kind == TargetDirect {
		baseline = "direct connections"
	}
	return fmt.Sprintf("Compared with %s, %s %s, %s.", baseline, c.proxy.Name, enumerate(parts), c.certainty())
}

// cpu says how much CPU time the proxy used, or is empty if that is unknown. At a low rate, the time per GB is mostly
// that of an idle process, so the share of a core says more.
func (c cost) cpu() string {
	w := cmp.Or(c.saturating, c.timed)
	_, figure := w.work()
	s := c.proxy.Spread(w.Name, figure)
	switch {
	case !s.Known():
		return ""
	case w.Paced:
		return fmt.Sprintf("used %s %% of a core", decimal(100*c.proxy.cores(w.Phase)))
	case figure == FigureCPUPerGB:
		return fmt.Sprintf("used %s CPU seconds per GB", figure.Number(s.Median))
	}
	return fmt.Sprintf("used %s CPU seconds per million %s", figure.Number(s.Median), cmp.Or(w.Operation, "operations"))
}

// certainty is the clause that says whether the run can tell the differences.
func (c cost) certainty() string {
	var latency, throughput string
	if c.timed != nil {
		latency = c.doubt(c.timed, c.added(), 0)
	}
	if c.saturating != nil {
		throughput = c.doubt(c.saturating, c.share(c.saturating), 1)
	}
	const cannot = "but this run cannot tell the cost in "
	switch {
	case latency == "" && throughput == "":
		return "and this run can tell that from chance"
	case latency == throughput:
		return fmt.Sprintf(cannot+"latency or throughput (%s)", latency)
	case throughput == "":
		return fmt.Sprintf(cannot+"latency (%s)", latency)
	case latency == "":
		return fmt.Sprintf(cannot+"throughput (%s)", throughput)
	}
	return fmt.Sprintf(cannot+"latency (%s) or throughput (%s)", latency, throughput)
}

// doubt returns why a comparison does not show what the proxy costs, or "". even is its value if the targets are equal.
func (c cost) doubt(w *Workload, s Spread, even float64) string {
	switch {
	case slices.Contains(c.run.throttled(), w.Name):
		return "a broker throttled the clients"
	case slices.Contains(c.run.saturated(), w.Phase):
		return "its own machine was the limit"
	case s.Interval == nil:
		return fmt.Sprintf("it has %s, and needs %d", count(s.Rounds, "round"), intervalRounds)
	case s.Interval.Low <= even && even <= s.Interval.High:
		return "the difference may be chance"
	}
	return ""
}

// source names the workloads behind the sentence, with the ranges of their figures.
func (c cost) source() string {
	var parts []string
	if c.timed != nil {
		parts = append(parts, fmt.Sprintf("Added latency of workload %s: %s.", c.timed.Name, c.added().explained(FigureP50.Text)))
	}
	if c.saturating != nil {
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
