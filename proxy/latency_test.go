// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"testing"
	"time"

	"tiergate/rewrite"
)

// With a clock that goes on by a millisecond whenever it is read: one for a request through
// tiergate, one for its response, and between the two events both that and the broker's time.
func TestLatencies(t *testing.T) {
	s := newServerWithoutTicks(t, newEcho(t).dial, rewrite.Rules{})
	now := time.Duration(0)
	onLoop(t, s.loops[0], func() {
		s.loops[0].watch.clock = func() time.Duration {
			now += time.Millisecond
			return now
		}
	})
	c := connect(t, s)
	for i := range 3 {
		mustWrite(t, c, request(3, 1, int32(i)))
		mustRead(t, c)
	}
	tickAfter(t, s, 0)
	for i, want := range []time.Duration{requestAdded: 3 * time.Millisecond, responseAdded: 3 * time.Millisecond, brokerTook: 6 * time.Millisecond} {
		if h := s.metrics.latencies.all.of(interval(i), 3); h.count() != 3 || time.Duration(h.sum) != want {
			t.Errorf("interval %d: %d times, %v in all; want 3, %v", i, h.count(), time.Duration(h.sum), want)
		}
	}
}

// On a busy loop one piece of work stands for several, and frames that waited are all measured.
func TestStopwatchOfABusyLoop(t *testing.T) {
	const frames = 10_000
	w := newStopwatch(time.Now())
	w.clock = func() time.Duration { return time.Second }
	for range frames {
		w.passes(requestAdded, 3, w.time())
		w.passes(responseAdded, 3, time.Millisecond) // since an earlier piece of work
		w.end()
	}
	for i, want := range []time.Duration{requestAdded: 0, responseAdded: frames * 999 * time.Millisecond} {
		if h := w.seen[i][3]; h.count() != frames || time.Duration(h.sum) != want {
			t.Errorf("interval %d: %d times, %v in all; want %d, %v", i, h.count(), time.Duration(h.sum), frames, want)
		}
	}
}

// A client that waits for each response makes requests and responses alternate. Both must be sampled.
func TestStopwatchSamplesBothDirections(t *testing.T) {
	const exchanges = 5000
	w := newStopwatch(time.Now())
	for range exchanges {
		for _, of := range []interval{requestAdded, responseAdded} {
			w.passes(of, 3, w.time())
			w.end()
		}
	}
	for _, of := range []interval{requestAdded, responseAdded} {
		if got := w.seen[of][3].count(); got != exchanges {
			t.Errorf("interval %d: %d times, want %d", of, got, exchanges)
		}
	}
}

// The stopwatch must cost next to nothing beside the system calls for a frame: one frame in
// each piece of work is the worst case.
func BenchmarkStopwatch(b *testing.B) {
	w := newStopwatch(time.Now())
	b.ReportAllocs()
	for b.Loop() {
		w.passes(requestAdded, 3, w.time())
		w.end()
	}
}

// count returns how many durations were counted.
func (h *histogram) count() (total uint64) {
	for _, n := range h.counts {
		total += n
	}
	return total
}
