// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
)

// warning says why the figures must not be quoted, or is empty.
func (r *Run) warning() string {
	if r.Simulated {
		return "The figures mean nothing: the brokers are simulated, and share one process with the clients. Only the verification counts."
	}
	var all []string
	if len(r.saturated()) > 0 {
		all = append(all, fmt.Sprintf("The load test's own machine was the limit in %s: its CPUs were at least %s busy. "+
			"Throughput and latency there show this machine more than the proxy.", r.saturatedWords(), percent(saturation)))
	}
	for _, phase := range r.brief() {
		all = append(all, fmt.Sprintf("The turns of phase %s took less than %v, so its figures mean little.", phase, shortestTurn))
	}
	switch {
	case len(r.throttled()) > 0:
		all = append(all, "A broker throttled the clients because of a quota, so these workloads do not show what a "+
			"proxy costs: "+strings.Join(r.throttled(), ", ")+".")
	case r.Rounds == 1 && len(r.ratioSections()) > 0:
		all = append(all, "The ratios mean nothing: one round cannot tell a difference from noise.")
	}
	return strings.Join(all, " ")
}

// throttled returns the names of the workloads that a broker has throttled.
func (r *Run) throttled() []string {
	return r.workloadsWhere(func(w Workload) bool { return w.Counts().Throttled > 0 })
}

// shortestTurn is the measured time below which a turn mostly shows how its clients start and stop.
const shortestTurn = 250 * time.Millisecond

// brief returns the phases in which the median turn of some target was shorter than shortestTurn.
func (r *Run) brief() []string { return r.phasesWhere((*Target).brief) }

// phasesWhere returns the phases in which a condition holds for some target.
func (r *Run) phasesWhere(holds func(t *Target, phase string) bool) []string {
	var phases []string
	for _, names := range r.phases() {
		phase := r.any(names[0]).Phase
		if find(r.Targets, func(t *Target) bool { return holds(t, phase) }) != nil {
			phases = append(phases, phase)
		}
	}
	return phases
}

func (t *Target) brief(phase string) bool {
	return t.medianTurn(phase, func(turn Turn) float64 { return turn.Seconds }) < shortestTurn.Seconds()
}

// saturation is the share of busy CPU time from which the machine is the limit. It is below 1, because clients and proxy
// wait for each other, and so leave short gaps even on a machine that is too small for them.
const saturation = 0.85

// saturated returns the phases in which the machine was the limit in the median turn of some target.
func (r *Run) saturated() []string {
	return r.phasesWhere(func(t *Target, phase string) bool { return t.machineBusy(phase) >= saturation })
}

// saturatedWords names the phases of saturated, or counts them if they are many.
func (r *Run) saturatedWords() string {
	phases := r.saturated()
	switch {
	case len(phases) == 1:
		return "phase " + phases[0]
	case len(phases) <= mostNames:
		return "the phases " + english.WordSeries(phases, "and")
	}
	return fmt.Sprintf("%d of %d phases", len(phases), len(r.phases()))
}

// machineBusy returns the median of Turn.MachineBusy in a phase, or NaN.
func (t *Target) machineBusy(phase string) float64 {
	return t.medianTurn(phase, func(turn Turn) float64 { return turn.MachineBusy })
}

// medianTurn returns the median of a value over the turns of a phase, or NaN.
func (t *Target) medianTurn(phase string, value func(Turn) float64) float64 {
	var values []float64
	for _, turn := range t.Turns {
		if turn.Phase == phase {
			values = append(values, value(turn))
		}
	}
	return NewSpread(values).Median
}
