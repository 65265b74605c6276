// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"strings"
	"testing"
)

// costly returns a run of six rounds with a phase at a fixed rate, and then a phase at full speed.
func costly() *Run {
	r := twice(handmade())
	r.Bounds = nil
	for i := range r.Targets {
		t := &r.Targets[i]
		steady := t.Workloads[0]
		steady.Name, steady.Phase, steady.Paced = "steady", "steady", true
		t.Workloads = []Workload{steady, t.Workloads[0]}
	}
	return r
}

func setBusy(r *Run, share float64) {
	for i := range r.Target("tiergate").Turns {
		r.Target("tiergate").Turns[i].MachineBusy = share
	}
}

func TestSentence(t *testing.T) {
	f := func(name string, change func(*Run), want string) {
		t.Helper()
		r := costly()
		change(r)
		equal(t, name, r.cost().sentence(), want)
	}
	const figures = "Compared with direct connections, tiergate added 0.100 ms to the median latency, " +
		"reached 95 % of the throughput and used 0.421 CPU seconds per GB, "
	const cannot = figures + "but this run cannot tell the cost in "

	f("clear", func(r *Run) { setBusy(r, 0.8) }, figures+"and this run can tell that from chance.")
	f("busy", func(r *Run) { setBusy(r, 0.95) }, cannot+"throughput (its own machine was the limit).")
	f("three rounds", func(r *Run) {
		for i := range r.Target("direct").Workloads {
			w := &r.Target("direct").Workloads[i]
			w.Rounds = w.Rounds[:3]
		}
	}, cannot+"latency or throughput (it has 3 rounds, and needs 6).")
	f("noise and a quota", func(r *Run) {
		w := r.Target("direct").Workload("steady")
		w.Rounds = append([]Round{{Round: 1, Latency: histogramOf(9 * ms)}}, w.Rounds[1:]...)
		w = r.Target("direct").Workload("produce-1k")
		w.Rounds[2].Counts.Throttled = 1
	}, cannot+"latency (the difference may be chance) or throughput (a broker throttled the clients).")
	f("only a fixed rate", func(r *Run) {
		gate := r.Target("tiergate")
		gate.Workloads = gate.Workloads[1:]
		gate.Workloads[0].Paced = true
	}, "Compared with direct connections, tiergate added 0.100 ms to the median latency and used 8.00 % of a core, "+
		"and this run can tell that from chance.")
	f("no baseline", func(r *Run) { r.Target("tiergate").Baseline = "" }, "")
	f("simulated", func(r *Run) { r.Simulated = true }, "")
	f("failed", func(r *Run) { r.Result.Outcome = Failed }, "")
}

// Every form of the report begins with the sentence and the warning. On the page, the main plots follow.
func TestSentenceComesFirst(t *testing.T) {
	r := costly()
	setBusy(r, 0.95)
	order := []string{"Compared with direct", "own machine was the limit in phase throughput", "Passed: "}
	page := []string{order[0], order[1], `data-plots=" main"`, order[2], "<table>"}
	for text, want := range map[string][]string{Summary(r): order, Text(r): order, pageOf(t, r): page} {
		text = strings.Join(strings.Fields(text), " ")
		last := -1
		for _, part := range want {
			at := strings.Index(text, part)
			if at <= last {
				t.Errorf("%q is missing or too early in %.80q", part, text)
			}
			last = at
		}
	}
}

func TestFixedRateHasNoRatio(t *testing.T) {
	r := costly()
	table := r.mainFigures()
	equal(t, "heading", table.Head[3], "work / direct")
	equal(t, "steady", strings.Join(table.Rows[1][:4], " "), "steady tiergate 190 MB/s –")
	equal(t, "full speed", table.Rows[3][3], "0.95× [0.90 to 0.98]")
	if text := tendencies(Compare(r, r)); strings.Contains(text, "steady throughput") {
		t.Errorf("a fixed rate is compared:\n%s", text)
	}
}
