// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"runtime"
	"testing"

	"tiergate/loadtest/load"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
	"tiergate/test/kit/stand"
)

// perfTests ends with a workload in plaintext, for which the target has to drop TLS again.
const perfTests = `
name: perf-tests
clusters: [{kind: real, version: 4.1.1, tiered: false, heap: 256MiB}]
targets: [{kind: tiergate}]
phases:
  - name: tools
    one_by_one: true
    duration: 2m
    workloads:
      - {name: tls-producer, kind: producer-perf-test, records: 2000, partitions: 2, tls: true}
      - {name: consumer, kind: consumer-perf-test, records: 2000, partitions: 2}
`

// Kafka's own tools run through a target, with and without TLS, and all their records count.
func TestPerfTests(t *testing.T) {
	stand.Tier(t, stand.Suite)
	stand.NeedBrokers(t)
	stand.Must(t, kafka.Check(t.Context(), kafka.Kafka41))
	s, err := load.Parse("perf-tests.yaml", []byte(perfTests))
	stand.Must(t, err)
	r, err := load.Run(t.Context(), load.Options{Scenario: s, Tool: "test", Progress: progress{t}})
	stand.Must(t, err)
	if r.Result.Outcome != report.Passed {
		t.Fatalf("%s: %q", r.Result.Outcome, r.Result.Reasons)
	}
	gate := r.Target("tiergate")
	for _, name := range []string{"tls-producer", "consumer"} {
		if got := gate.Workload(name).Rounds[0].Bytes(); got != 2000<<10 {
			t.Errorf("%s: %d bytes, want %d", name, got, 2000<<10)
		}
		if got := gate.Spread(name, report.FigureThroughput); !(got.Median > 0) {
			t.Errorf("%s: throughput %+v, want a value above 0", name, got)
		}
		if got := gate.Spread(name, report.FigureCPUPerGB); runtime.GOOS == "linux" && !(got.Median > 0) {
			t.Errorf("%s: CPU per GB %+v, want a value above 0", name, got)
		}
	}
}
