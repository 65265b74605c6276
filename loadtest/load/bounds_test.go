// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"testing"

	"pgregory.net/rapid"

	"tiergate/codec"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/tierlog"
)

// stateOf reads from a model what a snapshot reads from brokers.
func stateOf(l *tierlog.Log) state {
	lookup := func(timestamp int64) kafka.Position {
		a := l.ListOffset(timestamp, tierlog.ReadUncommitted, tierlog.ConsumerReplicaID, -1)
		return kafka.Position{Offset: a.Offset, Epoch: a.Epoch}
	}
	return state{kafka.Lookups{
		Local: lookup(codec.EarliestLocalTimestamp), Start: lookup(codec.EarliestTimestamp), Tiered: lookup(codec.LatestTieredTimestamp), Last: lookup(codec.LatestTimestamp),
	}}
}

// While nothing changes, exactly one offset is right.
func TestStillLogsAllowOneAnswer(t *testing.T) {
	for _, v := range tierlog.Vectors() {
		log := v.Log()
		s, tiered := stateOf(log), log.RemoteStorage() == codec.RemoteStorageEnabled
		right := log.NativeEarliestPendingUpload(tierlog.ReadUncommitted, tierlog.ConsumerReplicaID, -1)
		if got := s.pending(tiered); got != right.Offset {
			t.Errorf("%s: the rules say %d, a native broker %d", v.Name, got, right.Offset)
		}
		for _, off := range []int64{-1, 0, right.Offset - 1, right.Offset, right.Offset + 1, s.Tiered.Offset, s.Last.Offset} {
			a := &offsets{}
			epoch := right.Epoch
			if off != right.Offset {
				epoch = max(s.Start.Epoch, 0)
			}
			a.add(off, epoch)
			why := a.check(change{before: s, after: s}, tiered)
			if (off == right.Offset) != (why == "") && off >= -1 {
				t.Errorf("%s: offset %d, want %d: %q", v.Name, off, right.Offset, why)
			}
		}
	}
}

// While a log changes, the offset of any moment in between is right.
func TestMovingLogs(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		log := tierlog.New(0)
		tiered := rapid.Bool().Draw(t, "tiered")
		if tiered {
			log.SetRemoteStorage(codec.RemoteStorageEnabled)
		}
		truth := newTruth(tiered)
		truth.snapshot([]state{stateOf(log)}, false)
		count := int64(0)
		for range rapid.IntRange(1, 5).Draw(t, "snapshots") {
			for range rapid.IntRange(0, 6).Draw(t, "moves") {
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
				a := log.NativeEarliestPendingUpload(tierlog.ReadUncommitted, tierlog.ConsumerReplicaID, -1)
				truth.window(truth.latest, truth.latest+1, 1)[0].add(a.Offset, a.Epoch)
				count++
			}
			truth.snapshot([]state{stateOf(log)}, false)
		}
		if want := (report.Counts{Responses: count}); truth.counts != want {
			t.Fatalf("%+v, want %+v: %v\n%v", truth.counts, want, truth.notes, log)
		}
	})
}

// Planted wrong offsets while a log changes from one state to another.
func TestWrongOffsetsBetweenTwoStates(t *testing.T) {
	log := tierlog.New(0)
	log.SetRemoteStorage(codec.RemoteStorageEnabled)
	log.Append(100)
	log.Upload(49)
	log.DeleteLocal(40)
	before := stateOf(log) // -6 is 50
	log.Append(100)
	log.Upload(119)
	after := stateOf(log) // -6 is 120

	f := func(offset int64, epoch int32, want string) {
		t.Helper()
		truth := newTruth(true)
		truth.snapshot([]state{before}, false)
		truth.window(0, 1, 1)[0].add(50, 0)
		truth.window(0, 1, 1)[0].add(offset, epoch)
		truth.window(0, 1, 1)[0].add(120, 0)
		truth.snapshot([]state{after}, false)
		got := ""
		if len(truth.notes) > 0 {
			got = truth.notes[0]
		}
		full := ""
		if want != "" {
			full = "partition 0, 3 offsets between two snapshots of the broker: " + want +
				"; before -2: 0/0, -4: 40/0, -5: 49/0, -1: 100/0, after -2: 0/0, -4: 40/0, -5: 119/0, -1: 200/0"
		}
		if got != full {
			t.Errorf("%d/%d: got  %s\nwant %s", offset, epoch, got, full)
		}
	}
	f(50, 0, "")
	f(77, 0, "")
	f(120, 0, "")
	f(49, 0, "offsets from 49 to 120, want 50 to 120, below 200")
	f(0, 0, "offsets from 0 to 120, want 50 to 120, below 200")
	f(121, 0, "offsets from 50 to 121, want 50 to 120, below 200")
	f(100, 1, "leader epochs from 0 to 1, the broker's latest is 0")
	f(-1, -1, "") // all 100 records can have been uploaded before the next ones were produced
	log.Append(1)
	still := stateOf(log)
	a := &offsets{}
	a.add(-1, -1)
	if got, want := a.check(change{before: still, after: still}, true), "no offset, want 120, which is not uploaded yet"; got != want {
		t.Errorf("-1 while records are pending: %q, want %q", got, want)
	}
}
