// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package connections

import (
	"context"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"tiergate/loadtest/rig/machine"
	"tiergate/test/kit/stand"
)

// The clients connect at once. Each gives up after 10 s, as Java does at first, and tries again. A key of 4,096 bits
// and a tenth of a core stand for many more clients on a real machine.
func TestStormOfHandshakes(t *testing.T) {
	stand.Tier(t, stand.Suite)
	const (
		clients, timeout, backoff = 1000, 10 * time.Second, 100 * time.Millisecond
		// A baseline may never recover, so it gets less time.
		longest, longestOfBaseline = 15 * time.Minute, 4 * time.Minute
	)
	secured := withRSA(t, 4096)
	for i, binary := range binaries(t) {
		limit := longest
		if i > 0 {
			limit = longestOfBaseline
		}
		r := newRig(t, binary, secured)
		storm, cancel := context.WithTimeout(t.Context(), limit)
		var throttling, all sync.WaitGroup
		throttling.Go(func() { throttle(storm, r.Process().PID(), 0.1) })

		var served, attempts atomic.Int32
		began := time.Now()
		for range clients {
			all.Go(func() {
				for storm.Err() == nil {
					attempts.Add(1)
					if r.visit(storm, timeout) == nil {
						served.Add(1)
						return
					}
					time.Sleep(backoff) //nolint:forbidigo // A client pauses before it tries again.
				}
			})
		}
		all.Wait()
		cancel()
		throttling.Wait()

		t.Logf("%s: %d of %d clients were served in %v, with %d attempts and %v of CPU time",
			binary, served.Load(), clients, time.Since(began).Round(time.Second), attempts.Load(), r.usage(t).CPU.Round(time.Millisecond))
		if i == 0 && served.Load() != clients {
			t.Errorf("want all clients served; the log ends with:\n%s", r.LogTail())
		}
		r.Kill()
	}
}

// throttle gives a process a part of one core until ctx ends. It stops the process whenever its quota is used up, as a
// cgroup would, and needs no privilege.
func throttle(ctx context.Context, pid int, cores float64) {
	const period = 100 * time.Millisecond
	defer func() { _ = syscall.Kill(pid, syscall.SIGCONT) }()
	ticker := time.NewTicker(period / 20)
	defer ticker.Stop()
	var allowed time.Duration
	for last := time.Now(); ctx.Err() == nil; {
		now := <-ticker.C
		usage, err := machine.Of(pid)
		if err != nil {
			return
		}
		allowed += time.Duration(cores * float64(now.Sub(last)))
		allowed = min(allowed, usage.CPU+time.Duration(cores*float64(period)))
		last = now
		signal := syscall.SIGCONT
		if usage.CPU >= allowed {
			signal = syscall.SIGSTOP
		}
		_ = syscall.Kill(pid, signal)
	}
}
