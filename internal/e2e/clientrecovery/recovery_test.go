// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	lab "tiergate/internal/lab/clientrecovery"
	"tiergate/loadtest/gate"
)

var rounds = flag.Int("rounds", 1, "how often TestKcat plays each event")

// Sixteen consumers read on after two brokers have swapped their addresses. While a broker is frozen, ten of ten `kcat -L`
// succeed at the bootstrap port, and new consumers start.
func TestKcat(t *testing.T) {
	results := run(t, lab.Options{
		Events:        []string{"swap", "bootstrap"},
		Libraries:     []string{lab.Librdkafka},
		Listeners:     []string{lab.Nodes},
		ConsumersOnly: true,
		Copies:        16,
		Backoff:       time.Second,
		Rounds:        *rounds,
	})
	wantRecovered(t, results[0], lab.Consumer, 16**rounds)
	wantRecovered(t, results[1], lab.Consumer, 16**rounds)
	wantRecovered(t, results[1], lab.Lister, 10**rounds)
}

// Producers and consumers of three libraries, on both kinds of listeners, follow a broker that takes the address of another one.
func TestEveryLibrary(t *testing.T) {
	results := run(t, lab.Options{Events: []string{"reused-address"}})
	wantRecovered(t, results[0], lab.Producer, 3*2)
	wantRecovered(t, results[0], lab.Consumer, 3*2)
}

func run(t *testing.T, options lab.Options) []lab.Result {
	t.Helper()
	if testing.Short() {
		t.Skip("a -short run starts no real Kafka brokers; run without -short, with a JDK 17+, Maven and kcat")
	}
	binary, err := gate.Binary(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	options.Binary = binary
	options.Dir = t.TempDir()
	options.Progress = t.Output()
	t.Cleanup(func() {
		if t.Failed() {
			showLogs(t, options.Dir)
		}
	})
	results, err := lab.Run(t.Context(), options)
	if err != nil {
		t.Fatal(err)
	}
	for _, result := range results {
		for _, failure := range result.Failures() {
			t.Error(failure)
		}
	}
	return results
}

// wantRecovered checks how many clients of a role caught up behind tiergate, so that a run without them cannot pass.
func wantRecovered(t *testing.T, result lab.Result, role string, want int) {
	t.Helper()
	recovered := 0
	for _, o := range result.Outcomes {
		if o.Role == role && o.Route != lab.Direct && !o.Stuck {
			recovered++
		}
	}
	t.Logf("%s: %d of %d %ss behind tiergate were served", result.Event, recovered, want, role)
	if recovered != want {
		t.Fail()
	}
}

func showLogs(t *testing.T, dir string) {
	paths, _ := filepath.Glob(filepath.Join(dir, "*", "tiergate.log"))
	for _, path := range paths {
		log, _ := os.ReadFile(path)
		t.Logf("the end of %s:\n%s", path, log[max(0, len(log)-8<<10):])
	}
}
