// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package protect

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

func TestTable(t *testing.T) {
	stand.Tier(t, stand.Suite)
	t.Parallel()
	groups := groupByPairs(rows())
	if *pairs {
		groups = groups[:1]
	} else if !*timed {
		groups = stand.Repeats(groups...)
	}
	playAll(t, kafka.Kafka41, slices.Concat(groups...))
}

func TestFirstRowsCoverAllPairs(t *testing.T) {
	stand.Tier(t, stand.CI)
	groups := groupByPairs(rows())
	if got, want := len(slices.Concat(groups...)), len(rows()); got != want {
		t.Errorf("the groups have %d rows, want %d", got, want)
	}

	var covered []valuePair
	for _, row := range groups[0] {
		covered = append(covered, pairsOf(row)...)
	}
	for _, row := range rows() {
		for _, values := range pairsOf(row) {
			if !slices.Contains(covered, values) {
				t.Errorf("none of the first %d rows has %q", len(groups[0]), values)
			}
		}
	}
}

// Each further control is one more chance to excuse a loss.
func TestOnlyARaceOfAllVotersRepeatsTheControl(t *testing.T) {
	stand.Tier(t, stand.CI)
	for _, row := range rows() {
		isRace := regexp.MustCompile(`^combined,(clean-stop|power-loss),2-new,`).MatchString(row.name)
		if got := row.maxControls(); isRace != (got > 1) {
			t.Errorf("%s may have %d controls", row.name, got)
		}
	}
}

// rows gives the new volumes to the lowest node ids, because those are the last leaders after a clean stop.
func rows() (table []scene) {
	for _, l := range []layout{combined, separate} {
		for count := range 4 {
			newVolumes := []int32{1, 2, 3}[:count]
			crashed := newVolumes
			if count == 0 {
				crashed = []int32{1, 2}
			}

			for _, s := range []start{together, inTurn, late} {
				add := func(stop string, fault func(*run)) {
					table = append(table, scene{
						name:   fmt.Sprintf("%s,%s,%d-new,%s", l, stop, count, s),
						layout: l, fault: fault, newVolumes: newVolumes, start: s, mayLose: count > 0,
						allDown: stop != "crash" || len(crashed) == 3,
					})
				}
				add("clean-stop", cleanStop)
				add("power-loss", powerLoss)

				// One pod has one way to start, and two pods with the same kind of volume have two.
				repeatsStart := len(crashed) == 1 && s != together || len(crashed) == 2 && s == late
				isPowerLoss := len(crashed) == 3 && l == combined
				if !repeatsStart && !isPowerLoss {
					add("crash", crash(crashed...))
				}
			}
		}
	}
	return table
}

type valuePair [2]string

func pairsOf(row scene) (all []valuePair) {
	values := strings.Split(row.name, ",")
	for i, a := range values {
		for _, b := range values[:i] {
			all = append(all, valuePair{a, b})
		}
	}
	return all
}

// groupByPairs splits the table into groups that each cover all pairs of values in the remaining rows.
// It always takes the row with most pairs that its group lacks.
func groupByPairs(table []scene) [][]scene {
	groups := [][]scene{nil}
	covered := map[valuePair]bool{}
	newPairs := func(row scene) []valuePair {
		return slices.DeleteFunc(pairsOf(row), func(values valuePair) bool { return covered[values] })
	}

	for len(table) > 0 {
		best := slices.MaxFunc(table, func(a, b scene) int { return len(newPairs(a)) - len(newPairs(b)) })
		if len(newPairs(best)) == 0 {
			clear(covered)
			groups = append(groups, nil)
			continue
		}
		for _, values := range newPairs(best) {
			covered[values] = true
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], best)
		table = slices.DeleteFunc(table, func(row scene) bool { return row.name == best.name })
	}
	return groups
}
