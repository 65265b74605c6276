// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"syscall"
	"testing"
)

// One thread of "tiergate serve" has the large timer slack. On any other, it would delay the runtime's
// short sleeps, and with them the event loops. With cgo (the race detector) no thread has it.
func TestOnlySysmonIsSlow(t *testing.T) {
	s := newServing(t)
	s.cmd.Env = append(s.cmd.Environ(), "GOMAXPROCS=2")
	s.start(t)
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", s.cmd.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]int{}
	for _, thread := range threads {
		slack, err := os.ReadFile("/proc/" + thread.Name() + "/timerslack_ns")
		if errors.Is(err, fs.ErrPermission) {
			const missing = "this test needs CAP_SYS_NICE: run it as root, and in Docker with --cap-add SYS_NICE"
			if os.Getenv("CI") != "true" {
				t.Skip(missing)
			}
			t.Fatal(missing)
		}
		if err != nil {
			t.Fatal(err)
		}
		got[string(slack)]++
	}
	want := map[string]int{"8000000\n": 1, "50000\n": len(threads) - 1}
	if _, _, errno := syscall.AllThreadsSyscall(syscall.SYS_GETPID, 0, 0, 0); errno == syscall.ENOTSUP {
		inherited, _, _ := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0)
		want = map[string]int{fmt.Sprintln(inherited): len(threads)}
	}
	if !maps.Equal(got, want) {
		t.Errorf("threads by timer slack in nanoseconds: %#v, want %#v", got, want)
	}
}
