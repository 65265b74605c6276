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
