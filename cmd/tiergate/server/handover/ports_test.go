// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package handover

import (
	"maps"
	"strings"
	"testing"
)

func TestNodePorts(t *testing.T) {
	want := NodePorts{1: 9193, 101: 9194}
	for _, fields := range []string{encodePorts(want), "port/1=9193 port/101=9194 list/ true"} { // The second is that of 1.4.0.
		from := Predecessor{clusters: strings.Fields(fields)}
		if got := from.NodePorts(); !maps.Equal(got, want) {
			t.Errorf("%q: got %v, want %v", fields, got, want)
		}
	}
}
