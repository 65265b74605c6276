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
