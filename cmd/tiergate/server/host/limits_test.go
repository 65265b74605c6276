// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package host

import (
	"math"
	"runtime"
	"testing"
)

// The memory limit is below what is in use only where the container allows no more.
func TestHeapLimit(t *testing.T) {
	for _, c := range []struct {
		buffered  int64
		used      heap
		container uint64
		want      int64
	}{
		{512 << 20, heap{10 << 20, 5 << 20}, 0, 576 << 20},
		{512 << 20, heap{10 << 20, 5 << 20}, 1 << 30, 576 << 20},
		{512 << 20, heap{4 << 30, 1 << 30}, 0, 6 << 30},
		{512 << 20, heap{4 << 30, 1 << 30}, math.MaxUint64, 6 << 30},
		{512 << 20, heap{900 << 20, 100 << 20}, 1120 << 20, 960 << 20},
	} {
		if got := heapLimit(c.buffered, c.used, c.container); got != c.want {
			t.Errorf("%d buffered, %d in use: %d, want %d", c.buffered, c.used, got, c.want)
		}
	}
	// Objects that are gone leave gaps which the limit counts, though nothing in them is live.
	all := make([][]byte, 100_000)
	for i := range all {
		all[i] = make([]byte, 1<<10)
	}
	before := measureHeap()
	for i := range all {
		if i%8 != 0 {
			all[i] = nil
		}
	}
	runtime.GC()
	runtime.GC() // the first one's sweep
	after := measureHeap()
	if gaps := after.besides - before.besides; gaps < 50<<20 {
		t.Errorf("87 MB in gaps count as %d bytes", gaps)
	}
	runtime.KeepAlive(all)
}
