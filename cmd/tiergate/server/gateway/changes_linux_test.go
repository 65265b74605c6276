// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"os"
	"testing"

	"tiergate/cmd/tiergate/server/host"
)

// Only a process of this machine and container is signalled, never a group of processes.
func TestProcessHere(t *testing.T) {
	self := os.Getpid()
	for _, c := range []struct {
		status Process
		want   bool
	}{
		{Process{}, false},
		{Process{PID: -1}, false},
		{Process{PID: -self, Start: host.ProcessStart(self)}, false},
		{Process{PID: self}, false},
		{Process{PID: self, Start: "1"}, false},
		{Process{PID: self, Start: host.ProcessStart(self)}, true},
	} {
		if got := c.status.Here(); got != c.want {
			t.Errorf("%+v: %v, want %v", c.status, got, c.want)
		}
	}
}
