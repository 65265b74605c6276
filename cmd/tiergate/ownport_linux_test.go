// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"
)

// Linux refuses to bind a port on all interfaces while it is bound on one. So the running process is in its own way.
func TestPortMovesToAllInterfaces(t *testing.T) {
	s := startReplaceable(t, newServing(t))
	for _, address := range []string{s.admin, s.bootstrap} {
		everywhere := strings.Replace(address, "127.0.0.1", "0.0.0.0", 1)
		s.edit(t, address, everywhere)
		for _, command := range []string{"reload", "upgrade"} {
			want := "cannot listen on " + everywhere + " while the running tiergate listens on " + address +
				": neither a reload nor an upgrade can make this change, so restart tiergate"
			if out, code := s.command(t, command); code != 1 || !strings.Contains(out, want) || strings.Contains(out, "another tiergate") {
				t.Errorf("%s: exit code %d, %s\nwant 1 and %s", command, code, out, want)
			}
		}
		s.edit(t, everywhere, address)
	}
	s.upgrade(t)
}
