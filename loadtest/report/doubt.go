// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"cmp"
	"slices"
)

// doubt says why the turns of a phase do not show what the scenario asks for. It is empty if they do.
type doubt string

const (
	tooShort   doubt = "its turns were too short"
	partial    doubt = "a turn ended early or lacked a fault"
	slowedDown doubt = "the write limit slowed its producers down"
)

// These kinds of marks are part of the format of report.json. Package load writes them.
const (
	markPartial = "partial"
	markSlowed  = "slowed"
)

// faultMarks returns the marks without those that describe a turn.
func (r *Run) faultMarks() []Mark {
	return slices.DeleteFunc(slices.Clone(r.Marks), func(m Mark) bool { return m.Kind == markPartial || m.Kind == markSlowed })
}

// doubtAbout returns the doubt about a workload on some targets. Unknown names are ignored.
func (r *Run) doubtAbout(workload string, targets ...string) doubt {
	return r.firstDoubt(r.doubtAboutPhase, workload, targets)
}

// doubtAboutFigure is doubtAbout for one figure. Stalled clients do not read during the warm-up, and their measured time
// only lasts until they have read. So its length says nothing about the memory that the stall has cost.
func (r *Run) doubtAboutFigure(f Figure, workload string, targets ...string) doubt {
	stalls := func(t *Target) bool { return t.Spread(workload, FigureRSSStalled).Known() }
	isMemory := f == FigureRSSStalled || f == FigurePeakRSS || f == FigureRSS
	if isMemory && find(r.Targets, stalls) != nil {
		return r.firstDoubt(r.doubtFromMarks, workload, targets)
	}
	return r.doubtAbout(workload, targets...)
}

func (r *Run) firstDoubt(about func(t *Target, phase string) doubt, workload string, targets []string) doubt {
	var found doubt
	for _, name := range targets {
		if t := r.Target(name); t != nil && t.Workload(workload) != nil {
			found = cmp.Or(found, about(t, t.Workload(workload).Phase))
		}
	}
	return found
}

func (r *Run) doubtAboutPhase(t *Target, phase string) doubt {
	if t.brief(phase) {
		return tooShort
	}
	return r.doubtFromMarks(t, phase)
}

func (r *Run) doubtFromMarks(t *Target, phase string) doubt {
	switch {
	case r.marked(t, phase, markPartial):
		return partial
	case r.marked(t, phase, markSlowed):
		return slowedDown
	}
	return ""
}

// marked reports whether a turn of a target in a phase has a mark of this kind.
func (r *Run) marked(t *Target, phase, kind string) bool {
	return slices.ContainsFunc(r.Marks, func(m Mark) bool {
		isMarked := func(turn Turn) bool { return turn.Phase == phase && turn.Start.Equal(m.At) }
		return m.Kind == kind && m.Target == t.Name && slices.ContainsFunc(t.Turns, isMarked)
	})
}

// leavesOpen reports whether the doubt keeps a measured bound from being met or missed.
func (d doubt) leavesOpen(c Checked) bool {
	switch {
	case d == "":
		return false
	case c.Figure == FigurePause: // Producers are slowed down so that this figure can be measured.
		return c.Held && d != slowedDown
	case c.Figure == FigurePeakRSS: // More load or more time would not have lowered a peak.
		return c.Held
	}
	return true
}
