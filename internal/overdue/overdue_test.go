// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package overdue

import (
	"testing"
	"time"
)

func due(d time.Duration) Verdict { return Verdict{Due: d, Known: true} }

func TestState(t *testing.T) {
	for v, want := range map[Verdict]State{
		{}:                       Unknown,
		{Due: time.Hour}:         Unknown,
		{Disabled: true}:         CopyDisabled,
		due(0):                   OnTime,
		due(After):               OnTime,
		due(After + time.Second): Overdue,
	} {
		if got := v.State(); got != want {
			t.Errorf("%+v is %s, want %s", v, got, want)
		}
	}
}

func TestTrouble(t *testing.T) {
	for want, verdicts := range map[string][]Verdict{
		"":                                     {due(0), due(After), {Due: time.Hour}, {Disabled: true}},
		"1 partition is overdue, by 2 minutes": {due(After + time.Second), {Due: time.Hour}},
		"1 partition is overdue, by 5 hours":   {due(5*time.Hour + 59*time.Minute)},
		"1 partition is overdue, by 3 days":    {due(80 * time.Hour)},

		"2 partitions are overdue, by up to 18 minutes": {due(18*time.Minute + 40*time.Second), due(3 * time.Minute), due(time.Minute)},
	} {
		var tally Tally
		for _, v := range verdicts {
			tally.Add(v)
		}
		if got := tally.Trouble(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
