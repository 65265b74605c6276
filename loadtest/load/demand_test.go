// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/sim"
	"tiergate/test/kit/bounded"
	"tiergate/test/kit/stand"
)

// watched is a simulated cluster that a run takes for an existing one. It records what the run does to it.
type watched struct {
	*sim.Cluster

	mu sync.Mutex
	// written is the size of all batches. names has the topics that were created, the groups and the transactional ids.
	written int
	names   []string
}

func startWatched(t *testing.T, free int64) *watched {
	t.Helper()
	c, err := sim.New(sim.Options{Brokers: 1})
	if err != nil {
		t.Fatal(err)
	}
	bounded.Cleanup(t, c.Close)
	w := &watched{Cluster: c}
	w.setFree(free)
	c.Kfake().Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		w.record(req)
		return nil, nil, false
	})
	return w
}

func (w *watched) setFree(bytes int64) {
	w.SetDisk(0, sim.Disk{UsableBytes: bytes, TotalBytes: 1 << 40})
}

func (w *watched) record(req kmsg.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch req := req.(type) {
	case *kmsg.ProduceRequest:
		for _, topic := range req.Topics {
			for _, p := range topic.Partitions {
				w.written += len(p.Records)
			}
		}
	case *kmsg.CreateTopicsRequest:
		if !req.ValidateOnly {
			w.names = append(w.names, "topic "+req.Topics[0].Topic)
		}
	case *kmsg.JoinGroupRequest:
		w.names = append(w.names, "group "+req.Group)
	case *kmsg.EndTxnRequest:
		w.names = append(w.names, "transaction "+req.TransactionalID)
	}
}

func (w *watched) seen() (written int, names []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.written, slices.Compact(slices.Sorted(slices.Values(w.names)))
}

// run runs a scenario with one direct target and these further keys.
func (w *watched) run(t *testing.T, o Options, keys string) (*report.Run, error) {
	t.Helper()
	var err error
	if o.Scenario, err = Parse("s.yaml", []byte("name: s\ntargets: [{kind: direct}]\n"+keys)); err != nil {
		t.Fatal(err)
	}
	if o.Progress == nil {
		o.Progress = newLogProgress(t, nil)
	}
	o.Cluster = w.Addresses()[0]
	return Run(t.Context(), o)
}

// Each turn would take two hours without the limit. The topics of earlier turns count, although they are deleted.
func TestFullSpeedStaysWithinATenthOfTheDisk(t *testing.T) {
	for _, keys := range []string{"kind: produce, clients: 3", "kind: produce-consume", "kind: produce-consume, transaction: 300"} {
		t.Run(keys, func(t *testing.T) {
			w := startWatched(t, 80<<20)
			r, err := w.run(t, Options{}, "phases: [{name: p, rounds: 3, may_end_early: true, warm_up: 1h, duration: 1h, workloads: [{partitions: 2, in_flight: 500, "+keys+"}]}]")
			if err != nil || r.Result.Outcome != report.Passed {
				t.Fatalf("%v\n%s", err, report.Text(r))
			}
			if written, _ := w.seen(); written < 5<<20 || written > 8<<20 {
				t.Errorf("%d bytes were written, want most of 8 MiB", written)
			}
			for _, want := range []string{"the run writes at most 8.0 MiB", "has 80.0 MiB free", "turns of phase p ended early"} {
				if notes := strings.Join(r.Notes, "\n"); !strings.Contains(notes, want) {
					t.Errorf("the notes lack %q:\n%s", want, notes)
				}
			}
		})
	}
}

// A group that needs seconds to form delays the measured time. The producer must not spend the budget meanwhile.
func TestLateStartStaysWithinThePlan(t *testing.T) {
	stand.Tier(t, stand.CI)
	w := startWatched(t, 10<<30)
	var once sync.Once
	w.Kfake().ControlKey(kmsg.JoinGroup.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		once.Do(func() { w.Kfake().SleepControl(func() { pause(t.Context(), nil, 4*time.Second) }) })
		return nil, nil, false
	})
	r, err := w.run(t, Options{}, `phases: [{name: p, duration: 1s, workloads: [{name: g, kind: group-churn, every: 500ms, rate: 100, partitions: 1, in_flight: 1000}]}]`)
	if err != nil || r.Result.Outcome != report.Passed {
		t.Fatalf("%v\n%s", err, report.Text(r))
	}
	// The producer already holds one more record when it begins to wait.
	round := r.Target("direct").Workload("g").Round(1)
	if unmeasured := round.Counts.Sent - round.Operations(); unmeasured > 101 {
		t.Errorf("%d records outside the measured time, want those of one second", unmeasured)
	}
}

// A producer that waits for its first response has not used up the warm-up's share when the measured time begins.
func TestBacklogOfALateStartStaysWithinThePlan(t *testing.T) {
	w := startWatched(t, 10<<30)
	var once sync.Once
	w.Kfake().ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		delay := 30 * time.Millisecond
		once.Do(func() { delay = 2 * time.Second })
		w.Kfake().SleepControl(func() { pause(t.Context(), nil, delay) })
		return nil, nil, false
	})
	r, err := w.run(t, Options{}, `phases: [{name: p, duration: 1s, workloads: [{kind: produce, rate: 100, partitions: 1, in_flight: 10}]}]`)
	wantOutcome(t, r, err, report.Passed)
	round := r.Target("direct").Workload("produce").Round(1)
	if early := float64(round.Counts.Sent) - 100*round.Seconds; early > 110 {
		t.Errorf("%.0f records were due before the measured time, want those of one second", early)
	}
}

