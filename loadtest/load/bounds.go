// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"fmt"

	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
)

// state has the offsets that the broker itself returned for a partition: -2, -4, -5 and -1.
type state struct{ kafka.Lookups }

// pending returns the -6 offset that follows from a state by the rules of KIP-1023. These rules were compared with
// brokers that support -6. tiered says whether the topic has remote storage.
func (s state) pending(tiered bool) int64 {
	x := s.Start.Offset
	switch {
	case s.Tiered.Offset >= 0:
		x = max(s.Tiered.Offset+1, s.Start.Offset)
	case !tiered || s.Local.Offset != s.Start.Offset:
		return -1
	}
	if x >= s.Last.Offset {
		return -1
	}
	return x
}

// first returns the lowest -6 offset that is valid in this state or a later one. That works because the uploaded part
// and the log start only grow. The exception is a new leader that does not know yet what is uploaded, which returns the
// log start.
func (s state) first() int64 {
	if s.Tiered.Offset < 0 {
		return s.Start.Offset
	}
	return max(s.Tiered.Offset+1, s.Start.Offset)
}

// offsets summarizes the -6 offsets of one partition whose requests were sent after one
// snapshot and whose responses were received before a later one.
type offsets struct {
	count        int64
	lowest, most int64 // the range of the offsets other than -1
	none         int64 // number of those that are -1
	lowestEpoch  int32
	mostEpoch    int32
}

func (a *offsets) add(offset int64, epoch int32) {
	a.count++
	if offset < 0 {
		a.none++
		return
	}
	if a.count-a.none == 1 {
		*a = offsets{a.count, offset, offset, a.none, epoch, epoch}
		return
	}
	a.lowest, a.most = min(a.lowest, offset), max(a.most, offset)
	a.lowestEpoch, a.mostEpoch = min(a.lowestEpoch, epoch), max(a.mostEpoch, epoch)
}

// change has the states of a partition in two snapshots.
type change struct {
	before, after state
	// disturbed is set if a restart or a leader change happened between the snapshots. The later leader may then know
	// less about the uploads than the earlier one.
	disturbed bool
}

// check returns why the offsets are wrong, or "" if they are possible. c.before was read before the requests were sent,
// c.after was read after the responses had arrived, and a broker's offsets only grow. So an offset other than -1 must
// be between the two states and below the end, and its epoch must be between their epochs. -1 is correct if it follows
// from either state, or if the upload may have reached the end in between.
func (a *offsets) check(c change, tiered bool) string {
	before, after := c.before, c.after
	low, high := before.first(), after.first()
	if c.disturbed {
		low, high = before.Start.Offset, after.Last.Offset
	}
	named := a.count > a.none
	switch {
	case named && !tiered:
		return fmt.Sprintf("offset %d for a topic without remote storage", a.most)
	case named && (a.lowest < low || a.most > high || a.most >= after.Last.Offset):
		return fmt.Sprintf("offsets from %d to %d, want %d to %d, below %d", a.lowest, a.most, low, high, after.Last.Offset)
	case named && (a.lowestEpoch < max(before.Tiered.Epoch, before.Start.Epoch, 0) && !c.disturbed || a.mostEpoch > after.Last.Epoch):
		return fmt.Sprintf("leader epochs from %d to %d, the broker's latest is %d", a.lowestEpoch, a.mostEpoch, after.Last.Epoch)
	case a.none > 0 && tiered && !c.disturbed && before.pending(tiered) >= 0 && after.pending(tiered) >= 0 && high < before.Last.Offset:
		return fmt.Sprintf("no offset, want %d, which is not uploaded yet", after.pending(tiered))
	}
	return ""
}

// disturbance reports whether a restart or a new leader came between two snapshots of a partition.
func disturbance(before, after state) bool {
	return after.Last.Epoch != before.Last.Epoch || after.Tiered.Offset < before.Tiered.Offset ||
		before.Tiered.Offset < 0 && after.Tiered.Offset >= 0 && before.Local != before.Start
}

// window identifies the requests that were sent after the snapshot "from", and whose responses arrived before the
// snapshot "to" began.
type window struct{ from, to int }

// keptSnapshots covers the longest time that a request can be in flight.
const keptSnapshots = int(exchangeTimeout/snapshotEvery) + 2

// truth compares -6 offsets with snapshots of the brokers' own state.
type truth struct {
	tiered  bool
	states  map[int][]state // the snapshots that windows still need, by number
	shaken  map[int]bool    // whether the attempt before a snapshot failed, by number
	latest  int             // number of the latest snapshot, -1 at first
	windows map[window][]offsets
	counts  report.Counts
	notes   []string
}

func newTruth(tiered bool) *truth {
	return &truth{tiered: tiered, states: make(map[int][]state), shaken: make(map[int]bool), latest: -1, windows: make(map[window][]offsets)}
}

// snapshot adds the next snapshot, and compares the windows that end with it.
func (t *truth) snapshot(s []state, shaken bool) {
	t.latest++
	t.states[t.latest], t.shaken[t.latest] = s, shaken
	for w, list := range t.windows {
		if w.to <= t.latest {
			t.compare(w, list)
			delete(t.windows, w)
		}
	}
	keep := t.latest
	for w := range t.windows {
		keep = min(keep, w.from)
	}
	for n := range t.states {
		// Requests in flight may have been sent after an earlier snapshot, so some are kept.
		if n < keep-keptSnapshots {
			delete(t.states, n)
			delete(t.shaken, n)
		}
	}
}

// window returns the summaries, by partition, for the requests between two snapshots. sent is the latest snapshot at
// the time of the request. begun is the first snapshot that begins after the response.
func (t *truth) window(sent, begun, partitions int) []offsets {
	w := window{sent, begun}
	if t.windows[w] == nil {
		t.windows[w] = make([]offsets, partitions)
	}
	return t.windows[w]
}

// compare checks the offsets of a window.
func (t *truth) compare(w window, list []offsets) {
	before, after := t.states[w.from], t.states[w.to]
	if before == nil || after == nil {
		return // No request lasts as long as keptSnapshots.
	}
	shaken := false
	for n := w.from + 1; n <= w.to; n++ {
		shaken = shaken || t.shaken[n]
	}
	for p := range list {
		a := &list[p]
		if a.count == 0 {
			continue
		}
		t.counts.Responses += a.count
		if why := a.check(change{before[p], after[p], shaken || disturbance(before[p], after[p])}, t.tiered); why != "" {
			t.counts.Wrong += a.count
			if len(t.notes) < 5 {
				t.notes = append(t.notes, fmt.Sprintf("partition %d, %d offsets between two snapshots of the broker: %s; before %v, after %v", p, a.count, why, before[p], after[p]))
			}
		}
	}
}
