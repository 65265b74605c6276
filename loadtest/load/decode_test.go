// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

// Values as people type them mean the same as the first form.
func TestFormsOfScenarios(t *testing.T) {
	t.Setenv("BROKERS", "a:9092, b:9092")
	f := func(file, clean string, forms ...string) {
		t.Helper()
		parse := func(form string) *Scenario {
			s, err := Parse("s.yaml", []byte(strings.Replace(file, "VALUE", form, 1)))
			if err != nil {
				t.Fatalf("%s: %v", form, err)
			}
			s.Text = ""
			return s
		}
		for _, form := range forms {
			if got, want := parse(form), parse(clean); !reflect.DeepEqual(got, want) {
				t.Errorf("%s:\ngot  %+v\nwant %+v", form, got, want)
			}
		}
	}
	const head = "name: a\ntargets: [{kind: direct}]\n"
	const least = head + "phases: [{name: p, workloads: [{kind: produce}]}]\n"
	workload := head + "phases: [{name: p, workloads: [{kind: produce, VALUE}]}]\n"
	f("VALUE"+least, "", "\uFEFF", "---\n# a comment\n---\n")
	f(workload, "acks: leader", "acks: 1", `acks: "1"`, "acks: Leader")
	f(workload, "acks: all", "acks: -1")
	f(workload, "acks: none", "acks: 0")
	f(workload, "compression: zstd", "compression: ZSTD")
	f(workload, "linger: 24h", "linger: 1d")
	f(workload, "batch: 1MiB", "batch: 1Mi")
	f(workload, "clients: 10", `clients: "10"`, "clients: 010", "<<: &many {clients: 10}")
	f(least+"topics: [{name: t, tiered: VALUE}]", "true", "yes")
	f(least+"clusters: [{kind: existing, bootstrap: VALUE}]", `["a:9092", "b:9092"]`, `"a:9092,PLAINTEXT://b:9092"`, "${BROKERS}")
	f(least+"about: VALUE", `"\x24{UNSET}"`, "${UNSET}")
}

// Earlier releases accepted a topic in these workloads. It has no effect.
func TestTopicWithoutEffect(t *testing.T) {
	for _, kind := range []WorkloadKind{WorkloadConnections, WorkloadAdmin} {
		text := fmt.Sprintf("name: a\ntargets: [{kind: direct}]\ntopics: [{name: t}]\nphases: [{name: p, workloads: [{kind: %s, topic: t}]}]\n", kind)
		if _, err := Parse("s.yaml", []byte(text)); err != nil {
			t.Error(err)
		}
	}
}

func TestOversizeScenarios(t *testing.T) {
	if _, err := Open("/dev/zero"); fmt.Sprint(err) != "read /dev/zero: is larger than 4 MiB" {
		t.Errorf("/dev/zero: %v", err)
	}
	if _, err := Parse("s.yaml", []byte(strings.Repeat("[", 100_000))); !strings.HasSuffix(fmt.Sprint(err), "nested more than 64 levels deep") {
		t.Errorf("deep: %v", err)
	}
}

// A target's config takes what tiergate's configuration does, and YAML in quotes.
func TestConfigOfATarget(t *testing.T) {
	t.Setenv("TOPIC", "a, b")
	for config, want := range map[string]string{
		`{earliest_pending_upload: "off"}`:                         "earliest_pending_upload: off\n",
		`{runtime: "{scheduler_tuning: false}"}`:                   "runtime: {scheduler_tuning: false}\n",
		`{runtime: {scheduler_tuning: false}}`:                     `runtime: {"scheduler_tuning": "false"}` + "\n",
		"\n      limits:\n        max_pipes: 0\n        a: {b: c}": `limits: {"max_pipes": "0", "a": {"b": "c"}}` + "\n",
		`{monitor: {}}`: "monitor: {}\n",
		`{monitor: {topics: ["*", "${TOPIC}", "$${TOPIC}"]}}`: `monitor: {"topics": ["*", "a, b", "$${TOPIC}"]}` + "\n",
		`{monitor: {<<: *both, exclude_topics: *list}}`:       `monitor: {"exclude_topics": ["a"], "topics": ["a"]}` + "\n",
		`{log: {level: }}`: "s.yaml:6:27: targets[0].config.log.level: missing value: want text, or remove the key",
		`[a]`:              "s.yaml:6:13: targets[0].config: invalid value (a list): want a mapping",
	} {
		s, err := Parse("s.yaml", []byte("name: a\nx-a: &both {topics: &list [a]}\nphases: [{name: p, workloads: [{kind: produce}]}]\n"+
			"targets:\n  - kind: tiergate\n    config: "+config))
		got := fmt.Sprint(err)
		if err == nil {
			got = s.Targets[0].moreConfig()
		}
		if got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", config, got, want)
		}
	}
}
