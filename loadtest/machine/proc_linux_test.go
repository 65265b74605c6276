// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package machine

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The clock that is found by process id is the one that the process has for itself.
func TestCPUOfAProcess(t *testing.T) {
	read := func() time.Duration {
		var now unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &now); err != nil {
			t.Fatal(err)
		}
		return time.Duration(now.Nano())
	}
	before := read()
	got, err := Own()
	if after := read(); err != nil || got < before || got > after {
		t.Errorf("%v, %v; want %v to %v", got, err, before, after)
	}
	if _, err := cpuOf(1<<22 + 1); err == nil { // above the highest pid_max
		t.Error("no error for a process that does not exist")
	}
}
