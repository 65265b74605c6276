// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tiergate/loadtest/report"
)

// A job that cannot finish, since a partition has no leader any more, ends the run with an error.
func TestJobsThatDoNotFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended, failure := make(chan error, 1), errors.New("a transaction is open")
		err := finishWithin(time.Minute, ended, func() { ended <- failure })
		if !errors.Is(err, failure) || !strings.Contains(err.Error(), "did not finish within 1m0s") {
			t.Errorf("error %v, want one that says that the workloads did not finish, with their error", err)
		}
		ended <- nil
		if err := finishWithin(time.Minute, ended, func() { t.Error("a job that has ended was canceled") }); err != nil {
			t.Error(err)
		}
	})
}

// Whoever reads only the report must see that the run did not cover the whole scenario.
func TestReportNamesPhasesThatWereLeftOut(t *testing.T) {
	s, err := Parse("some.yaml", []byte(`
name: some
clusters: [{kind: sim}]
targets: [{kind: direct}, {kind: direct, name: other}]
phases:
  - {name: first, duration: 300ms, workloads: [{name: a, kind: admin, rate: 50}]}
  - {name: foreign, targets: [other], duration: 300ms, workloads: [{name: b, kind: admin, rate: 50}]}
  - {name: last, duration: 300ms, workloads: [{name: c, kind: admin, rate: 50}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	f := func(targets, phases []string, want ...string) {
		t.Helper()
		r, err := Run(t.Context(), Options{Scenario: s, Tool: "test", Progress: newLogProgress(t, nil), Targets: targets, Phases: phases})
		if err != nil {
			t.Fatal(err)
		}
		// The user has chosen what to leave out, so nothing counts as missing.
		if !slices.Equal(r.Notes, want) || len(r.Missing) > 0 {
			t.Errorf("targets %q, phases %q: notes %q and missing %q, want only the notes %q", targets, phases, r.Notes, r.Missing, want)
		}
		for _, note := range want {
			if text := report.Text(r); !strings.Contains(text, note) {
				t.Errorf("the report lacks %q:\n%s", note, text)
			}
		}
	}
	f([]string{"other"}, nil)
	f([]string{"direct"}, []string{"f", "typo"},
		"--phase leaves out these phases: last",
		`--phase "typo" selects nothing; to list the phases, use --dry-run without --phase`,
		"phase foreign is left out: none of its targets is part of this run")
}
