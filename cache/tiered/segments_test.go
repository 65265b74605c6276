// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tiered

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"tiergate/loadtest/rig/tierlog"
)

// collect reads segments such as "0-9 0@0 2@5 deleted": offsets, leader epochs with their starts, and a state other than finished.
func collect(t *testing.T, limit int, all string) (*Segments, error) {
	t.Helper()
	x := NewSegments(limit)
	x.Choose(UUID{15: 1}, 0)
	for n, text := range strings.Split(all, ",") {
		s, states := segment(1, 0, n, 0, 0), []int8{tierlog.CopySegmentFinished}
		for word := range strings.FieldsSeq(text) {
			var e tierlog.EpochStart
			switch {
			case word == "copying":
				states = nil
			case word == "deleted":
				states = append(states, tierlog.DeleteSegmentStarted)
			case word == "other":
				s.TopicID[15] = 2
			case strings.Contains(word, "@"):
				fmt.Sscanf(word, "%d@%d", &e.Epoch, &e.Offset)
				s.Epochs = append(s.Epochs, e)
			default:
				fmt.Sscanf(word, "%d-%d", &s.Start, &s.End)
			}
		}
		err := x.Apply(s.Record())
		for _, state := range states {
			err = cmp.Or(err, x.Apply(s.Update(state)))
		}
		if err != nil {
			return x, err
		}
	}
	return x, nil
}

func TestLog(t *testing.T) {
	for name, c := range map[string]struct{ segments, want string }{
		"one epoch":                   {"0-9 0@0, 10-19 0@10", "[{0 0}] 20"},
		"epochs in any order":         {"0-9 2@5 0@0, 10-19 3@12 2@10", "[{0 0} {2 5} {3 12}] 20"},
		"an epoch begins a segment":   {"0-9 0@0, 10-19 4@10", "[{0 0} {4 10}] 20"},
		"an epoch without records":    {"0-9 0@0 1@5 2@5", "[{0 0} {2 5}] 10"},
		"a new leader overlaps":       {"0-9 0@0, 7-16 0@7 1@12, 17-20 1@17", "[{0 0} {1 12}] 21"},
		"a copy is under way":         {"0-9 0@0, 10-19 0@10 copying", "[{0 0}] 10"},
		"retention":                   {"0-9 0@0 deleted, 10-19 0@10 1@15", "[{0 10} {1 15}] 20"},
		"the log began in a segment":  {"0-9 0@0, 20-29 0@25", "[{0 25}] 30"},
		"a longer history was lost":   {"0-9 0@0, 10-19 0@10, 20-29 0@20, 10-17 0@10 2@13", "[{0 0} {2 13}] 18"},
		"a lost epoch, and a link":    {"0-9 0@0 1@5, 0-9 0@0 2@7, 10-19 2@10", "[{0 0} {2 7}] 20"},
		"an overlap links":            {"0-9 0@0 1@5, 0-12 0@0 2@10, 10-19 2@10", "[{0 0} {2 10}] 20"},
		"lost segments of a later":    {"0-9 0@0, 5-9 1@5, 8-19 0@8 2@15", "[{0 0} {2 15}] 20"},
		"the same name, another id":   {"0-9 0@0, 10-19 5@10 other", "[{0 0}] 10"},
		"two histories end alike":     {"0-9 0@0 1@5, 0-9 0@0, 10-19 2@10", "cannot be told apart: offset 9"},
		"a gap":                       {"0-9 0@0, 20-29 0@20", "no segment has the offsets 10 to 19"},
		"a failed copy leaves a gap":  {"0-9 0@0, 10-19 0@10 copying, 20-29 0@20", "offsets 10 to 19"},
		"nothing is finished":         {"0-9 0@0 copying", "no segment"},
		"all is deleted":              {"0-9 0@0 deleted", "no segment"},
		"an epoch outside a segment":  {"10-19 0@5", "leader epoch 0 at offset 5"},
		"epochs that go down":         {"0-9 1@0 0@5", "leader epoch 0 at offset 5"},
		"more segments than the room": {"0-0 0@0, 1-1 0@1, 2-2 0@2, 3-3 0@3, 4-4 0@4", "too many"},
		"deleted ones make room":      {"0-0 0@0 deleted, 1-1 0@1, 2-2 0@2, 3-3 0@3, 4-4 0@4", "[{0 1}] 5"},
	} {
		x, err := collect(t, 4, c.segments)
		var log Log
		if err == nil {
			log, err = x.Log(UUID{15: 1}, 0)
		}
		if got := fmt.Sprint(log.Epochs, " ", log.End); err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %s, %v; want %s", name, got, err, c.want)
		}
	}
}

