// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"regexp"
	"strings"
	"testing"
)

func TestExcerpt(t *testing.T) {
	r := handmade()
	*r.Bounds[0].AtLeast = 0.99
	r.Target("tiergate").Workload("lookups").Rounds[0].Counts.Wrong = 2
	r.Result = Evaluate(r)
	golden(t, "excerpt.md", Excerpt(r))
}

// Only workloads in which the same bound is held share a row, and only in the excerpt.
func TestRowsOfExcerpts(t *testing.T) {
	r := &Run{Targets: []Target{{Name: "tiergate"}, {Name: "haproxy"}, {Name: "nginx"}}}
	// add adds six rounds, of which the last has more.
	add := func(target int, workload string, value, more float64) {
		w := Workload{Name: workload}
		for i, v := range []float64{value, value, value, value, value, value + more} {
			w.Rounds = append(w.Rounds, Round{Round: i + 1, Figures: map[Figure]float64{FigureCPUPerGB: v}})
		}
		r.Targets[target].Workloads = append(r.Targets[target].Workloads, w)
	}
	for name, value := range map[string]float64{"a": 0.5, "b": 1.2, "c": 0.8, "d": 0.98, "e": 1.3, "f": 0.6} {
		add(0, name, value, 0.05)
		add(1, name, 1, 0)
	}
	add(2, "c", 0.9, 0)
	bound := func(b Bound, most float64, workloads string) {
		for name := range strings.FieldsSeq(workloads) {
			one := b
			one.Text, one.Target, one.Workload, one.Figure, one.AtMost = b.Text+", "+name, "tiergate", name, FigureCPUPerGB, &most
			r.Bounds = append(r.Bounds, one)
		}
	}
	bound(Bound{Text: "CPU", By: ByRatio, BestOf: []string{"haproxy", "nginx"}}, 1, "a b c d e")
	bound(Bound{Text: "CPU", By: ByRatio, BestOf: []string{"haproxy", "nginx"}}, 0.7, "f")
	bound(Bound{Text: "seconds", By: ByValue}, 2, "a b c d")
	golden(t, "excerpt-rows.md", Excerpt(r))
	if got := len(r.boundsSection().Tables[0].Rows); got != len(r.Bounds) {
		t.Errorf("the report has %d rows, want %d", got, len(r.Bounds))
	}
}

func TestSectionsOfExcerpts(t *testing.T) {
	f := func(name string, r *Run, want string) {
		t.Helper()
		equal(t, name, strings.Join(regexp.MustCompile(`(?m)^## .*`).FindAllString(Excerpt(r), -1), " "), want)
	}
	r := lifelike()
	f("two phases", r, "## Bounds ## produce: produce-1k ## consume: consume-1k ## Verification")
	for i := range r.Targets {
		third := r.Targets[i].Workloads[0]
		third.Name, third.Phase = "third", "third"
		r.Targets[i].Workloads = append(r.Targets[i].Workloads, third)
	}
	f("three phases", r, "## Bounds ## Verification")
	r = &Run{Tables: append(r.Tables, Table{Title: "Details", Detail: true, Head: []string{"a"}, Rows: [][]string{{"b"}}})}
	f("only tables", r, "## Followers")
}
