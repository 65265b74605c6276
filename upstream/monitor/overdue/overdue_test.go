// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package overdue

import (
	"testing"
	"time"
)

func due(d time.Duration) Verdict {
	if d > After {
		return Verdict{State: Overdue, Due: d}
	}
	return Verdict{State: OnTime, Due: d}
}

func TestTime(t *testing.T) {
	const unknown = -1
	for v, want := range map[Verdict]time.Duration{
		{}:                               unknown,
		{State: Unknown, Due: time.Hour}: unknown,
		{State: CatchingUp}:              0,
		due(time.Minute):                 time.Minute,
		due(time.Hour):                   time.Hour,
		{State: OnTime, Due: time.Hour}:  After, // The limit was raised, and the alerts must not fire.
	} {
		if got, known := v.Time(); known != (want != unknown) || known && got != want {
			t.Errorf("%+v: %v, %t; want %v", v, got, known, want)
		}
	}
}

func TestTrouble(t *testing.T) {
	for want, verdicts := range map[string][]Verdict{
		"":                                     {due(0), due(After), {State: Unknown, Due: time.Hour}, {State: CopyDisabled}},
		"1 partition is overdue, by 2 minutes": {due(After + time.Second), {State: Unknown, Due: time.Hour}},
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

func TestTimeFor(t *testing.T) {
	for latency, want := range map[time.Duration]time.Duration{
		time.Millisecond: 30 * time.Second, 3 * time.Second: 96 * time.Second, time.Hour: 160 * time.Second,
	} {
		if got := TimeFor(RoundRequests, latency, 30*time.Second); got != want {
			t.Errorf("responses after %v: a round may take %v, want %v", latency, got, want)
		}
	}
}
