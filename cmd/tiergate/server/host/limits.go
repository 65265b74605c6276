// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package host

import (
	"context"
	"log/slog"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"syscall"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/prometheus/procfs"
)

const (
	// heapBesides is the heap for idle sessions and the process itself, in addition to
	// limits.max_buffered_bytes. Above the sum the garbage collector works harder.
	heapBesides = 64 << 20
	// heapEvery is how often the memory limit follows the heap.
	heapEvery = 10 * time.Second
)

// LimitHeap keeps a memory limit until ctx ends, so that the garbage collector frees the buffers of
// sessions before they double the heap. GOMEMLIMIT has precedence if it is set.
// buffered returns limits.max_buffered_bytes.
func LimitHeap(ctx context.Context, log *slog.Logger, buffered func() int64) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	ticker := time.NewTicker(heapEvery)
	defer ticker.Stop()
	for scarce := false; ; {
		allowed, _ := memlimit.FromCgroup() // the limit may change; an error means that there is no limit
		used := measureHeap()
		limit := heapLimit(buffered(), used, allowed)
		debug.SetMemoryLimit(limit)
		before, inUse := scarce, used.live+used.besides
		if scarce = inUse > limit; scarce && !before {
			log.Warn("memory is scarce, so garbage collection takes up to half of the CPU time: raise the memory limit of the container, or lower limits.max_sessions",
				"limit", allowed, "in_use", inUse)
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// heap is the memory that counts against Go's memory limit, in bytes.
type heap struct {
	// live is what the last collection found in use.
	live int64
	// besides is the memory that no collection frees: the gaps between objects, the stacks, and the runtime's own
	// memory.
	besides int64
}

func measureHeap() heap {
	all := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
	}
	metrics.Read(all)
	at := func(i int) int64 { return int64(all[i].Value.Uint64()) } //nolint:gosec // no heap is that large
	return heap{live: at(0), besides: at(1) - at(2) - at(3) - at(4)}
}

// heapLimit returns the memory limit for the given use of the heap.
//
// The limit rises with the use, because a lower limit would make the garbage collector run without end. For example,
// 50,000 sessions with TLS may need 4 GB, since crypto/tls keeps 40 KiB for each side that has received large records.
// Once half of these sessions are gone, the gaps between objects take as much.
//
// A busy collector is still better than a process that the kernel kills. So the container's limit (0 if there is none)
// has precedence, less a seventh for the kernel's own buffers.
func heapLimit(buffered int64, used heap, container uint64) int64 {
	limit := max(buffered+heapBesides, used.besides+used.live+used.live/4)
	if container > 0 && container < math.MaxInt64 {
		limit = min(limit, int64(container/7*6))
	}
	return limit
}

// DescriptorLimit is how many descriptors the process may open, or 0 if that is unknown.
// The Go runtime has raised the soft limit to the hard limit.
func DescriptorLimit() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 0
	}
	return int(min(limit.Cur, 1<<30))
}

// ProcessStart returns when a process was started, in clock ticks since the machine booted. This time distinguishes the
// process from others that had the same id. The result is empty if there is no such process, or no /proc.
func ProcessStart(pid int) string {
	if process, err := procfs.NewProc(pid); err == nil {
		if stat, err := process.Stat(); err == nil {
			return strconv.FormatUint(stat.Starttime, 10)
		}
	}
	return ""
}
