// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package host

import "testing"

func TestCheckGo(t *testing.T) {
	for running, want := range map[string]bool{
		"go1.26.0": true, "go1.26.8 X:nogreenteagc": true, "go1.26.8-X:nodwarf5": true,
		"go1.27.0": false, "go1.27rc1": false, "go1.260": false, "devel go1.27-abcdef": false, "": false,
	} {
		if err := checkGo(running); (err == nil) != want {
			t.Errorf("%q: %v, want tested: %t", running, err, want)
		}
	}
}
