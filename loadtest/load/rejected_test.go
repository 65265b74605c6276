// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/sim"
)

// Records that the broker rejects are errors. They are no rate, they are not lost, and no consumer
// waits for them.
func TestRejectedRecords(t *testing.T) {
	for _, kind := range []string{"produce", "produce-consume", "group-churn", "produce-consume, idempotent: true, transaction: 2"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			c, err := sim.New(sim.Options{Brokers: 1}) // as an existing cluster, it gets the topic's configs
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			s, err := Parse("large.yaml", []byte(`
name: large
targets: [{kind: direct}]
phases:
  - name: only
    duration: 1s
    workloads: [{name: w, kind: `+kind+`, rate: 20, partitions: 1, record_size: 4KiB, configs: {max.message.bytes: "1000"}}]
`))
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), firstTimeout/2) // interrupts a run that waits for a record
			defer cancel()
			r, err := Run(ctx, Options{Scenario: s, Tool: "test", Progress: newLogProgress(t, nil), Cluster: c.Addresses()[0]})
			if err != nil {
				t.Fatal(err)
			}
			direct := r.Target("direct")
			w := direct.Workload("w")
			if w == nil || r.Interrupted || r.Result.Outcome != report.Failed {
				t.Fatalf("interrupted: %t, %+v; want a run that has failed", r.Interrupted, r.Result)
			}
			if c := w.Counts(); c.Errors == 0 || c.Errors != w.Round(1).Operations() || c.Sent != 0 || c.Lost != 0 {
				t.Errorf("%+v of %d operations, want only errors", c, w.Round(1).Operations())
			}
			if got := direct.Value(w, 1, report.FigureRate); got != 0 {
				t.Errorf("%v records/s, want 0", got)
			}
		})
	}
}

// A transactional producer goes on after a fatal error of its producer id.
func TestFencedProducerIsReplaced(t *testing.T) {
	c, err := sim.New(sim.Options{Brokers: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.Kfake().ControlKey(kmsg.InitProducerID.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) { // once
		resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		resp.ErrorCode = kerr.ProducerFenced.Code
		return resp, nil, true
	})
	s, err := Parse("fenced.yaml", []byte(`
name: fenced
targets: [{kind: direct}]
phases: [{name: only, duration: 1s, workloads: [{name: w, kind: produce, rate: 20, partitions: 1, transaction: 2}]}]
`))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), firstTimeout/2)
	defer cancel()
	r, err := Run(ctx, Options{Scenario: s, Tool: "test", Progress: newLogProgress(t, nil), Cluster: c.Addresses()[0]})
	if err != nil || r.Result.Outcome != report.Passed {
		t.Fatalf("%v, %+v; want a run that has passed", err, r.Result)
	}
	if got := r.Target("direct").Workload("w").Counts(); got.Sent == 0 || got.Received != got.Sent || got.Retriable == 0 {
		t.Errorf("%+v, want a retry and then all records", got)
	}
}

// A share of the rate 0 would mean "as fast as possible".
func TestShareOfNoRate(t *testing.T) {
	r := &runner{report: &report.Run{Targets: []report.Target{{
		Name: "direct", Workloads: []report.Workload{{Name: "most", Rounds: []report.Round{{Round: 1, Seconds: 1}}}},
	}}}}
	r.Progress = newLogProgress(t, nil)
	err := r.resolveRates(&Phase{Workloads: []Workload{{Name: "half", RateOf: &RateOf{Target: "direct", Workload: "most", Share: 0.5}}}})
	if err == nil || !strings.Contains(err.Error(), "where no operation succeeded") {
		t.Errorf("error %v", err)
	}
}
