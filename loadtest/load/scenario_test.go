// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"tiergate/internal/input/strictyaml"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/fault"
)

func TestFaultsOfScenarios(t *testing.T) {
	f := func(name, yaml string, want ...string) {
		t.Helper()
		s, err := Parse("s.yaml", []byte(yaml))
		if err == nil {
			t.Errorf("%s: no fault in\n%s(%+v)", name, yaml, s)
			return
		}
		if got := err.Error(); got != strings.Join(want, "\n") {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, strings.Join(want, "\n"))
		}
	}
	const ok = `name: a
targets: [{kind: direct}]
phases:
  - name: p
    workloads: [{kind: produce}]
`
	if _, err := Parse("s.yaml", []byte(ok)); err != nil {
		t.Fatalf("the least that works: %v", err)
	}
	f("empty", "", "s.yaml: empty file: want the keys name, targets and phases")
	f("broken", "name: [", `s.yaml:2:1: invalid YAML: a value is missing, or a bracket above is not closed`)
	f("nothing in it", "about: x\n",
		`s.yaml: name: want letters, digits, ".", "_" and "-", from 1 to 60 characters`,
		"s.yaml: targets: want at least one target",
		"s.yaml: phases: want at least one phase")
	f("misspelt", strings.Replace(ok, "workloads", "worklods", 1), `s.yaml:5:5: phases[0].worklods: unknown key: did you mean "workloads"?`)
	f("unknown", "nonsense: 1\n"+ok, "s.yaml:1:1: nonsense: unknown key: want one of name, about, clusters, topics, targets, phases, bounds")
	f("twice", ok+"name: b\n", "s.yaml:6:1: name: duplicate key, first on line 1: remove one of them")
	f("wrong types", `name: a
targets: direct
phases:
  - name: p
    rounds: many
    duration: 10
    workloads: [{kind: produce, record_size: big, idempotent: 7}]
`,
		`s.yaml:2:10: targets: invalid value "direct": want a list`,
		`s.yaml:5:13: phases[0].rounds: invalid value "many": want a whole number`,
		`s.yaml:6:15: phases[0].duration: invalid duration "10": missing unit; want a value with a unit, e.g. 500ms, 10s or 2h`,
		`s.yaml:7:46: phases[0].workloads[0].record_size: invalid size "big": want a number of bytes, or a number with KiB, MiB or GiB`,
		`s.yaml:7:63: phases[0].workloads[0].idempotent: invalid value "7": want true or false`)
	f("kinds", `name: a
targets: [{kind: dirct}, {name: x, kind: haproxy, binary: b}]
phases:
  - name: p
    workloads:
      - {kind: consume, record_size: 1KiB}
      - {kind: produce, timestamp: -6}
      - {kind: produce, name: second, transaction: 5, acks: leader}
`,
		`s.yaml:2:18: targets[0].kind: unknown value "dirct": did you mean "direct"?`,
		`s.yaml:2:59: targets[1].binary: not allowed with kind: haproxy`,
		`s.yaml:6:9: phases[0].workloads[0].topic: want the name of one of the scenario's topics`,
		`s.yaml:6:38: phases[0].workloads[0].record_size: not allowed with kind: consume`,
		`s.yaml:7:36: phases[0].workloads[1].timestamp: not allowed with kind: produce`,
		`s.yaml:8:52: phases[0].workloads[2].transaction: want 0, or acks: all and idempotent: true`)
	f("topic without effect", strings.Replace(ok, "produce", "produce, topic: t", 1)+"topics: [{name: t}]\n",
		`s.yaml:5:40: phases[0].workloads[0].topic: not allowed with kind: produce`)
	f("requests that change", strings.Replace(ok, "produce", "requests, topic: t", 1)+"topics: [{name: t, tiered: true, records: 1}]\n",
		`s.yaml:5:41: phases[0].workloads[0].topic: want a topic with records that is not tiered, so that responses stay the same`)
	f("tools", `name: a
clusters: [{kind: sim}]
targets: [{kind: direct}]
phases:
  - name: p
    workloads:
      - {kind: producer-perf-test, clients: 2, tls: true, linger: 1ms}
  - name: q
    workloads: [{kind: produce, records: 5}]
`,
		`s.yaml:7:16: phases[0].workloads[0].kind: want a cluster of kind: real for Kafka's own tools`,
		`s.yaml:7:45: phases[0].workloads[0].clients: want 1: the tool is one client`,
		`s.yaml:7:53: phases[0].workloads[0].tls: want false, or only targets that are one proxy which the run starts`,
		`s.yaml:7:67: phases[0].workloads[0].linger: not allowed with kind: producer-perf-test`,
		`s.yaml:9:42: phases[1].workloads[0].records: not allowed with kind: produce`)
	f("rate with TLS", strings.Replace(ok, "produce", "frames, tls: true, rate: 5", 1)+"clusters: [{kind: frames}]\n",
		`s.yaml:5:37: phases[0].workloads[0].tls: want false, or a workload without a rate`)
	f("tool beside others", strings.Replace(ok, "{kind: produce}", "{kind: consumer-perf-test}, {kind: produce}", 1),
		`s.yaml:5:24: phases[0].workloads[0].kind: want a phase without other workloads, or with one_by_one: true`)
	f("names", `name: a
clusters: [{name: c, kind: sim}]
targets: [{kind: direct, cluster: d}, {kind: nginx, baseline: y}]
phases:
  - name: p
    targets: [direct]
    workloads:
      - {kind: produce, targets: [nginx]}
      - {kind: consume, topic: t}
      - {name: half, kind: produce, rate_of: {workload: full, target: direct, share: 0.5}}
`,
		`s.yaml:3:35: targets[0].cluster: unknown cluster "d"`,
		`s.yaml:3:39: targets[1]: rewrites no addresses, so brokers must advertise its port: want a cluster of kind: real`,
		`s.yaml:3:63: targets[1].baseline: unknown target "y"`,
		`s.yaml:8:35: phases[0].workloads[0].targets[0]: target "nginx" is not one of the phase`,
		`s.yaml:9:32: phases[0].workloads[1].topic: unknown topic "t"`,
		`s.yaml:10:46: phases[0].workloads[2].rate_of: no earlier workload "full" on target "direct"`)
	f("faults", `name: a
targets: [{kind: direct}]
phases:
  - name: p
    duration: 5s
    workloads: [{kind: produce}]
    faults:
      - {at: 1s, kind: latencey, latency: 1ms}
      - {at: 9s, kind: cut-rst, latency: 1ms}
      - {at: 1s, kind: leader-move}
      - {at: 1s, kind: latency}
`,
		`s.yaml:8:24: phases[0].faults[0].kind: unknown value "latencey": did you mean "latency"?`,
		`s.yaml:9:14: phases[0].faults[1].at: want a time before the end of the phase, 5s`,
		`s.yaml:9:42: phases[0].faults[1].latency: not allowed with kind: cut-rst`,
		`s.yaml:10:9: phases[0].faults[2].topic: want one of the scenario's topics, or a workload of the phase`,
		`s.yaml:11:9: phases[0].faults[3].latency: want a time above 0`)
}

