// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import "testing"

func TestNeedsRestart(t *testing.T) {
	for _, test := range []struct {
		held, address string
		want          bool
	}{
		{"127.0.0.1:9644", "0.0.0.0:9644", true},
		{"[::]:9644", "127.0.0.1:9644", true},
		{"127.0.0.1:9644", ":9644", true},
		{"127.0.0.1:9644", "127.0.0.2:9644", false},
		{"127.0.0.1:9644", "0.0.0.0:9645", false},
	} {
		if err := needsRestart(test.address, test.held); (err != nil) != test.want {
			t.Errorf("from %s to %s: got %v, want a restart: %t", test.held, test.address, err, test.want)
		}
	}
}