func TestRefusalNamesALimitThatWorks(t *testing.T) {
	const keys = `topics: [{name: shared, records: 2000}]
phases: [{name: p, duration: 1h, may_end_early: true, workloads: [{kind: produce, partitions: 1, in_flight: 100}]}]`
	w := startWatched(t, 10<<20)
	_, err := w.run(t, Options{}, keys)
	if written, names := w.seen(); err == nil || written > 0 || len(names) > 0 {
		t.Fatalf("error %v after %d bytes and %q, want a refusal before any write", err, written, names)
	}
	if !strings.Contains(err.Error(), "set --write-limit 3MiB or more") {
		t.Fatal(err)
	}
	r, err := w.run(t, Options{WriteLimit: 3 << 20}, keys)
	if written, _ := w.seen(); err != nil || r.Result.Outcome != report.Passed || written > 3<<20 {
		t.Errorf("%v after %d bytes\n%s", err, written, report.Text(r))
	}
}

func TestRunStopsIfTheDiskFills(t *testing.T) {
	w := startWatched(t, 10<<30)
	fill := newLogProgress(t, func(Second) { w.setFree(1 << 30) })
	r, err := w.run(t, Options{Progress: fill}, `topics: [{name: shared, flow: 10}]
phases: [{name: p, duration: 1h, workloads: [{kind: produce-consume, rate: 50, partitions: 1, in_flight: 100}]}]`)
	const want = "cluster main: the run stopped writing, because a disk has only 1.0 GiB free (/mem/kfake of broker 0); " +
		"before the run, that broker had 10.0 GiB"
	if err == nil || err.Error() != want {
		t.Fatalf("error %v, want %s", err, want)
	}
	if c := r.Target("direct").Workload("produce-consume").Counts(); r.Result.Outcome != report.Incomplete || c.Sent == 0 || c.Received != c.Sent {
		t.Errorf("want an incomplete run whose records were verified:\n%s", report.Text(r))
	}
}

func TestDemand(t *testing.T) {
	s, err := Parse("s.yaml", []byte(`
name: s
clusters: [{name: a}, {name: b}]
topics: [{name: shared, partitions: 2, records: 100, record_size: 872, flow: 10}]
targets: [{name: a, kind: direct}, {name: b, kind: direct, cluster: b}]
phases:
  - name: p
    rounds: 2
    warm_up: 1s
    duration: 4s
    workloads:
      - {name: paced, kind: produce, rate: 100, record_size: 872, partitions: 3, replicas: 2}
      - {name: fast, kind: produce, record_size: 896, partitions: 1, replicas: 1, targets: [a]}
      - {name: changes, kind: tiering-changes, targets: [b]}
      - {name: reads, kind: admin}
`))
	if err != nil {
		t.Fatal(err)
	}
	const both = 2*partitionOverhead + (100+10*4*6)*1000 + 2*(3*partitionOverhead+100*6*1000)
	if d := s.demandOn("a", s.Topics); d.bytes != both+2*(partitionOverhead+leastAllowance) || d.unbounded != 2 {
		t.Errorf("cluster a: %+v", d)
	}
	d := s.demandOn("b", s.Topics)
	if d.bytes != both+2*3*partitionOverhead || d.unbounded != 0 {
		t.Errorf("cluster b: %+v", d)
	}
	for defaultReplicas, want := range map[int]int{0: 5, 1: 2, 3: 3} {
		if got := (&cluster{defaultReplicas: defaultReplicas}).mostReplicas(d, 5); got != want {
			t.Errorf("with a default of %d replicas on 5 brokers: %d, want %d", defaultReplicas, got, want)
		}
	}
}

func TestPrefixBeginsEveryName(t *testing.T) {
	w := startWatched(t, 10<<30)
	r, err := w.run(t, Options{Prefix: "team."}, `topics: [{name: load-a, records: 10}, {name: b}, {name: team.c}]
phases:
  - name: p
    duration: 1s
    workloads:
      - {name: g, kind: group-churn, rate: 50, partitions: 1, in_flight: 100}
      - {name: t, kind: produce, rate: 50, partitions: 1, in_flight: 100, transaction: 2}
      - {kind: consume, topic: load-a, consume_rate: 100}`)
	if err != nil || r.Result.Outcome == report.Failed {
		t.Fatalf("%v\n%s", err, report.Text(r))
	}
	_, names := w.seen()
	got := regexp.MustCompile(`-direct-[0-9a-f]+`).ReplaceAllString(strings.Join(names, ", "), "")
	if want := "group team.g, topic team.a, topic team.b, topic team.c, topic team.g, topic team.t, transaction team.t-0"; got != want {
		t.Errorf("names %s, want %s", got, want)
	}
}

func TestPrefixOfTheTopicOfAFault(t *testing.T) {
	s, err := Parse("s.yaml", []byte(`
name: s
topics: [{name: shared}, {name: both}]
targets: [{kind: direct}]
phases: [{name: p, workloads: [{name: both, kind: produce}], faults: [{kind: leader-move, topic: shared}, {kind: leader-move, topic: both}]}]
`))
	if err != nil {
		t.Fatal(err)
	}
	renamed, _, err := s.with(Options{Prefix: "team."})
	if err != nil {
		t.Fatal(err)
	}
	if f := renamed.Phases[0].Faults; f[0].Topic != "team.shared" || f[1].Topic != "both" {
		t.Errorf("faults %+v, want the renamed topic, and then the workload", f)
	}
	if s.Topics[0].Name != "shared" || s.Phases[0].Faults[0].Topic != "shared" {
		t.Errorf("the scenario itself was changed: %+v", s)
	}
}
