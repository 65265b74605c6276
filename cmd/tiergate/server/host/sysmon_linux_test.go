// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package host

import (
	"os"
	"runtime"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"
)

// Processors that are added later find idle threads with the usual slack, so sysmon starts none.
func TestThreadsForMoreProcessors(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	if SlowSysmon(); sysmon.off != nil {
		if b := ReadBuild(""); os.Getenv("CI") == "true" && b.Tuned() && !b.Cgo {
			t.Fatal(sysmon.off)
		}
		t.Skipf("sysmon cannot be slowed here: %v", sysmon.off)
	}
	defer SetScheduler(Runtime{})
	const processors = 24
	SetScheduler(Runtime{SchedulerTuning: true}).SetProcessors(processors)
	if threads, _ := runtime.ThreadCreateProfile(nil); runtime.GOMAXPROCS(0) != processors || threads < threadsFor(processors) {
		t.Errorf("%d processors and %d threads, want %d and %d", runtime.GOMAXPROCS(0), threads, processors, threadsFor(processors))
	}
	var slow atomic.Int32
	onThreads(2*processors, func() {
		if slack, _ := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); slack != int(usualSlack) {
			slow.Add(1)
		}
	})
	if n := slow.Load(); n > 0 {
		t.Errorf("%d threads that run goroutines have another slack than %v", n, usualSlack)
	}
}
