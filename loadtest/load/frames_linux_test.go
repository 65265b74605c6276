// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"slices"
	"strings"
	"testing"

	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/raw"
	"tiergate/test/kit/stand"
)

func TestMain(m *testing.M) {
	raw.Main()
	m.Run()
}

// The clients check every frame, so the run passes only if the bare relay delivers them, also to readers that stall.
func TestBareRelay(t *testing.T) {
	stand.Tier(t, stand.CI)
	s, err := Parse("relay.yaml", []byte(`
name: relay
clusters: [{kind: frames}]
targets: [{kind: relay}]
phases:
  - name: timed
    duration: 300ms
    workloads: [{name: up, kind: frames, api: produce, frame: 3MiB, clients: 3, requests_in_flight: 2}]
  - name: memory
    warm_up: 100ms
    duration: 1m
    workloads: [{name: stalled, kind: frames-stalled, frame: 20MiB, clients: 3}]
`))
	stand.Must(t, err)
	r, err := Run(t.Context(), Options{Scenario: s, Tool: "test", Progress: newLogProgress(t, nil)})
	stand.Must(t, err)
	if v := report.Evaluate(r); v.Outcome != report.Passed {
		t.Errorf("%s: %v", v.Outcome, v.Reasons)
	}
}

// Every kind of workload of frames runs through tiergate and io.Copy, and has its figures.
func TestFrames(t *testing.T) {
	stand.Tier(t, stand.CI)
	text := `
name: frames
clusters: [{kind: frames}]
targets: [{kind: direct}, {kind: tiergate, baseline: direct}, {kind: copy, baseline: direct}]
phases:
  - name: timed
    one_by_one: true
    duration: 300ms
    counting: 1
    workloads:
      - {name: bulk, kind: frames, frame: 100KiB, requests_in_flight: 2}
      - {name: metadata, kind: frames, api: metadata, clients: 3, requests_in_flight: 4}
      - {name: paced, kind: frames, frame: 200, clients: 3, rate: 1000, targets: [copy]}
  - name: tls
    targets: [tiergate, copy]
    duration: 300ms
    workloads: [{name: tls, kind: frames, tls: true, api: produce, frame: 100KiB, requests_in_flight: 2}]
  - name: memory
    one_by_one: true
    targets: [tiergate]
    warm_up: 100ms
    duration: 1m
    workloads:
      - {name: idle, kind: frames-idle, frame: 200, clients: 150}
      - {name: stalled, kind: frames-stalled, frame: 5MiB, clients: 3}
bounds:
  - {text: most, target: tiergate, workloads: [bulk, tls], figure: throughput, by: ratio, best_of: [copy], at_least: 0}
`
	s, err := Parse("frames.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	r, err := Run(t.Context(), Options{Scenario: s, Tool: "test", Progress: newLogProgress(t, nil)})
	if err != nil {
		t.Fatal(err)
	}
	r.Missing = slices.DeleteFunc(r.Missing, func(why string) bool { return strings.Contains(why, "system calls") }) // perf is optional
	if v := report.Evaluate(r); v.Outcome != report.Passed {
		t.Errorf("%s: %v", v.Outcome, v.Reasons)
	}
	gate := r.Target("tiergate")
	for workload, figures := range map[string][]report.Figure{
		"bulk":     {report.FigureThroughput, report.FigureP50, report.FigureCPUOfAll, report.FigurePeakRSS, report.FigureEvents},
		"metadata": {report.FigureRate, report.FigureP99, report.FigureRSS, report.FigureEvents},
		"tls":      {report.FigureThroughput, report.FigureP50},
		"idle":     {report.FigureRSSAtRest, report.FigureRSSAnonAtRest, report.FigureRSSConnection},
		"stalled":  {report.FigureThroughput, report.FigureRSSStalled},
	} {
		for _, f := range figures {
			if v := gate.Spread(workload, f); !(v.Median > 0) {
				t.Errorf("%s of %s: %+v, want a value above 0", f, workload, v)
			}
		}
	}
	if own, all := gate.Spread("idle", report.FigureRSSAnonAtRest), gate.Spread("idle", report.FigureRSSAtRest); own.Median >= all.Median {
		t.Errorf("own memory at rest %v, want less than all resident memory, %v", own.Median, all.Median)
	}
	// 3 clients read 5 MiB each, but for the head of 8 bytes.
	if got, want := gate.Workload("stalled").Rounds[0].Bytes(), int64(3*(5<<20-8)); got != want {
		t.Errorf("stalled clients read %d bytes, want %d", got, want)
	}
}
