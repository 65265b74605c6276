// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"tiergate/internal/program"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/fault"
)

// overtime is how long after the planned end of a turn a fault may still begin, if its previous occurrence has delayed
// it. The measured time lasts until the last fault has ended.
const overtime = 10 * time.Second

// connectionWait is how long the last occurrence of a cut is tried again if no occurrence has found a connection. On a
// slow machine, the clients may still be recovering from another fault.
const connectionWait = 30 * time.Second

// hasEvents reports whether something happens at set times of a turn, so that a shorter turn would miss it.
func (p *Phase) hasEvents() bool {
	changes := func(w Workload) bool { return w.Kind == WorkloadGroupChurn || w.Kind == WorkloadTiering }
	return len(p.Faults) > 0 || slices.ContainsFunc(p.Workloads, changes)
}

// setDuration applies Options.Duration. If that leaves no time for some faults, it returns a note that names them.
func (p *Phase) setDuration(d Duration) (missing string) {
	var kinds []string
	var latest Duration
	for _, f := range p.Faults {
		end := f.At + f.For
		if f.lastsUntil(p.Duration) {
			end = f.At
		}
		if f.At >= d || end > d {
			kinds = append(kinds, fmt.Sprintf("%s at %s", f.Kind, f.At))
			latest = max(latest, end)
		}
	}
	p.Duration = d
	p.lacksFaults = len(kinds) > 0
	if !p.lacksFaults {
		return ""
	}
	return fmt.Sprintf("--duration is too short for these faults of phase %s: %s; want more than %s", p.Name, strings.Join(kinds, ", "), latest)
}

// lastsUntil reports whether the first occurrence of the fault is still in force at a time of the turn.
func (f *FaultAt) lastsUntil(at Duration) bool { return f.For >= at-f.At }

// occurrences returns how often the fault happens in a turn. It is not repeated if it would outlast the turn.
func (f *FaultAt) occurrences(turn Duration) int {
	switch {
	case f.At >= turn:
		return 0
	case f.Every == 0 || f.lastsUntil(turn):
		return 1
	}
	return 1 + int((turn-f.At-f.For-1)/f.Every)
}

// occurrence returns when occurrence n, counted from 0, begins and how long it lasts. luck, from 0 to below 1, chooses
// its delay, which never moves it beyond the end of the turn.
func (f *FaultAt) occurrence(n int, turn Duration, luck float64) (at, lasting time.Duration) {
	planned := f.At + Duration(n)*f.Every
	length := min(f.For, turn-planned)
	delay := luck * float64(min(f.Within, turn-planned-length))
	return time.Duration(planned) + time.Duration(delay), time.Duration(length)
}

// faults are the running faults of a turn.
type faults struct {
	cancel context.CancelFunc
	// done is closed when all faults have ended. Only then may tallies be read.
	done    chan struct{}
	tallies []tally
}

// tally says what has become of one of the phase's faults in a turn.
type tally struct {
	// played counts the occurrences that lasted as long as planned.
	played int
	// effective is set if any occurrence has acted on something.
	effective bool
	// problem is why the fault was not played as the scenario says, as a sentence for the report.
	problem string
	// cutOff is set if the problem is only that the measured time ended early.
	cutOff bool
}

// startFaults starts the faults of the phase at their times after start.
func (u *turn) startFaults(ctx context.Context, start time.Time) *faults {
	ctx, cancel := context.WithCancel(ctx)
	f := &faults{cancel: cancel, done: make(chan struct{}), tallies: make([]tally, len(u.phase.Faults))}
	var wg sync.WaitGroup
	for i := range u.phase.Faults {
		spec := &u.phase.Faults[i]
		if _, why := u.fault(spec); why != "" {
			f.tallies[i].problem = fmt.Sprintf("fault %s is left out on target %s: %s", spec.Kind, u.target.spec.Name, why)
			continue
		}
		wg.Go(func() { f.tallies[i] = u.repeat(ctx, spec, start) })
	}
	go func() {
		wg.Wait()
		close(f.done)
	}()
	return f
}

// end ends the faults and waits until they are undone.
func (f *faults) end() {
	if f != nil {
		f.cancel()
		<-f.done
	}
}

// hadEffect reports whether any fault has acted on something.
func (f *faults) hadEffect() bool {
	return slices.ContainsFunc(f.tallies, func(t tally) bool { return t.effective })
}

// repeat plays a fault at its times.
func (u *turn) repeat(ctx context.Context, spec *FaultAt, start time.Time) tally {
	var t tally
	turn := u.phase.Duration
	random := rand.New(rand.NewPCG(u.number, uint64(spec.At)))
	planned := spec.occurrences(turn)
	why := "the measured time ended early"
	for n := range planned {
		at, lasting := spec.occurrence(n, turn, random.Float64())
		if time.Since(start) > time.Duration(turn)+overtime {
			why = fmt.Sprintf("it takes longer than its interval of %s", spec.Every)
			break
		}
		if !pause(ctx, nil, time.Until(start.Add(at))) {
			break
		}
		var patience time.Duration
		if n == planned-1 && !t.effective {
			patience = connectionWait
		}
		effective, err := u.playFault(ctx, spec, lasting, patience)
		if err != nil {
			t.problem = oneLine(fmt.Sprintf("target %s: %v", u.target.spec.Name, err))
		}
		t.effective = t.effective || effective
		// In a phase with a given amount of work, a fault that is in force when the work is done has lasted until the end.
		if ctx.Err() == nil || lasting == 0 || spec.lastsUntil(turn) || u.phase.givenWork() {
			t.played++
		}
	}

	if u.phase.givenWork() { // The duration is only a time limit, so a fault is repeated while the work lasts.
		planned = min(planned, 1)
	}
	which := fmt.Sprintf("phase %s, target %s: fault %s at %s", u.phase.Name, u.target.spec.Name, spec.Kind, spec.At)
	switch {
	case t.problem != "":
	case t.played < planned:
		t.cutOff = ctx.Err() != nil
		t.problem = fmt.Sprintf("%s was played %d of %s, because %s", which, t.played, program.Count(planned, "time"), why)
	case !t.effective && planned > 0:
		t.problem = which + " had no effect, because no connection was open"
	}
	return t
}

// playFault plays one occurrence of a fault, and marks it in the report. If a cut finds no connection, playFault tries
// it again until patience has passed.
func (u *turn) playFault(ctx context.Context, spec *FaultAt, lasting, patience time.Duration) (effective bool, err error) {
	u.Progress.Say("%s: fault %s begins", u.target.spec.Name, spec.Kind)
	deadline := time.Now().Add(patience)
	for {
		f, _ := u.fault(spec)
		mark, err := fault.Play(ctx, f, lasting)
		missed := foundNoConnection(mark)
		if missed && time.Now().Before(deadline) && pause(ctx, nil, 50*time.Millisecond) {
			continue
		}
		mark.Target = u.target.spec.Name
		mark.Text = oneLine(mark.Text)
		u.mark(mark)
		return err == nil && !missed, err
	}
}

// foundNoConnection reports whether a mark is that of a cut which has affected nothing. Only its text says so. A
// blackhole always has an effect, because it also silences new connections.
func foundNoConnection(m report.Mark) bool {
	cuts := []fault.Kind{fault.KindCutFIN, fault.KindCutRST, fault.KindHalfOpen}
	return slices.Contains(cuts, fault.Kind(m.Kind)) && strings.HasPrefix(m.Text, "0 of ")
}
