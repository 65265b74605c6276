// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package machine

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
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

func TestBusy(t *testing.T) {
	proc := t.TempDir()
	if err := os.WriteFile(filepath.Join(proc, "stat"), []byte("cpu  100 1 20 5000 7 3 4 2 50 0\ncpu0 1 1 1 1 1 1 1 1 1 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := busyOf(proc); err != nil || got != 1300*time.Millisecond {
		t.Errorf("CPU of the machine: %v, %v, want 1.3s", got, err)
	}
}

// Memory is in bytes. That of a process that has ended is unknown, not 0.
func TestMemory(t *testing.T) {
	var u Usage
	if err := u.add(os.Getpid()); err != nil || u.RSS < 1<<20 || u.RSSAnon < 64<<10 || u.RSSAnon >= u.RSS || u.Peak < 1<<20 || memory() < u.Peak {
		t.Errorf("%+v of %d bytes, %v", u, memory(), err)
	}
	zombie := exec.Command("true")
	if err := zombie.Start(); err != nil {
		t.Fatal(err)
	}
	err := error(unix.EINTR)
	for errors.Is(err, unix.EINTR) {
		err = unix.Waitid(unix.P_PID, zombie.Process.Pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil)
	}
	if got, unknown := Of(zombie.Process.Pid); err != nil || unknown == nil {
		t.Errorf("usage of a zombie: %+v, %v", got, err)
	}
	if err := zombie.Wait(); err != nil {
		t.Error(err)
	}
}
