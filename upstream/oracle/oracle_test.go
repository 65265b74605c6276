// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package oracle

import (
	"errors"
	"testing"

	"pgregory.net/rapid"

	"tiergate/codec"
	"tiergate/loadtest/rig/tierlog"
)

// stateOf reads from a model what is otherwise read from a leader.
func stateOf(l *tierlog.Log) State {
	lookup := func(timestamp int64) Position {
		a := l.ListOffset(timestamp, tierlog.ReadUncommitted, tierlog.ConsumerReplicaID, -1)
		return Position{a.Offset, a.Epoch}
	}
	return State{
		Local: lookup(codec.EarliestLocalTimestamp), Start: lookup(codec.EarliestTimestamp),
		Tiered: lookup(codec.LatestTieredTimestamp), Last: lookup(codec.LatestTimestamp),
		RemoteStorage: l.RemoteStorage() == codec.RemoteStorageEnabled,
	}
}

func native(l *tierlog.Log) Position {
	a := l.NativeEarliestPendingUpload(tierlog.ReadUncommitted, tierlog.ConsumerReplicaID, -1)
	return Position{a.Offset, a.Epoch}
}

func offsetsOf(responses ...Position) (o Offsets) {
	for _, p := range responses {
		o.Add(p)
	}
	return o
}

// While nothing changes, exactly one offset is right.
func TestStillLogsAllowOneOffset(t *testing.T) {
	logs := map[string]*tierlog.Log{"uploads not found yet": uploaded()}
	logs["uploads not found yet"].Restart(1)
	for _, v := range tierlog.Vectors() {
		logs[v.Name] = v.Log()
	}
	for name, log := range logs {
		s, right := stateOf(log), native(log)
		if got := s.Pending(); got != right.Offset {
			t.Errorf("%s: the rules say %d, a native broker %d", name, got, right.Offset)
		}
		for _, offset := range []int64{-1, 0, max(right.Offset-1, -1), right.Offset, right.Offset + 1, s.Tiered.Offset, s.Last.Offset} {
			err := Change{Before: s, After: s}.Check(offsetsOf(Position{offset, right.Epoch}))
			if offset == right.Offset && err != nil || offset != right.Offset && !errors.Is(err, ErrOffset) {
				t.Errorf("%s: offset %d, want %d: %v", name, offset, right.Offset, err)
			}
		}
	}
}

// While a log changes, the offset of any moment in between is right. An election makes the comparison be repeated.
func TestMovingLogs(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		log := tierlog.New(0)
		if rapid.Bool().Draw(t, "tiered") {
			log.SetRemoteStorage(codec.RemoteStorageEnabled)
		}
		for range rapid.IntRange(1, 5).Draw(t, "comparisons") {
			before := stateOf(log)
			var offsets Offsets
			for range rapid.IntRange(0, 6).Draw(t, "moves") {
				move(t, log)
				offsets.Add(native(log))
			}
			after := stateOf(log)
			err := Change{Before: before, After: after}.Check(offsets)
			elected, learned := after.Last.Epoch != before.Last.Epoch, before.Tiered.Offset < 0 && after.Tiered.Offset >= 0
			if repeat := errors.Is(err, ErrRepeat); elected && !repeat || !elected && err != nil && (!repeat || !learned) {
				t.Fatalf("%v: before %v, after %v\n%v", err, before, after, log)
			}
		}
	})
}

func move(t *rapid.T, log *tierlog.Log) {
	n := int64(rapid.IntRange(1, 20).Draw(t, "n"))
	switch rapid.SampledFrom([]string{"append", "upload", "delete locally", "delete", "new leader", "restart"}).Draw(t, "move") {
	case "append":
		log.Append(n)
	case "upload":
		log.Upload(log.LogEnd() - n)
	case "delete locally":
		log.DeleteLocal(log.LogEnd() - n)
	case "delete":
		log.DeleteRecords(log.LogStart() + n)
	case "new leader":
		log.NewLeaderEpoch(log.LeaderEpoch() + 1)
	case "restart":
		log.Restart(log.LeaderEpoch() + 1)
		if rapid.Bool().Draw(t, "learn") {
			log.LearnRemote()
		}
	}
}

// uploaded returns a log for which -6 is 50.
func uploaded() *tierlog.Log {
	log := tierlog.New(0)
	log.SetRemoteStorage(codec.RemoteStorageEnabled)
	log.Append(100)
	log.Upload(49)
	log.DeleteLocal(40)
	return log
}

func TestWrongOffsetsBetweenTwoStates(t *testing.T) {
	log := uploaded()
	change := Change{Before: stateOf(log)}
	log.Append(100)
	log.Upload(119)
	change.After = stateOf(log)

	f := func(planted Position, want string) {
		t.Helper()
		got := ""
		if err := change.Check(offsetsOf(Position{120, 0}, planted)); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%v: got %q, want %q", planted, got, want)
		}
	}
	f(Position{50, 0}, "")
	f(Position{77, 0}, "")
	f(Position{49, 0}, "wrong offset: 49 to 120, want 50 to 120")
	f(Position{0, 0}, "wrong offset: 0 to 120, want 50 to 120")
	f(Position{121, 0}, "wrong offset: 120 to 121, want 50 to 120")
	f(Position{100, 1}, "wrong leader epoch: 0 to 1, want 0")
	f(Position{100, -1}, "wrong leader epoch: -1 to 0, want 0")
	f(Position{-1, -1}, "") // All 100 records can have been uploaded before the next ones were produced.

	change.Before = change.After
	f(Position{-1, -1}, "wrong offset: none, want 120")

	log.NewLeaderEpoch(1)
	change.After = stateOf(log)
	f(Position{120, 0}, ErrRepeat.Error())
	f(Position{7, 0}, ErrRepeat.Error())
	f(Position{200, 0}, "wrong offset: 120 to 200, want 0 to 199")
}
