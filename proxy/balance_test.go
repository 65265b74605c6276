// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestScaler(t *testing.T) {
	calm := func(cores float64, samples int) []float64 { return slices.Repeat([]float64{cores}, samples) }
	for name, c := range map[string]struct {
		loops, most int
		cores       []float64
		want        int
	}{
		"light traffic stays on one loop":       {1, 64, calm(0.4, 200), 1},
		"a busy loop gets another":              {1, 64, []float64{0.45}, 2},
		"two loops bear more each":              {2, 64, calm(1.4, 200), 2},
		"two busy loops get another":            {2, 64, []float64{1.45}, 3},
		"light traffic returns to one loop":     {2, 64, calm(0.3, calmSamples), 1},
		"saturated loops double":                {1, 64, []float64{1, 2, 4, 8}, 16},
		"no more than double":                   {1, 64, []float64{30}, 2},
		"no more than there are":                {2, 3, []float64{2, 3}, 3},
		"a short pause changes nothing":         {8, 64, calm(0, calmSamples-1), 8},
		"a long one does":                       {8, 64, calm(0, calmSamples), 1},
		"the peak of a calm time decides":       {8, 64, append([]float64{1.4}, calm(0, calmSamples-1)...), 3},
		"a busy moment begins the count anew":   {8, 64, slices.Concat(calm(0, calmSamples-1), []float64{4}, calm(0, calmSamples-1)), 8},
		"the load that added a loop keeps that": {1, 64, append([]float64{0.41}, calm(0.31, 200)...), 2},
	} {
		n := scaler{count: c.loops, most: c.most, ofLoops: true}
		for _, cores := range c.cores {
			n.observe(cores)
		}
		if n.count != c.want {
			t.Errorf("%s: %d loops, want %d", name, n.count, c.want)
		}
	}
}

// An idle processor makes light traffic costly, so a scrape now and then neither adds nor keeps one.
func TestScrapesNeedNoProcessor(t *testing.T) {
	for count := 1; count <= 2; count++ {
		n := scaler{count: count, most: 64}
		for range calmSamples {
			n.observe(0.45)
		}
		if n.count != 1 {
			t.Errorf("%d processors became %d, want 1", count, n.count)
		}
	}
}

// planned returns the costs of each loop's sessions after the plan, sorted, and the number of moves.
func planned(costs [][]uint64, active int) (after [][]uint64, moves int) {
	loads, at := make([][]load, len(costs)), map[*session]int{}
	for i := range costs {
		for _, cost := range costs[i] {
			s := &session{}
			loads[i], at[s] = append(loads[i], load{s, cost}), i
		}
	}
	for _, m := range slices.Concat(plan(loads, active)...) {
		at[m.session] = m.to
		moves++
	}
	after = make([][]uint64, len(costs))
	for _, l := range slices.Concat(loads...) {
		after[at[l.session]] = append(after[at[l.session]], l.cost)
		slices.Sort(after[at[l.session]])
	}
	return after, moves
}

func TestPlan(t *testing.T) {
	type loops = [][]uint64
	for name, c := range map[string]struct {
		before, want loops
		active       int
	}{
		"two busy sessions part":         {loops{{900, 1000}, {}}, loops{{900}, {1000}}, 2},
		"one busy session is left alone": {loops{{100, 200, 1000}, {}}, loops{{1000}, {100, 200}}, 2},
		"idle sessions are not worth it": {loops{{1, 1, 900}, {600}}, loops{{1, 1, 900}, {600}}, 2},
		"three on two loops stay":        {loops{{10, 10}, {10}}, loops{{10, 10}, {10}}, 2},
		"a small difference is borne":    {loops{{1, 4, 50}, {45}}, loops{{1, 4, 50}, {45}}, 2},
		"spare loops are emptied":        {loops{{5}, {1}, {1, 4}}, loops{{1, 5}, {1, 4}, {}}, 2},
		"only active loops get any":      {loops{{7, 7, 7}, {}, {}}, loops{{7, 7, 7}, {}, {}}, 1},
	} {
		if got, _ := planned(c.before, c.active); !slices.EqualFunc(got, c.want, slices.Equal) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// Under steady traffic sessions come to rest, on active loops.
func TestPlanComesToRest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		costs := rapid.SliceOfN(rapid.SliceOfN(rapid.Uint64Range(1, 1e6), 0, 20), 1, 8).Draw(t, "costs")
		active := rapid.IntRange(1, len(costs)).Draw(t, "active")
		for round, moves := 0, 1; moves > 0; round++ {
			if costs, moves = planned(costs, active); len(slices.Concat(costs[active:]...)) > 0 || round == 20 {
				t.Fatalf("after %d rounds: %v", round, costs)
			}
		}
	})
}
