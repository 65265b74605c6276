// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"fmt"

	"tiergate/loadtest/report"
)

// ending is what has ended a turn, if it has not lasted as long as planned.
type ending int

const (
	// endedByLoad means that all workloads have ended without an error.
	endedByLoad ending = iota
	// endedByLimit means that a producer has used up its allowance.
	endedByLimit
	// endedByRun means that the run was interrupted or has failed, which the report says anyway.
	endedByRun
)

// account compares a turn that has ended with its scenario. Whatever the turn has left out makes the run incomplete.
func (u *turn) account(why ending) {
	partial := u.phase.lacksFaults
	lacks := func(problem string, cutOff bool) {
		if problem == "" {
			return
		}
		partial = true
		if !cutOff || why != endedByRun { // Any other problem may be why the run has failed.
			u.note(problem)
		}
	}
	lacks(u.accountForTime(why), true)
	for _, j := range u.jobs {
		lacks(u.accountForChurn(j), true)
	}
	if u.faults != nil {
		for _, t := range u.faults.tallies {
			lacks(t.problem, t.cutOff)
		}
	}

	if partial {
		u.markTurn("partial", "this turn has ended early, or has lacked a fault")
	}
	if u.slowed.Load() {
		u.markTurn("slowed", "the write limit has slowed the producers of this turn down")
		u.remark("producers of phase %s were slowed down, so that the limit on writes lasts for the whole turn; "+
			"for full speed, raise --write-limit", u.phase.Name)
	}
}

// accountForTime says why the measured time was shorter than the scenario allows. If the scenario allows what has
// happened, accountForTime only adds a note to the report.
func (u *turn) accountForTime(why ending) (problem string) {
	p := u.phase
	limited := fmt.Sprintf("turns of phase %s ended early, to stay within the limit on writes; for longer turns, raise --write-limit", p.Name)
	switch {
	case u.wholeDuration && !u.wholeWarmUp:
		u.remark("warm-ups of phase %s ended early, to stay within the limit on writes", p.Name)
	case u.wholeDuration, why == endedByLoad && p.givenWork() && u.hasBegun():
	case why != endedByLimit:
		return fmt.Sprintf("phase %s, round %d, target %s: the workloads ended before the measured time did", p.Name, u.round, u.target.spec.Name)
	case p.MayEndEarly:
		u.remark("%s", limited)
	case p.hasEvents():
		return limited
	default:
		return limited + "; to accept short turns, give the phase may_end_early: true"
	}
	return ""
}

// accountForChurn says why a job of group-churn has replaced no member. If the measured time had room for a change, that
// is not the scenario's fault, and accountForTime reports a turn that was cut short.
func (u *turn) accountForChurn(j job) (problem string) {
	r, ok := j.(*recordsJob)
	if !ok || r.group == nil || r.group.changed || r.spec.every() <= u.phase.Duration {
		return ""
	}
	return fmt.Sprintf("phase %s: the members of %s never changed, because every is %s, and the measured time is %s",
		u.phase.Name, r.spec.Name, r.spec.every(), u.phase.Duration)
}

// markTurn adds a mark that describes the whole turn: see report.Mark. A turn that has not begun is not in the report.
func (u *turn) markTurn(kind, text string) {
	if u.hasBegun() {
		u.mark(report.Mark{At: u.began, Kind: kind, Target: u.target.spec.Name, Text: text})
	}
}
