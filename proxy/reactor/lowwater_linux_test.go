// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import "testing"

func TestReliableLowWater(t *testing.T) {
	for release, want := range map[string]bool{
		"4.4.0": false, "4.18.0-553.el8_10.x86_64": false, "5.11.22": false, "": false, "linux": false,
		"5.12.0": true, "5.14.0-427.el9.x86_64": true, "6.1.0-18-amd64": true, "10.0-rc1": true,
	} {
		if got := reliableLowWater(release); got != want {
			t.Errorf("%q: %v, want %v", release, got, want)
		}
	}
}
