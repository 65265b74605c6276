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

func TestStuckDirectClientIsNoBaseline(t *testing.T) {
	r := Result{Event: "swap", Outcomes: []Outcome{
		{Library: Java, Role: Consumer, Route: Direct, Pause: time.Minute, Stuck: true},
		{Library: Java, Role: Consumer, Route: Nodes, Pause: 50 * time.Second},
	}}
	if tables, _ := Tables([]Result{r}); len(tables[0].Missing) != 1 {
		t.Errorf("without a baseline, the report says that %q is missing", tables[0].Missing)
	}

	r.Outcomes = append(r.Outcomes, Outcome{Library: Java, Role: Producer, Route: Direct, Pause: 7 * time.Second})
	const want = "swap, java consumer through nodes: a pause of 50.0 s, and of 7.0 s directly"
	if got := strings.Join(r.Slower(), "\n"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestVerdictOfAHarmlessEvent(t *testing.T) {
	for _, c := range []struct {
		name, reason string
		connections  int
		want         string
	}{
		{name: "at the margin", reason: "client_closed", connections: 110},
		{
			name: "beyond the margin", reason: "client_closed", connections: 111,
			want: "slow: the brokers got 111 connections, and 100 directly",
		},
		{name: "ended", reason: "broker_moved", connections: 100, want: "slow: sessions ended: 3 broker_moved"},
	} {
		ours := cost{connections: c.connections, direct: 100, ended: map[string]int{}}
		if err := ours.addEnded(`tiergate_sessions_ended_total{reason="` + c.reason + `"} 3`); err != nil {
			t.Fatal(err)
		}

		// The other binary fails in every way, and that must not count.
		_, faults := Tables([]Result{{
			Event:    "slow",
			Outcomes: []Outcome{{Route: Direct}, {Route: Nodes}, {Route: "beside-1-nodes", Lost: 1, Pause: time.Hour}},
			costs:    []cost{ours, {connections: 300, direct: 100, ended: map[string]int{"idle": 1}}},
		}})
		if got := strings.Join(faults, "\n"); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
