// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package kafka

import "testing"

func TestAtLeast(t *testing.T) {
	for version, want := range map[string]bool{"3.9.1": false, "4.1.1": false, "4.2.0": true, "4.3.0": true, "4.10.0": true, "5.0.0": true, "x": false} {
		if got := AtLeast(version, 4, 2); got != want {
			t.Errorf("%s: got %v, want %v", version, got, want)
		}
	}
}
