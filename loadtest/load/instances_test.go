// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/gate"
	"tiergate/test/kit/stand"
)

// Each fault has a phase of its own, so that their order does not depend on the machine's speed.
// The load of a phase lasts until its fault has ended.
const instancesScenario = `
name: instances
clusters: [{kind: sim, brokers: 3}]
topics: [{name: moving, partitions: 6, tiered: true, records: 600, record_size: 100, flow: 100, uploaded: true}]
targets: [{kind: tiergate, instances: 3}]
phases:
`

const instancesPhase = `
  - name: FAULT
    duration: 2s
    workloads:
      - {name: mix-FAULT, kind: produce-consume, rate: 200, clients: 3, partitions: 6, record_size: 100, in_flight: 5000}
      - {name: lookups-FAULT, kind: pending-upload, topic: moving, clients: 3, every: 20ms}
    faults: [{kind: FAULT}]
`

// No record is lost, doubled or reordered, and no offset is wrong, while simulated brokers are
// reached through instances that come and go.
func TestInstances(t *testing.T) {
	stand.Tier(t, stand.CI)
	if err := gate.Missing(gate.HAProxy); err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatal(err)
		}
		t.Skip(err)
	}
	faults := []struct{ kind, mark string }{
		{"instance-kill", `^instance 0 \(connections: \d+\) killed and started$`},
		{"instance-add", `^instance 3 added$`},
		// The killed instance is back, and the added one is gone.
		{"rolling-restart", `^restarted in turn: instance 0 \([^)]+\), instance 1 \([^)]+\), instance 2 \([^)]+\)$`},
	}
	text := instancesScenario
	for _, f := range faults {
		text += strings.ReplaceAll(instancesPhase, "FAULT", f.kind)
	}
	s, err := Parse("instances.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	r, err := Run(t.Context(), Options{Scenario: s, Tool: "test", Progress: newLogProgress(t, nil)})
	if err != nil {
		t.Fatal(err)
	}
	if r.Result.Outcome != report.Passed || len(r.Marks) != len(faults) {
		t.Fatalf("%+v, faults %+v", r.Result, r.Marks)
	}
	for i, f := range faults {
		if mark := r.Marks[i].Text; !regexp.MustCompile(f.mark).MatchString(mark) {
			t.Errorf("%s: %q, want %s", f.kind, mark, f.mark)
		}
		mix, lookups := r.Targets[0].Workload("mix-"+f.kind), r.Targets[0].Workload("lookups-"+f.kind)
		if mix.Counts().Received == 0 || lookups.Counts().Responses == 0 {
			t.Errorf("%s: nothing was verified: %+v, %+v", f.kind, mix.Counts(), lookups.Counts())
		}
		for _, w := range []*report.Workload{mix, lookups} {
			if !r.Targets[0].Spread(w.Name, report.FigurePause).Known() {
				t.Errorf("%s has no longest pause", w.Name)
			}
		}
	}
	if r.Targets[0].Workload("lookups-rolling-restart").Counts().Retriable == 0 {
		t.Error("all instances were restarted, but no client had to connect again")
	}
}

func TestFaultsOfInstances(t *testing.T) {
	f := func(target, faults, want string) {
		t.Helper()
		_, err := Parse("s.yaml", fmt.Appendf(nil, "name: a\ntargets: [%s]\nphases: [{name: p, workloads: [{kind: produce}], faults: [%s]}]\n", target, faults))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s, %s: error %v, want %s", target, faults, err, want)
		}
	}
	const three, add = "{kind: tiergate, instances: 3}", "{kind: instance-add}"
	f(three, add, "<nil>")
	f(three, add+", "+add, "faults[1].kind: want one instance-add in a phase")
	f(three, "{kind: instance-add, every: 1s}", "faults[0].kind: want one instance-add in a phase, without every and for")
	f("{kind: tiergate, instances: 10}", add, "targets[0].instances: want from 0 to 9")
	f("{kind: tiergate, instances: 3, mode: direct}", add, "targets[0].instances: want 0, or mode: rewrite")
}
