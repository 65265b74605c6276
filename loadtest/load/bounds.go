// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"errors"
	"fmt"

	"tiergate/loadtest/report"
	"tiergate/upstream/oracle"
)

// window identifies the requests that were sent after the snapshot "from", and whose responses arrived before the
// snapshot "to" began.
type window struct{ from, to int }

// keptSnapshots covers the longest time that a request can be in flight.
const keptSnapshots = int(exchangeTimeout/snapshotEvery) + 2

// truth compares -6 offsets with snapshots of the brokers' own state.
type truth struct {
	states  map[int][]oracle.State // the snapshots that windows still need, by number
	shaken  map[int]bool           // whether the attempt before a snapshot failed, by number
	latest  int                    // number of the latest snapshot, -1 at first
	windows map[window][]oracle.Offsets
	counts  report.Counts
	notes   []string
	// For each partition, undecided has the snapshot that begins the latest window with an election, and decided has the one
	// that begins the latest window with a verdict.
	undecided, decided map[int]int
}

func newTruth() *truth {
	return &truth{
		states: make(map[int][]oracle.State), shaken: make(map[int]bool), latest: -1, windows: make(map[window][]oracle.Offsets),
		undecided: make(map[int]int), decided: make(map[int]int),
	}
}

// snapshot adds the next snapshot, and compares the windows that end with it.
func (t *truth) snapshot(s []oracle.State, shaken bool) {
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
func (t *truth) window(sent, begun, partitions int) []oracle.Offsets {
	w := window{sent, begun}
	if t.windows[w] == nil {
		t.windows[w] = make([]oracle.Offsets, partitions)
	}
	return t.windows[w]
}

// compare checks the offsets of a window.
func (t *truth) compare(w window, list []oracle.Offsets) {
	before, after := t.states[w.from], t.states[w.to]
	if before == nil || after == nil {
		return // No request lasts as long as keptSnapshots.
	}
	shaken := false
	for n := w.from + 1; n <= w.to; n++ {
		shaken = shaken || t.shaken[n]
	}
	for p, offsets := range list {
		if offsets.Count() == 0 {
			continue
		}
		err := oracle.Change{Before: before[p], After: after[p], Interrupted: shaken}.Check(offsets)
		if errors.Is(err, oracle.ErrRepeat) {
			t.undecided[p] = max(t.undecided[p], w.from)
			continue
		}
		t.decided[p] = max(t.decided[p], w.from)
		t.counts.Responses += offsets.Count()
		if err == nil {
			continue
		}
		t.counts.Wrong += offsets.Count()
		if len(t.notes) < 5 {
			t.notes = append(t.notes, fmt.Sprintf("partition %d, %d offsets between two snapshots of the broker: %v; before %v, after %v",
				p, offsets.Count(), err, before[p], after[p]))
		}
	}
}

// toRepeat counts the partitions that have had no comparison since their last election.
func (t *truth) toRepeat() (n int) {
	for p, from := range t.undecided {
		if t.decided[p] <= from {
			n++
		}
	}
	return n
}
