// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package host

import (
	"slices"
	"testing"
)

func TestCheckGo(t *testing.T) {
	for running, want := range map[string]bool{
		"go1.27.0": true, "go1.27.5 X:nogreenteagc": true, "go1.27.5-X:nodwarf5": true, "go1.27.3": true,
		"go1.28.0": false, "go1.28rc1": false, "go1.270": false, "devel go1.27-abcdef": false, "": false,
	} {
		if err := checkGo(running); (err == nil) != want {
			t.Errorf("%q: %v, want tested: %t", running, err, want)
		}
	}
}

func TestNotesOfABuild(t *testing.T) {
	const off = "the scheduler tuning is off, since it is not tested with go1.28.0. This binary works the same, with more CPU time: build it with go1.27"
	if got := (Build{Go: "go1.28.0"}).Notes(); !slices.Equal(got, []string{off}) {
		t.Errorf("with a later Go: %q", got)
	}
	if got := (Build{Go: "go1.27.3"}).Notes(); got != nil {
		t.Errorf("with a tested Go: %q", got)
	}
}
