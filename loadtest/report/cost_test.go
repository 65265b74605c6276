// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"slices"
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
	const cannot = "This run cannot tell what tiergate costs in "
	const cpu = " In this run, tiergate used 0.421 CPU seconds per GB."

	f("clear", func(r *Run) { setBusy(r, 0.8) }, figures+"and this run can tell that from chance.")
	f("busy", func(r *Run) { setBusy(r, 0.95) }, cannot+"throughput (its own machine was the limit). "+
		"Compared with direct connections, tiergate added 0.100 ms to the median latency and used 0.421 CPU seconds per GB.")
	f("short turns", func(r *Run) {
		for i := range r.Target("tiergate").Turns {
			r.Target("tiergate").Turns[i].Seconds = 0.03
		}
	}, cannot+"throughput (its turns were too short). Compared with direct connections, tiergate added 0.100 ms to the median latency.")
	f("three rounds", func(r *Run) {
		for i := range r.Target("direct").Workloads {
			w := &r.Target("direct").Workloads[i]
			w.Rounds = w.Rounds[:3]
		}
	}, cannot+"latency or throughput (it has 3 rounds, and needs 6)."+cpu)
	f("noise and a quota", func(r *Run) {
		w := r.Target("direct").Workload("steady")
		w.Rounds = append([]Round{{Round: 1, Latency: histogramOf(9 * ms)}}, w.Rounds[1:]...)
		w = r.Target("direct").Workload("produce-1k")
		w.Rounds[2].Counts.Throttled = 1
	}, cannot+"latency (the difference may be chance) or throughput (a broker throttled the clients)."+cpu)
	// slowDirect makes the direct connections slower than tiergate, in the first rounds of the phase with a fixed rate.
	slowDirect := func(rounds int) func(*Run) {
		return func(r *Run) {
			w := r.Target("direct").Workload("steady")
			w.Rounds = slices.Clone(w.Rounds)
			for i := range rounds {
				w.Rounds[i].Latency = histogramOf(9 * ms)
			}
		}
	}
	f("a gain that may be chance", slowDirect(4), cannot+"latency (the difference may be chance). "+
		"Compared with direct connections, tiergate reached 95 % of the throughput and used 0.421 CPU seconds per GB.")
	f("a gain in every round", slowDirect(6), "Compared with direct connections, tiergate lowered the median latency by 7.91 ms, "+
		"reached 95 % of the throughput and used 0.421 CPU seconds per GB, and this run can tell that from chance.")
	f("nothing is known", func(r *Run) {
		setBusy(r, 0.95)
		gate := r.Target("tiergate")
		gate.Workloads = gate.Workloads[1:]
		for i := range gate.Turns {
			gate.Turns[i].Process = nil
		}
	}, cannot+"latency or throughput (its own machine was the limit).")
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
	order := []string{"This run cannot tell", "own machine was the limit in phase throughput", "Passed: "}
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

func TestDoubtIsNotContradicted(t *testing.T) {
	r := costly()
	setBusy(r, 0.95)
	for _, text := range []string{Summary(r), Text(r), pageOf(t, r)} {
		text = strings.Join(strings.Fields(text), " ")
		if !strings.Contains(text, "cannot tell") || !strings.Contains(text, "Passed: no check failed.") || strings.Contains(text, "everything was measured") {
			t.Errorf("want a doubt, and no claim that everything was measured:\n%.600s", text)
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
