// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package protect

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"tiergate/internal/testkit/stand"
	"tiergate/loadtest/kafka"
)

func TestTable(t *testing.T) {
	stand.NeedAll(t)
	t.Parallel()
	playAll(t, kafka.Kafka41, pairsFirst(rows()))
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

// pairsFirst always takes the row with most pairs of values that no earlier row has.
func pairsFirst(table []scene) (sorted []scene) {
	covered := map[[2]string]bool{}
	newPairs := func(row scene) (pairs [][2]string) {
		values := strings.Split(row.name, ",")
		for i, a := range values {
			for _, b := range values[:i] {
				if !covered[[2]string{a, b}] {
					pairs = append(pairs, [2]string{a, b})
				}
			}
		}
		return pairs
	}

	for len(table) > 0 {
		best := slices.MaxFunc(table, func(a, b scene) int { return len(newPairs(a)) - len(newPairs(b)) })
		if len(newPairs(best)) == 0 {
			clear(covered)
			continue
		}
		for _, values := range newPairs(best) {
			covered[values] = true
		}
		sorted = append(sorted, best)
		table = slices.DeleteFunc(table, func(row scene) bool { return row.name == best.name })
	}
	return sorted
}
