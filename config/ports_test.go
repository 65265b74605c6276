// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"math/rand/v2"
	"testing"
)

// Every port has the first owner that was added for it, as in an array of ports.
func TestPortSet(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var set portSet
		var owners [64]int
		for owner := 1; owner < 12; owner++ {
			first := uint16(random.IntN(50))
			r := PortRange{First: first, Last: first + uint16(random.IntN(12))}
			set = set.with(r, owner)
			for port := r.First; port <= r.Last; port++ {
				if owners[port] == 0 {
					owners[port] = owner
				}
			}
		}
		for port, want := range owners {
			spans, _ := set.within(HostPort{Port: uint16(port)}.ports())
			if len(spans) != min(want, 1) || want > 0 && spans[0].owner != want {
				t.Fatalf("port %d is in %v of %v, want owner %d", port, spans, set, want)
			}
		}
	}
}