// Scenarios have the kinds of faults of package fault.
func TestKindsOfFaults(t *testing.T) {
	kind, _ := reflect.TypeFor[FaultAt]().FieldByName("Kind")
	if got, want := "["+kind.Tag.Get("oneof")+"]", fmt.Sprint(fault.Kinds()); got != want {
		t.Errorf("kinds of faults %s, want %s", got, want)
	}
	if got, want := "["+groups()["relayed"]+"]", fmt.Sprint(fault.OfConnections()); got != want {
		t.Errorf("faults of connections %s, want %s", got, want)
	}
}

func TestBuiltinScenarios(t *testing.T) {
	list, err := Scenarios()
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, s := range list {
		names = append(names, s.Name)
		again, err := Open(s.Name)
		if err != nil || again.Text != s.Text || s.About == "" {
			t.Errorf("%s: the file has another name, or about is empty: %v", s.Name, err)
		}
	}
	if got, want := strings.Join(names, " "), "bench day-of-faults endurance instances maximum-and-half pending-upload-storm quick quick-cluster quick-gateway"; got != want {
		t.Errorf("scenarios %s, want %s", got, want)
	}
	quick := list[slices.Index(names, "quick")]
	if total, err := time.ParseDuration(quick.Time()); err != nil || total > 25*time.Second {
		t.Errorf("quick takes %s", quick.Time())
	}
}

