// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import "testing"

// Each upload lowers the backlog for a moment, also if it grows. A look that begins just before one must not call that falling.
func TestPaceComparesBacklogsAfterUploads(t *testing.T) {
	for want, backlogs := range map[direction][]int64{growing: {910, 960, 1010}, falling: {910, 860, 810}} {
		p := pace{Backlogs: []sample{{1000, minute}}}
		for i, backlog := range backlogs {
			p.move(sample{backlog, minute + 5*second + instant(i)*minute}, 5, false)
			if i == 0 && p.Direction != level || i > 0 && p.Direction != want {
				t.Errorf("backlogs %v: direction %d after upload %d", backlogs, p.Direction, i+1)
			}
		}
	}
}

func TestBurstOfUploadsIsNoFall(t *testing.T) {
	p := pace{Backlogs: []sample{{1000, minute}}}
	for i := range instant(10) {
		p.move(sample{900 - 50*int64(i), minute + i*5*second}, 5, false)
		if falls := i*5*second >= minFall; falls != (p.Direction == falling) {
			t.Errorf("direction %d after %d s", p.Direction, i*5)
		}
	}
}