// Leaders write, upload what their history lacks in remote storage, and lose the end of the log at random. The log
// that is found must be a front of the last one that uploaded.
func TestLogOfRandomHistories(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		x := NewSegments(1000)
		x.Choose(UUID{15: 1}, 0)
		var log, want []int32 // the epoch of each offset
		uploaded, n := 0, 0
		for epoch := range int32(rapid.IntRange(1, 6).Draw(t, "epochs")) {
			log = log[:len(log)-rapid.IntRange(0, len(log)).Draw(t, "lost")]
			uploaded = min(uploaded, len(log))
			log = append(log, slices.Repeat([]int32{epoch}, rapid.IntRange(0, 12).Draw(t, "written"))...)
			for range rapid.IntRange(0, 3).Draw(t, "uploads") {
				if uploaded == len(log) {
					break
				}
				start, end := rapid.IntRange(max(uploaded-3, 0), uploaded).Draw(t, "start"), rapid.IntRange(uploaded, len(log)-1).Draw(t, "end")
				n++
				s := segment(1, 0, n, int64(start), int64(end))
				for offset := start; offset <= end; offset++ {
					if offset == start || log[offset] != log[offset-1] {
						s.Epochs = append(s.Epochs, began(log[offset], int64(offset)))
					}
				}
				if err := cmp.Or(x.Apply(s.Record()), x.Apply(s.Update(tierlog.CopySegmentFinished))); err != nil {
					t.Fatal(err)
				}
				if uploaded = end + 1; len(want) == 0 || log[end] > want[len(want)-1] || log[end] == want[len(want)-1] && uploaded > len(want) {
					want = slices.Clone(log[:uploaded])
				}
			}
		}
		found, err := x.Log(UUID{15: 1}, 0)
		if errors.Is(err, ErrAmbiguous) || errors.Is(err, ErrNoSegment) && n == 0 {
			return
		}
		got := make([]int32, found.End)
		for _, e := range found.Epochs {
			for offset := e.Offset; offset < found.End; offset++ {
				got[offset] = e.Epoch
			}
		}
		if err != nil || found.Epochs[0].Offset != 0 || !slices.Equal(got, want) {
			t.Fatalf("got %v, %v; want %v", found, err, want)
		}
	})
}

func TestUploads(t *testing.T) {
	topic := UUID{15: 1}
	x := NewSegments(3)
	x.Choose(topic, 0)
	x.KeepDeleted(topic, 0, 19)
	for n, states := range [][]int8{
		{tierlog.CopySegmentFinished, tierlog.DeleteSegmentStarted}, // It ends below the offset of KeepDeleted.
		{tierlog.CopySegmentFinished, tierlog.DeleteSegmentStarted, tierlog.DeleteSegmentFinished},
		{tierlog.DeleteSegmentStarted},
		{tierlog.CopySegmentFinished},
		{},
	} {
		start := int64(10 * n)
		s := segment(1, 0, n, start, start+9, began(0, start))
		err := x.Apply(s.Record())
		for _, state := range states {
			err = cmp.Or(err, x.Apply(s.Update(state)))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if got, want := fmt.Sprint(x.Uploads(topic, 0)), "[{[{0 10}] 20 true} {[{0 30}] 40 false}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if err := x.Apply(segment(1, 0, 5, 50, 59, began(0, 50)).Record()); !errors.Is(err, ErrFull) {
		t.Errorf("got %v, want the deleted segment to count toward the limit", err)
	}
}
