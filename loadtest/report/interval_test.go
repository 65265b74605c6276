// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

// The ranks are those of the tables of the sign test.
func TestMedianInterval(t *testing.T) {
	for n, want := range map[int]string{
		0: "<nil>", 1: "<nil>", 5: "<nil>", 6: "&{1 6}", 8: "&{1 8}", 9: "&{2 8}", 11: "&{2 10}", 12: "&{3 10}", 20: "&{6 15}", 31: "&{10 22}",
		100: "&{40 61}", 2000: "&{956 1045}",
	} {
		ranks := make([]float64, n)
		for i := range ranks {
			ranks[i] = float64(n - i)
		}
		equal(t, fmt.Sprint(n, " rounds"), fmt.Sprint(NewSpread(ranks).Interval), want)
	}
}

// withRatios returns a run in which the target has these shares of its baseline's throughput.
func withRatios(b Bound, ratios ...float64) *Run {
	r := &Run{Rounds: len(ratios), Targets: []Target{{Name: "a"}, {Name: "b", Baseline: "a"}}}
	for i := range r.Targets {
		w := Workload{Name: "w", Operation: OperationRecords}
		for round, ratio := range ratios {
			speed := 1e6 * float64(1+round) // the machine changes more than the ratio
			w.Rounds = append(w.Rounds, roundOf(round+1, 0, int64(math.Round(speed*[]float64{1, ratio}[i])), 10))
		}
		r.Targets[i].Workloads = []Workload{w}
	}
	b.Text, b.Target, b.Against, b.Workload, b.Figure = "x", "b", "a", "w", FigureThroughput
	r.Bounds = []Bound{b}
	r.Result = Evaluate(r)
	return r
}

// The verdict follows from the interval. The outcome, and so the exit code, follows from the median.
func TestVerdicts(t *testing.T) {
	f := func(b Bound, ratios []float64, wantRow string, want Verdict, wantOutcome Outcome) {
		t.Helper()
		r := withRatios(b, ratios...)
		equal(t, "row", strings.Join(r.boundsSection().Tables[0].Rows[0][1:], "; "), wantRow)
		equal(t, wantRow, fmt.Sprint(r.Result.Bounds[0].Verdict, r.Result.Outcome), fmt.Sprint(want, wantOutcome))
	}
	nine := []float64{0.5, 0.9, 0.92, 0.94, 0.95, 0.96, 0.98, 1, 3}
	f(Bound{By: ByRatio, AtLeast: new(0.9)}, nine, "0.95× [0.90 to 1.00]; at least 0.90×; met", Held, Passed)
	f(Bound{By: ByRatio, AtLeast: new(0.93)}, nine, "0.95× [0.90 to 1.00]; at least 0.93×; cannot tell", CannotTell, Passed)
	f(Bound{By: ByRatio, AtLeast: new(1.0)}, nine, "0.95× [0.90 to 1.00]; at least 1.00×; cannot tell, median missed", CannotTell, Failed)
	f(Bound{By: ByRatio, AtLeast: new(1.01)}, nine, "0.95× [0.90 to 1.00]; at least 1.01×; missed", Missed, Failed)
	f(Bound{By: ByRatio, AtMost: new(1.0)}, nine, "0.95× [0.90 to 1.00]; at most 1.00×; met", Held, Passed)
	f(Bound{By: ByRatio, AtMost: new(0.89)}, nine, "0.95× [0.90 to 1.00]; at most 0.89×; missed", Missed, Failed)
	f(Bound{By: ByRatio, AtLeast: new(0.93), AtMost: new(0.97)}, nine, "0.95× [0.90 to 1.00]; at least 0.93× and at most 0.97×; cannot tell", CannotTell, Passed)
	f(Bound{By: ByDifference, AtMost: new(1.0)}, nine, "-0.240 MB/s [-0.250 to 0.00 MB/s]; at most 0.000 MB/s; met", Held, Passed)
	f(Bound{By: ByRatio, AtLeast: new(0.1)}, nine[:5], "0.92×; at least 0.10×; cannot tell", CannotTell, Passed)
	f(Bound{By: ByValue, AtLeast: new(1e6)}, nine[:1], "0.500 MB/s; at least 1.00 MB/s; missed", Missed, Failed)
	f(Bound{By: ByValue, AtMost: new(1e6)}, nine[:1], "0.500 MB/s; at most 1.00 MB/s; met", Held, Passed)
	f(Bound{By: ByValue, AtMost: new(1e6)}, nil, "–; at most 1.00 MB/s; not measured", CannotTell, Incomplete)
	equal(t, "reason", withRatios(Bound{By: ByRatio, AtLeast: new(1.0)}, nine...).Result.Reasons[0],
		"x: 0.95×, want at least 1.00× (cannot tell: the 95 % interval is 0.90 to 1.00)")
}