// A ratio of fewer than six rounds has no interval, and so no verdict.
func TestRoundsOfComparisons(t *testing.T) {
	for _, name := range []string{"bench", "maximum-and-half"} {
		s, err := Open(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range s.bounds() {
			p := find(s.Phases, func(p *Phase) bool {
				return slices.ContainsFunc(p.Workloads, func(w Workload) bool { return w.Name == b.Workload })
			})
			rounds := p.Rounds
			if b.Figure == report.FigureCalls || b.Figure == report.FigureWaits {
				rounds = p.Counting
			}
			if b.By != report.ByValue && rounds < 6 {
				t.Errorf("%s, bound %q: %d rounds, want at least 6", name, b.Text, rounds)
			}
		}
	}
}

func TestEveryKeyIsDocumented(t *testing.T) {
	text, err := os.ReadFile("../../docs/loadtest.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range keysOfScenarios() {
		// The keys of workloads and faults stand without their path, in the part of the page that is about them.
		part, name := string(text), key
		for path, marks := range map[string][2]string{
			"phases[].workloads[].": {"The following keys belong to `phases[].workloads[]`", "\n#"},
			"phases[].faults[].":    {"| `phases[].faults[].kind` |", "A **bound**"},
		} {
			if short, ok := strings.CutPrefix(key, path); ok && short != "kind" {
				_, part, _ = strings.Cut(part, marks[0])
				part, _, _ = strings.Cut(part, marks[1])
				name = short
			}
		}
		if !strings.Contains(part, "`"+name+"`") {
			t.Errorf("docs/loadtest.md does not document `%s`", key)
		}
	}
}

func TestPlanNamesWhatDoesNotRun(t *testing.T) {
	s, err := Open("quick")
	if err != nil {
		t.Fatal(err)
	}
	f := func(target, phase, want string) {
		t.Helper()
		plan, err := Plan(Options{Scenario: s, Targets: []string{target}, Phases: []string{"prod", phase}})
		if err != nil {
			t.Fatal(err)
		}
		if _, got, _ := strings.Cut(strings.TrimSpace(plan), "note: "); got != want {
			t.Errorf("%s, %s: notes %q, want %q", target, phase, got, want)
		}
	}
	const unselected = "--phase leaves out these phases: mixed, read, lookups"
	f("tiergate", "faults", unselected)
	f("tiergate", "x", unselected+", faults\nnote: "+`--phase "x" selects nothing; to list the phases, use --dry-run without --phase`)
	f("direct", "faults", unselected+"\nnote: phase faults is left out: none of its targets is part of this run")
}

func TestOverrides(t *testing.T) {
	s, err := Open("maximum-and-half")
	if err != nil {
		t.Fatal(err)
	}
	c, missing, err := s.with(Options{Cluster: "sim", Duration: time.Second, Rounds: 2})
	if err != nil {
		t.Fatal(err)
	}
	if len(c.Targets) != 3 || c.Clusters[0].Kind != ClusterSim || c.Phases[0].Rounds != 2 || c.Phases[2].Duration != Duration(time.Second) {
		t.Errorf("%+v", c)
	}
	// haproxy and nginx are left out because they rewrite no addresses, and so are their bounds.
	// The four phases of Kafka's own tools need real brokers.
	if len(missing) != 17 || !strings.HasPrefix(missing[0], "target haproxy is left out: ") || len(c.Bounds) != 2 || c.Bounds[1].Against != "direct" {
		t.Errorf("missing %q, bounds %+v", missing, c.Bounds)
	}
	if _, _, err := s.with(Options{Cluster: "nowhere"}); err == nil || err.Error() != `invalid cluster "nowhere": want "real", "sim", or addresses host:port,host:port` {
		t.Errorf("cluster nowhere: %v", err)
	}
	if _, _, err := s.with(Options{Targets: []string{"x"}}); err == nil || err.Error() != `scenario maximum-and-half has no target "x"` {
		t.Errorf("target x: %v", err)
	}
	f := func(scenario, want string, o Options) {
		t.Helper()
		s, err := Open(scenario)
		if err == nil {
			_, _, err = s.with(o)
		}
		if got := fmt.Sprint(err); got != want {
			t.Errorf("%s: error %s, want %s", scenario, got, want)
		}
	}
	f("bench", "scenario bench, workload down-1MiB-1 of kind frames on a cluster of kind sim: "+
		"want frames, frames-idle or frames-stalled with a cluster of kind: frames, and only there",
		Options{Cluster: "sim"})
	f("pending-upload-storm", "scenario pending-upload-storm compares clusters older and native, which are both kafka:9092 here: "+
		"choose targets of one of them with --target", Options{Cluster: "kafka:9092"})
	f("pending-upload-storm", "<nil>", Options{Cluster: "kafka:9092", Targets: []string{"tiergate", "latest-tiered"}})
	if s.Clusters[0].Kind != ClusterReal || len(s.Targets) != 6 || len(s.Bounds) != 12 {
		t.Errorf("the scenario itself was changed: %+v", s)
	}
}

// keysOfScenarios returns the path of every key of a scenario in the order of the types, list items
// as []: "phases[].workloads[].rate".
func keysOfScenarios() []string {
	var keys []string
	var collect func(path string, t reflect.Type)
	collect = func(path string, t reflect.Type) {
		for _, k := range strictyaml.FieldsOf(t) {
			p, ft := strictyaml.Join(path, k.Key), t.FieldByIndex(k.Index).Type
			if ft.Kind() == reflect.Pointer {
				ft = ft.Elem()
			}
			switch {
			case ft.Kind() == reflect.Struct:
				collect(p, ft)
			case ft.Kind() == reflect.Slice && ft.Elem().Kind() == reflect.Struct:
				collect(p+"[]", ft.Elem())
			default:
				keys = append(keys, p)
			}
		}
	}
	collect("", reflect.TypeFor[Scenario]())
	return keys
}
