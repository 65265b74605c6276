// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"strings"
	"testing"
	"time"
)

func TestVerdict(t *testing.T) {
	consumer := func(route string, pause time.Duration) Outcome {
		return Outcome{Library: Java, Role: Consumer, Route: route, Pause: pause * time.Millisecond}
	}
	with := func(o Outcome, change func(*Outcome)) Outcome {
		change(&o)
		return o
	}
	stuck := func(o *Outcome) { o.Stuck = true }
	const prefix = "swap, java consumer through nodes: "
	for _, c := range []struct {
		name     string
		outcomes []Outcome
		want     string
	}{
		{"at the margin", []Outcome{consumer(Direct, 1000), consumer(Nodes, 3000)}, ""},
		{"beyond the margin", []Outcome{consumer(Direct, 1000), consumer(Nodes, 3100)}, prefix + "a pause of 3.1 s, and of 1.0 s directly"},
		{
			"a good round does not excuse a bad one",
			[]Outcome{consumer(Direct, 1000), consumer(Nodes, 6000), consumer(Direct, 1000), consumer(Nodes, 1000)},
			prefix + "a pause of 6.0 s, and of 1.0 s directly",
		},
		{
			"a direct client pauses as long in another round",
			[]Outcome{consumer(Direct, 1000), consumer(Nodes, 6000), consumer(Direct, 6000), consumer(Nodes, 1000)},
			"",
		},
		{
			"another library is no excuse",
			[]Outcome{
				consumer(Direct, 1000), consumer(Nodes, 6000),
				with(consumer(Direct, 9000), func(o *Outcome) { o.Library = FranzGo }),
				with(consumer(Nodes, 9000), func(o *Outcome) { o.Library = FranzGo }),
			},
			prefix + "a pause of 6.0 s, and of 1.0 s directly",
		},
		{"stuck on both routes", []Outcome{with(consumer(Direct, 9000), stuck), with(consumer(Nodes, 9000), stuck)}, prefix + "1 of 1 stuck"},
		{"stuck only directly", []Outcome{with(consumer(Direct, 9000), stuck), consumer(Nodes, 4000)}, ""},
		{"lost", []Outcome{consumer(Direct, 0), with(consumer(Nodes, 0), func(o *Outcome) { o.Lost = 2 })}, prefix + "2 records lost"},
		{"error", []Outcome{consumer(Direct, 0), with(consumer(Nodes, 0), func(o *Outcome) { o.Error = "EOF" })}, prefix + "error: EOF"},
	} {
		_, faults := Tables([]Result{{Event: "swap", Rounds: 1, Outcomes: c.outcomes}})
		if got := strings.Join(faults, "\n"); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
