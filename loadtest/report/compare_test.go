// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// single returns a run of one target with these throughputs of its rounds in MB/s.
func single(kind TargetKind, speeds ...int64) *Run {
	t := Target{Name: "it", Kind: kind}
	w := Workload{Name: "consume", Kind: "consume", Phase: "main", Operation: "records"}
	for i, speed := range speeds {
		w.Rounds = append(w.Rounds, Round{
			Round: i + 1, Start: began(), Seconds: 1, Series: []Point{{Bytes: speed * 1e6, Operations: 1000}},
		})
	}
	t.Workloads = []Workload{w}
	return &Run{Rounds: len(speeds), Started: began(), Targets: []Target{t}}
}

func tendencies(c Comparison) string {
	var lines []string
	for _, change := range c.Changes {
		line := fmt.Sprintf("%s %s %s %s %.3f", change.Target, change.Workload, change.Figure, change.Tendency, change.Ratio)
		if change.Beside != "" {
			line += " beside " + change.Beside
		}
		if change.Context {
			line += " (context)"
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

func TestCompareTellsChangeFromSpread(t *testing.T) {
	f := func(a, b []int64, want string, regressed bool) {
		t.Helper()
		c := Compare(single(TargetExternal, a...), single(TargetExternal, b...))
		got, _, _ := strings.Cut(tendencies(c), "\n")
		equal(t, fmt.Sprint(a, b), got, "it consume throughput "+want)
		if c.Regressed() != regressed {
			t.Errorf("%v and %v: regressed %v, want %v", a, b, !regressed, regressed)
		}
	}
	six := []int64{100, 102, 104, 106, 108, 110}
	f(six, six, "same 1.000", false)
	f(six, []int64{70, 72, 74, 76, 78, 80}, "WORSE 0.714", true)
	f(six, []int64{130, 132, 134, 136, 138, 140}, "better 1.286", false)
	f(six, []int64{94, 95, 96, 97, 98, 99}, "same 0.919", false) // within the margin
	f(six, []int64{70, 72, 74, 76, 108, 110}, "too few rounds 0.714", false)
	f([]int64{100, 110}, []int64{50, 51, 52}, "too few rounds 0.486", false)
	f([]int64{100, 110, 120}, []int64{50}, "too few rounds 0.455", false)
}

func TestAllClearNeedsProof(t *testing.T) {
	six := func() *Run { return single(TargetExternal, 100, 102, 104, 106, 108, 110) }
	incomplete, other := six(), six()
	incomplete.Result.Outcome = Incomplete
	other.Targets[0].Name = "other"
	for name, c := range map[string]struct {
		a, b *Run
		want bool
	}{
		"the same":              {six(), six(), true},
		"better":                {six(), single(TargetExternal, 130, 132, 134, 136, 138, 140), true},
		"worse":                 {six(), single(TargetExternal, 70, 72, 74, 76, 78, 80), false},
		"perhaps worse":         {six(), single(TargetExternal, 70, 72, 74, 76, 108, 110), false},
		"one round, much worse": {single(TargetExternal, 150), single(TargetExternal, 10), false},
		"one round, the same":   {single(TargetExternal, 150), single(TargetExternal, 150), false},
		"incomplete":            {six(), incomplete, false},
		"nothing in common":     {six(), other, false},
	} {
		got := Compare(c.a, c.b)
		if got.AllClear() != c.want || strings.HasPrefix(got.headline(), "No regression in ") != c.want {
			t.Errorf("%s: all clear: %v, want %v: %s", name, got.AllClear(), c.want, got.headline())
		}
	}
}

// many returns a run with 16 figures. speed is called for each round of each.
func many(rounds int, speed func(workload int) int64) *Run {
	r := single(TargetExternal)
	r.Targets[0].Workloads = nil
	for i := range 16 {
		speeds := make([]int64, rounds)
		for j := range speeds {
			speeds[j] = speed(i)
		}
		w := single(TargetExternal, speeds...).Targets[0].Workloads[0]
		w.Name = fmt.Sprint("w", i)
		r.Targets[0].Workloads = append(r.Targets[0].Workloads, w)
	}
	return r
}

func TestCompareRulesOutChanceForAllFigures(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	noise := func(int) int64 { return 100 + random.Int64N(1000) }
	for _, rounds := range []int{3, 6, 12} {
		alarms := 0
		for range 200 {
			if Compare(many(rounds, noise), many(rounds, noise)).Regressed() {
				alarms++
			}
		}
		if alarms > 10 {
			t.Errorf("%d rounds: %d of 200 pairs of equal runs regressed, want at most 5 %%", rounds, alarms)
		}
	}
}

// The rounds that the comparison asks for suffice, and one less does not.
func TestCompareSaysHowManyRoundsItNeeds(t *testing.T) {
	before := func(int) int64 { return 130 }
	after := func(workload int) int64 { return 130 - 30*int64(1-min(workload, 1)) }
	f := func(rounds int, want string) {
		t.Helper()
		text, _, _ := strings.Cut(Compare(many(rounds, before), many(rounds, after)).Text(), "\n\nMedians")
		equal(t, fmt.Sprint(rounds, " rounds"), text, want)
	}
	const open = "**No regression is proven, but the runs have too few rounds to rule one out.**\n\n" +
		"- for 16 of 16 figures, even a large change could be chance: each run needs at least 6 rounds (run --rounds 6)."
	f(3, open)
	f(5, open)
	f(6, "**1 regression that chance does not explain.**")

	noisy := Compare(single(TargetExternal, 100, 102, 104, 106, 108, 110), single(TargetExternal, 70, 72, 74, 76, 108, 110))
	equal(t, "noisy", strings.Join(noisy.open(), "\n"),
		"for 1 of 1 figure, the median is worse, which may be chance: the clearest case (it, consume, throughput) needs about 18 rounds in each run")
	equal(t, "unchanged", Compare(many(6, before), many(6, before)).headline(), "No regression in 16 figures.")
}

// Each value is the number of orders with at most u exceptions, divided by the number of all orders.
func TestChanceOf(t *testing.T) {
	f := func(u, n, m int, want float64) {
		t.Helper()
		if got := chanceOf(u, n, m); math.Abs(got/want-1) > 1e-9 {
			t.Errorf("at most %d exceptions among %d and %d values: %v, want %v", u, n, m, got, want)
		}
	}
	f(0, 3, 3, 1.0/20)
	f(4, 5, 5, 12.0/252)
	f(2, 3, 5, 4.0/56)
	f(2, 5, 3, 4.0/56)
	f(0, 30, 30, 1.0/118264581564861424)
	f(900, 30, 30, 1)
	f(480, 31, 31, 0.5)
}

// twice returns a run with each round twice, which makes the six rounds that a comparison needs.
func twice(r *Run) *Run {
	for i := range r.Targets {
		t := &r.Targets[i]
		for _, turn := range t.Turns {
			turn.Round += r.Rounds
			t.Turns = append(t.Turns, turn)
		}
		for j := range t.Workloads {
			w := &t.Workloads[j]
			for _, round := range w.Rounds {
				round.Round += r.Rounds
				w.Rounds = append(w.Rounds, round)
			}
		}
	}
	r.Rounds *= 2
	return r
}

func TestCompareByBaseline(t *testing.T) {
	// The machine was half as fast. The ratio to the baseline is the same.
	a, b := handmade(), handmade()
	for i := range b.Targets {
		for j := range b.Targets[i].Workloads[0].Rounds {
			for k := range b.Targets[i].Workloads[0].Rounds[j].Series {
				b.Targets[i].Workloads[0].Rounds[j].Series[k].Bytes /= 2
			}
		}
	}
	c := Compare(twice(a), twice(b))
	equal(t, "half the speed", tendencies(c), `direct produce-1k throughput too few rounds 0.500 (context)
direct produce-1k p50 same 1.000 (context)
direct produce-1k p99 same 1.000 (context)
direct lookups rate same 1.000 (context)
tiergate produce-1k throughput same 1.000 beside direct
tiergate produce-1k p50 same 1.000 beside direct
tiergate produce-1k p99 same 1.000 beside direct
tiergate produce-1k cpu_per_gb too few rounds 2.000
tiergate produce-1k peak_rss same 1.000
tiergate lookups rate same 1.000 beside direct`)

	// The proxy became slower and larger, and the brokers slower.
	b = handmade()
	for i := range b.Targets {
		for j := range b.Targets[i].Workloads[0].Rounds {
			b.Targets[i].Workloads[0].Rounds[j].Latency = histogramOf(time.Duration(i+2) * 2 * ms)
		}
	}
	for i := range b.Targets[1].Turns {
		b.Targets[1].Turns[i].Process[0].RSS = 100 << 20
	}
	c = Compare(a, twice(b))
	var regressions []string
	for _, change := range c.Regressions() {
		regressions = append(regressions, fmt.Sprintf("%s %s %s", change.Workload, change.Figure, change.Beside))
	}
	equal(t, "regressions", strings.Join(regressions, "\n"), "produce-1k p50 direct\nproduce-1k p99 direct\nproduce-1k peak_rss ")
	golden(t, "compare.md", c.Text())
}

// A slower machine makes the clients dearer too. A dearer proxy does not.
func TestCompareCPUBesideTheClients(t *testing.T) {
	run := func(proxy, clients float64) *Run {
		r := twice(handmade())
		for _, turn := range r.Target("tiergate").Turns {
			for i := range turn.Process {
				turn.Process[i].CPU = proxy
				turn.Process[i].CPUHarness = clients
			}
		}
		return r
	}
	if c := Compare(run(1, 2), run(2, 4)); c.Regressed() {
		t.Errorf("a slower machine is a regression:\n%s", c.Text())
	}
	c := Comparison{Changes: Compare(run(1, 2), run(1.3, 2)).Regressions()}
	equal(t, "a dearer proxy", tendencies(c), "tiergate produce-1k cpu_per_gb WORSE 1.300 beside the clients")

	busy := run(1.2, 2)
	setBusy(busy, 0.95)
	for paced, regressed := range map[bool]bool{true: true, false: false} {
		busy.Target("tiergate").Workload("produce-1k").Paced = paced
		if c := Compare(run(1, 2), busy); c.Regressed() != regressed {
			t.Errorf("20 %% more on a busy machine, paced %v:\n%s", paced, c.Text())
		}
	}
}

func TestCompareOnASaturatedMachine(t *testing.T) {
	before := single(TargetExternal, 100, 102, 104, 106, 108, 110)
	after := single(TargetExternal, 70, 72, 74, 76, 78, 80)
	for busy, regressed := range map[float64]bool{0.5: true, 0.95: false} {
		after.Targets[0].Turns = []Turn{{Phase: "main", Round: 1, Seconds: 1, MachineBusy: busy}}
		if c := Compare(before, after); c.Regressed() != regressed {
			t.Errorf("the machine was %v busy:\n%s", busy, c.Text())
		}
	}
}

// CPU time and memory are still judged on such a machine, but they say nothing about a latency that has risen.
func TestWorseFigureOnASaturatedMachineIsNoAllClear(t *testing.T) {
	before := single(TargetExternal, 100, 102, 104, 106, 108, 110)
	for want, after := range map[bool]*Run{
		true:  single(TargetExternal, 100, 102, 104, 106, 108, 110),
		false: single(TargetExternal, 70, 72, 74, 76, 78, 80),
	} {
		after.Targets[0].Turns = []Turn{{Phase: "main", Round: 1, Seconds: 1, MachineBusy: 0.95}}
		c := Compare(before, after)
		c.Changes = append(c.Changes, Change{Figure: FigurePeakRSS, Ratio: 1, Tendency: Same})
		if c.AllClear() != want {
			t.Errorf("all clear: %v, want %v: %s", c.AllClear(), want, c.headline())
		}
	}
}

func TestCompareNotes(t *testing.T) {
	a, b := handmade(), handmade()
	b.Scenario.Text = "name: other"
	b.Environment.Cores = 4
	b.Targets[1].Name = "nginx"
	b.Targets[0].Workloads = b.Targets[0].Workloads[:1]
	b.Result = Result{Outcome: Failed, Reasons: []string{"nginx, produce-1k: 1 of 3,000 acknowledged records lost"}}
	c := Compare(a, b)
	equal(t, "failures", strings.Join(c.Failures, "\n"), "nginx, produce-1k: 1 of 3,000 acknowledged records lost")
	equal(t, "notes", strings.Join(c.Notes, "\n"), `the runs have different scenarios
the runs took place on different machines: `+a.Environment.words()+`, then `+b.Environment.words()+`
workload lookups of direct is in the first run only
target tiergate is in the first run only
target nginx is in the second run only`)
	if !c.Regressed() {
		t.Error("a run that failed its verification is no regression")
	}
	a.Result.Outcome, b.Result.Outcome = Failed, Passed
	b.Environment = a.Environment
	b.Environment.Kernel = "6.2.0"
	c = Compare(a, b)
	if notes := strings.Join(c.Notes, "\n"); !strings.Contains(notes, "software or system changed: ") || !strings.Contains(notes, "the first run failed its verification") {
		t.Errorf("notes:\n%s", notes)
	}
	if c.Regressed() {
		t.Errorf("regressions: %v, want none", c.Regressions())
	}
	text := Compare(&Run{}, &Run{}).Text()
	equal(t, "nothing in common", text, "**The runs have no figure in common.**\n")
}

// No number of rounds makes a baseline's figure a regression, so its row must not ask for more.
func TestCompareAsksForRoundsOnlyWhereTheyCount(t *testing.T) {
	for context, want := range map[bool]string{false: "needs about 18 rounds", true: "not counted"} {
		change := Change{Figure: FigureP50, Tendency: Undecided, Context: context, needed: 18}
		row := change.row()
		equal(t, fmt.Sprint("context ", context), row[len(row)-1], want)
	}
}
