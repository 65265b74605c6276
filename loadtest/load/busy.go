// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"runtime"
	"slices"
	"time"

	"github.com/prometheus/procfs"
)

// ticks are the seconds that the CPUs of this process have been busy, and busy or idle. They are 0 if unknown.
type ticks struct{ busy, all float64 }

// readTicks counts only the CPUs on which this process may run. In a container, /proc/stat also has the host's others.
func readTicks() ticks {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return ticks{}
	}
	self, err := fs.Self()
	if err != nil {
		return ticks{}
	}
	status, err := self.NewStatus()
	if err != nil {
		return ticks{}
	}
	stat, err := fs.Stat()
	if err != nil {
		return ticks{}
	}
	return ticksOf(stat.CPU, status.CpusAllowedList)
}

func ticksOf(cpus map[int64]procfs.CPUStat, allowed []uint64) ticks {
	var t ticks
	for id, c := range cpus {
		if slices.Contains(allowed, uint64(id)) {
			busy := c.User + c.Nice + c.System + c.IRQ + c.SoftIRQ + c.Steal
			t.busy += busy
			t.all += busy + c.Idle + c.Iowait
		}
	}
	return t
}

// busyShare returns the share of the available CPU time that was in use between two samples, or 0 if that is unknown.
// A container's CPU limit leaves CPUs idle. GOMAXPROCS follows that limit, so the load test and the target are also
// measured against it.
func busyShare(from, to used, elapsed time.Duration) float64 {
	share := 0.0
	if all := to.ticks.all - from.ticks.all; all > 0 {
		share = (to.ticks.busy - from.ticks.busy) / all
	}
	if elapsed > 0 {
		own := to.harness - from.harness + max(0, to.CPU-from.CPU)
		share = max(share, own.Seconds()/elapsed.Seconds()/float64(runtime.GOMAXPROCS(0)))
	}
	return min(share, 1)
}
