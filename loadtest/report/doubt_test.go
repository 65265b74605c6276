// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"fmt"
	"strings"
	"testing"
)

// withTurns returns a run of six rounds, in which change was applied to tiergate's turns of the phase "throughput".
func withTurns(change func(*Run, *Turn)) *Run {
	r := costly()
	turns := r.Target("tiergate").Turns
	for i := range turns {
		if turns[i].Phase == "throughput" {
			change(r, &turns[i])
		}
	}
	r.Bounds = nil
	r.Result = Evaluate(r)
	return r
}

func asPlanned(*Run, *Turn) {}

func briefly(_ *Run, turn *Turn) { turn.Seconds = 0.05 }

func slowed(r *Run, turn *Turn) {
	r.Marks = append(r.Marks, Mark{At: turn.Start, Kind: "slowed", Target: "tiergate"})
}

func partly(r *Run, turn *Turn) {
	r.Marks = append(r.Marks, Mark{At: turn.Start, Kind: "partial", Target: "tiergate"})
}

func TestBoundsOfDoubtfulTurns(t *testing.T) {
	f := func(change func(*Run, *Turn), b Bound, want string) {
		t.Helper()
		r := withTurns(change)
		w := r.Target("tiergate").Workload("produce-1k")
		for i := range w.Rounds {
			w.Rounds[i].Figures = map[Figure]float64{FigurePause: 100}
		}
		b.Workload = w.Name
		r.Bounds = []Bound{b}
		equal(t, b.Text, fmt.Sprintf("%s, %s", Evaluate(r).Outcome, r.Check(b).words()), want)
	}
	ratio := func(target, against string, least float64) Bound {
		return Bound{Target: target, Against: against, Figure: FigureThroughput, By: ByRatio, AtLeast: &least}
	}
	atMost := func(figure Figure, most float64) Bound {
		return Bound{Target: "tiergate", Figure: figure, By: ByValue, AtMost: &most}
	}
	const short = "incomplete, cannot tell: its turns were too short"
	f(asPlanned, ratio("tiergate", "direct", 0.5), "passed, met")
	f(asPlanned, ratio("tiergate", "direct", 2), "failed, missed")
	f(briefly, ratio("tiergate", "direct", 0.5), short)
	f(briefly, ratio("tiergate", "direct", 2), short)
	f(briefly, ratio("direct", "tiergate", 0.5), short)

	f(slowed, ratio("tiergate", "direct", 0.5), "incomplete, cannot tell: the write limit slowed its producers down")
	f(slowed, atMost(FigurePause, 200), "passed, met")
	f(slowed, atMost(FigurePause, 50), "failed, missed")
	f(partly, atMost(FigurePause, 200), "incomplete, cannot tell: a turn ended early or lacked a fault")
	f(partly, atMost(FigurePause, 50), "failed, missed")
	f(partly, atMost(FigurePeakRSS, 1<<30), "incomplete, cannot tell: a turn ended early or lacked a fault")
	f(partly, atMost(FigurePeakRSS, 1), "failed, missed")
}

// Stalled clients may read their responses in a few milliseconds, however long they have stalled.
func TestShortTurnsShowTheMemoryOfAStall(t *testing.T) {
	const workload = "produce-1k"
	stalled := func(change func(*Run, *Turn), peak int64) *Run {
		r := withTurns(func(r *Run, turn *Turn) {
			briefly(r, turn)
			change(r, turn)
			turn.Process[0].Peak = peak
		})
		w := r.Target("tiergate").Workload(workload)
		for i := range w.Rounds {
			w.Rounds[i].Figures = map[Figure]float64{FigureRSSStalled: float64(peak)}
		}
		return r
	}
	f := func(change func(*Run, *Turn), figure Figure, most float64, want string) {
		t.Helper()
		b := Bound{Target: "tiergate", Workload: workload, Figure: figure, By: ByValue, AtMost: &most}
		equal(t, string(figure), stalled(change, 1<<30).Check(b).words(), want)
	}
	f(asPlanned, FigureRSSStalled, 2<<30, "met")
	f(asPlanned, FigureRSSStalled, 1, "missed")
	f(asPlanned, FigurePeakRSS, 2<<30, "met")
	f(asPlanned, FigureThroughput, 1, "cannot tell: its turns were too short")
	f(partly, FigurePeakRSS, 2<<30, "cannot tell: a turn ended early or lacked a fault")

	if c := Compare(stalled(asPlanned, 1<<30), stalled(asPlanned, 2<<30)); !c.Regressed() {
		t.Errorf("twice the memory is no regression:\n%s", c.Text())
	}
}

func TestShortTurnsHaveNoRatio(t *testing.T) {
	for _, show := range []func(*Run) string{Summary, Text} {
		if text := show(withTurns(asPlanned)); !strings.Contains(text, "0.95×") || !strings.Contains(text, "Throughput of") {
			t.Errorf("long turns lack their ratio:\n%s", text)
		}
		if text := show(withTurns(briefly)); strings.Contains(text, "0.95×") || strings.Contains(text, "Throughput of") {
			t.Errorf("short turns have a ratio:\n%s", text)
		}
	}
}

func TestMarksOfTurnsAreNotFaults(t *testing.T) {
	for _, change := range []func(*Run, *Turn){slowed, partly} {
		r := withTurns(change)
		if got, want := len(r.marksTable().Rows), len(costly().Marks); got != want || len(r.plots().Bands) != want {
			t.Errorf("%d injected faults and %d bands, want %d", got, len(r.plots().Bands), want)
		}
	}
}

func TestCompareCannotTellFromDoubtfulTurns(t *testing.T) {
	slower := func(change func(*Run, *Turn)) *Run {
		r := withTurns(change)
		for _, round := range r.Target("tiergate").Workload("produce-1k").Rounds {
			for i := range round.Series {
				round.Series[i].Bytes /= 2
			}
		}
		return r
	}
	if c := Compare(withTurns(asPlanned), slower(asPlanned)); !c.Regressed() {
		t.Errorf("long turns show no regression:\n%s", c.Text())
	}
	f := func(a, b *Run, want ...string) {
		t.Helper()
		c := Compare(a, b)
		for _, part := range want {
			if c.Regressed() || !strings.Contains(c.Text(), part) {
				t.Errorf("want no regression, and %q:\n%s", part, c.Text())
			}
		}
	}
	const headline = "No regression is proven, but the runs cannot tell "
	f(withTurns(asPlanned), slower(briefly), headline, "| cannot tell",
		"the second run cannot tell the figures of phase throughput (its turns were too short)")
	f(withTurns(slowed), slower(asPlanned), headline, "the first run cannot tell the figures of phase throughput")

	incomplete := withTurns(asPlanned)
	incomplete.Missing = []string{"target haproxy is left out"}
	incomplete.Result = Evaluate(incomplete)
	f(withTurns(asPlanned), incomplete, "but a run is incomplete", "the second run is incomplete: target haproxy is left out")
}
