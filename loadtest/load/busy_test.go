// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"runtime"
	"testing"
	"time"

	"github.com/prometheus/procfs"
)

func TestBusyShare(t *testing.T) {
	f := func(name string, to used, want float64) {
		t.Helper()
		if got := busyShare(used{}, to, time.Second); got != want {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
	cpus := map[int64]procfs.CPUStat{0: {User: 0.5, System: 0.25, Steal: 0.25}, 1: {Idle: 0.5, Iowait: 0.5}}
	f("unknown", used{}, 0)
	f("one of two CPUs is busy", used{ticks: ticksOf(cpus, []uint64{0, 1})}, 0.5)
	f("only the busy CPU is allowed", used{ticks: ticksOf(cpus, []uint64{0})}, 1)
	limit := time.Duration(runtime.GOMAXPROCS(0)) * time.Second
	f("a CPU limit is used up", used{ticks: ticks{busy: 1, all: 64}, harness: limit}, 1)
}
