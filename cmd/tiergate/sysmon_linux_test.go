// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"tiergate/test/kit/fixture"
)

// hasCgo reports whether the test's binary is linked with cgo, as with the race detector.
func hasCgo() bool {
	_, _, errno := syscall.AllThreadsSyscall(syscall.SYS_GETPID, 0, 0, 0)
	return errno == syscall.ENOTSUP
}

// schedulerCases are processes by their GOMAXPROCS and their keys of runtime, and what is in effect in them.
var schedulerCases = []struct {
	processors int
	keys       string
	loops      int
	tuned      bool
}{
	{2, "", 2, build().Tuned()},
	{2, "scheduler_tuning: false", 2, false},
	{2, "event_loops: 3", 3, build().Tuned()},
	{64, "event_loops: 2", 2, build().Tuned()},
	{64, "", 64, build().Tuned()},
}

func startWithRuntime(t *testing.T, processors int, keys string) *serving {
	t.Helper()
	s := newServing(t)
	s.edit(t, "upstream:", "runtime: {"+keys+"}\nupstream:")
	s.cmd.Env = append(s.cmd.Environ(), fmt.Sprint("GOMAXPROCS=", processors))
	s.start(t)
	return s
}

// The log and the metrics say how many loops there are, and which tuning is in effect.
func TestSchedulerIsReported(t *testing.T) {
	for _, c := range schedulerCases {
		t.Run(fmt.Sprint(c.processors, " ", c.keys), func(t *testing.T) {
			s := startWithRuntime(t, c.processors, c.keys)
			slow := c.tuned && !hasCgo()
			line := s.awaitLines(t, 1, "event loops are running")[0]
			want := fmt.Sprintf("event_loops=%d slow_sysmon=%t yield=%t follow_need=%[3]t", c.loops, slow, c.tuned)
			if !strings.Contains(line, want) || strings.Contains(line, "reason=") == slow {
				t.Errorf("got %q, want %q, and a reason unless sysmon is slow", line, want)
			}
			value := map[bool]string{false: "0", true: "1"}
			for series, want := range map[string]string{
				`tiergate_scheduler_tuning{measure="slow_sysmon"}`: value[slow],
				`tiergate_scheduler_tuning{measure="yield"}`:       value[c.tuned],
				`tiergate_scheduler_tuning{measure="follow_need"}`: value[c.tuned],
			} {
				if got := s.metric(t, series); got != want {
					t.Errorf("%s is %q, want %q", series, got, want)
				}
			}
			idle := strconv.Itoa(map[bool]int{false: c.loops, true: 1}[c.tuned])
			for _, series := range []string{"tiergate_active_loops", "go_sched_gomaxprocs_threads"} {
				fixture.Await(t, series+" of "+idle, func() bool {
					if s.metric(t, series) == idle {
						return true
					}
					time.Sleep(6 * time.Second) //nolint:forbidigo // On a slow machine, scrapes keep a processor for 5 s.
					return false
				})
			}
		})
	}
}

// One thread of "tiergate serve" has the large timer slack. On any other, it would delay the runtime's
// short sleeps, and with them the event loops. With cgo (the race detector) no thread has it.
func TestOnlySysmonIsSlow(t *testing.T) {
	for _, c := range schedulerCases {
		t.Run(fmt.Sprint(c.processors, " ", c.keys), func(t *testing.T) {
			checkSlack(t, startWithRuntime(t, c.processors, c.keys), c.tuned)
		})
	}
}

func checkSlack(t *testing.T, s *serving, slow bool) {
	t.Helper()
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", s.cmd.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]int{}
	for _, thread := range threads {
		slack, err := os.ReadFile("/proc/" + thread.Name() + "/timerslack_ns")
		if errors.Is(err, fs.ErrPermission) {
			const missing = "this test needs CAP_SYS_NICE: run it as root, and in Docker with --cap-add SYS_NICE"
			if os.Getenv("CI") != "true" || os.Geteuid() != 0 { // CI runs it as root in `make test-root`.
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
	if !slow {
		want = map[string]int{"50000\n": len(threads)}
	}
	if hasCgo() {
		inherited, _, _ := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0)
		want = map[string]int{fmt.Sprintln(inherited): len(threads)}
	}
	if !maps.Equal(got, want) {
		t.Errorf("threads by timer slack in nanoseconds: %#v, want %#v", got, want)
	}
}
