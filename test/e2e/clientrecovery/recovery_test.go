// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package clientrecovery

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	lab "tiergate/loadtest/clientrecovery"
	"tiergate/loadtest/rig/gate"
	"tiergate/test/kit/stand"
)

var rounds = flag.Int("rounds", 1, "how often the brokers swap their addresses in TestSwap")

// Sixteen kcat consumers read on after two brokers have restarted together, each at the other's address.
func TestSwap(t *testing.T) {
	stand.Tier(t, stand.Release)
	results := run(t, lab.Options{
		Events:        []string{"swap"},
		Libraries:     []string{lab.Librdkafka},
		Listeners:     []string{lab.Nodes},
		ConsumersOnly: true,
		Copies:        16,
		Backoff:       time.Second,
		Rounds:        *rounds,
	})
	wantServed(t, results[0], lab.Consumer, 16*(*rounds))
}

// Producers and consumers of three libraries, on both kinds of listeners, follow a broker that takes the address of another one.
// While a broker is frozen, ten of ten `kcat -L` succeed on each listener, and new clients start.
func TestReusedAddressAndFrozenBroker(t *testing.T) {
	stand.Tier(t, stand.Suite)
	const libraries, listeners = 3, 2
	results := run(t, lab.Options{Events: []string{"reused-address", "bootstrap"}})
	for _, result := range results {
		wantServed(t, result, lab.Producer, libraries*listeners)
		wantServed(t, result, lab.Consumer, libraries*listeners)
	}
	wantServed(t, results[1], lab.Lister, 10*listeners)
}

func run(t *testing.T, options lab.Options) []lab.Result {
	t.Helper()
	stand.NeedBrokers(t)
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

// wantServed checks how many clients of a role caught up behind tiergate, so that a run without them cannot pass.
func wantServed(t *testing.T, result lab.Result, role string, want int) {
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
