// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/sim"
)

// runOnExisting runs workloads on a simulated cluster, which the run takes for an existing one.
func runOnExisting(t *testing.T, version sim.Version, workloads string) (*report.Run, error) {
	t.Helper()
	c, err := sim.New(sim.Options{Version: version, Brokers: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	s, err := Parse("s.yaml", fmt.Appendf(nil, `name: s
topics: [{name: shared}]
targets: [{kind: direct}]
phases: [{name: p, duration: 1s, workloads: [%s]}]`, workloads))
	if err != nil {
		t.Fatal(err)
	}
	return Run(t.Context(), Options{Scenario: s, Progress: newLogProgress(t, nil), Cluster: c.Addresses()[0]})
}

func TestBatchesFitTheTopic(t *testing.T) {
	r, err := runOnExisting(t, sim.Kafka41,
		`{kind: produce, rate: 1000, partitions: 1, linger: 100ms, configs: {max.message.bytes: "10000"}}`)
	if err != nil || r.Result.Outcome != report.Passed || !strings.Contains(report.Text(r), "at most 10000 bytes") {
		t.Errorf("%v\n%s", err, report.Text(r))
	}
}

func TestLookupsAreLeftOutBeforeKafka39(t *testing.T) {
	r, err := runOnExisting(t, sim.Kafka38, "{kind: pending-upload, topic: shared}")
	if err != nil || r.Result.Outcome != report.Incomplete || !strings.Contains(report.Text(r), "needs Kafka 3.9") {
		t.Errorf("%v\n%s", err, report.Text(r))
	}
}

func TestRecordsCompressLikeTheirSample(t *testing.T) {
	// Kafka's perf test sends random capital letters, which carry 4.7 bits each.
	random := rand.New(rand.NewPCG(1, 2))
	letters := make([]byte, smallestSample)
	for i := range letters {
		letters[i] = byte('A' + random.IntN(26))
	}
	file := filepath.Join(t.TempDir(), "letters")
	if err := os.WriteFile(file, letters, 0o600); err != nil {
		t.Fatal(err)
	}

	const keys = "kind: produce, rate: 1000, partitions: 1, linger: 20ms, compression: zstd, in_flight: 500"
	workloads := fmt.Sprintf("{name: default, %s}, {name: file, sample: %q, %[1]s}", keys, file)
	r, err := runOnExisting(t, sim.Kafka41, workloads)
	if err != nil || r.Result.Outcome != report.Passed {
		t.Fatalf("%v, %+v", err, r)
	}
	for name, want := range map[string]float64{"default": 3, "file": 1.6} {
		if got := r.Target("direct").Spread(name, report.FigureCompression).Median; !(got > 0.8*want && got < 1.2*want) {
			t.Errorf("%s: compression ratio %.2f, want about %v", name, got, want)
		}
	}

	if err := os.Truncate(file, 100); err != nil {
		t.Fatal(err)
	}
	if _, err := runOnExisting(t, sim.Kafka41, workloads); err == nil || !strings.Contains(err.Error(), "has 100 bytes") {
		t.Errorf("a short sample: %v", err)
	}
}
