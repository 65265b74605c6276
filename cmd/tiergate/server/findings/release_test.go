// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package findings

import "testing"

// The first guess is that of a real broker of Kafka 4.3.0, whose controller still runs 4.1.1.
func TestReleaseDuringARollingUpgrade(t *testing.T) {
	for _, c := range []struct {
		guess       string
		listOffsets int16
		want        string
	}{
		{"at least v3.9", 11, "4.2 or later"},
		{"at least v3.9", 10, "4.0 or 4.1"},
		{"at least v3.9", 9, "at least 3.9"},
		{"v4.3", 11, "4.3"},
	} {
		if got := Release(c.guess, c.listOffsets); got != c.want {
			t.Errorf("%q, %d: got %q, want %q", c.guess, c.listOffsets, got, c.want)
		}
	}
}
