// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package pendingupload

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"tiergate/codec"
	"tiergate/loadtest/rig/tierlog"
)

// watched is a log and every response that a native broker could have given since the
// client's request arrived.
type watched struct {
	log       *tierlog.Log
	native    map[tierlog.Response]bool
	isolation int8
	replicaID int32
	// currentEpoch is the client's, or -1.
	currentEpoch int32
	// epochless: the log start had no epoch at the client's request.
	epochless bool
	// lowest is the lowest offset that was the first one not uploaded.
	lowest int64
	past   []string
	states []*tierlog.Log
}

// note adds the response of this instant.
func (w *watched) note(name string) {
	w.native[nativeResponse(w.log, w.isolation, w.replicaID, w.currentEpoch)] = true
	// Where nativeResponse and the native broker differ, both are right.
	w.native[w.log.NativeEarliestPendingUpload(w.isolation, w.replicaID, w.currentEpoch)] = true
	w.lowest = min(w.lowest, max(w.log.HighestRemote()+1, w.log.LogStart()))
	w.past = append(w.past, name+": "+w.log.String())
	w.states = append(w.states, w.log.Clone())
}

// had says whether the log had a record with that offset and epoch at some instant.
func (w *watched) had(a tierlog.Response) bool {
	return slices.ContainsFunc(w.states, func(l *tierlog.Log) bool {
		record := l.ListOffset(a.Offset, 0, tierlog.DebuggingReplicaID, -1)
		return record.Offset == a.Offset && record.Epoch == a.Epoch
	})
}

// startPassed says whether the log start passed the first offset that was not uploaded.
func (w *watched) startPassed() bool { return w.lowest < w.log.LogStart() }

// TestModelOfRaces moves the logs between the lookups: each composed response must be one
// that a native broker could have given at some instant between the client's request and
// the response. The exceptions are those that the package documentation names.
func TestModelOfRaces(t *testing.T) {
	resps, moved, gone, noticed, epochless := 0, 0, 0, 0, 0
	rapid.Check(t, func(t *rapid.T) {
		for range 10 {
			b := &broker{t: t, maxVersion: 10, plan: oneOf(t, "plan", TwoFirst, AllFour), logs: map[string][]*tierlog.Log{}}
			isolation, replicaID := oneOf[int8](t, "isolation", 0, 1), oneOf[int32](t, "replica id", -1, -1, 3)
			// A leader change shows only if the client says which leader it knows.
			checksEpoch := evenly(t, 2, "checks epoch") == 0
			moves := append(growth(), move{"resign", func(_ *rapid.T, l *tierlog.Log) { l.Resign() }})
			if checksEpoch {
				moves = append(moves, election())
			}
			var all []*watched
			var wanted []partitionRequest
			for i := range 3 {
				l := history(t)
				l.SetRemoteStorage(codec.RemoteStorageEnabled)
				l.NewLeaderEpoch(nextEpoch(t, l))
				b.logs["t"] = append(b.logs["t"], l)
				w := &watched{log: l, native: map[tierlog.Response]bool{}, isolation: isolation, replicaID: replicaID, currentEpoch: -1, lowest: l.LogEnd()}
				if checksEpoch {
					w.currentEpoch = l.LeaderEpoch()
				}
				wanted = append(wanted, partitionRequest{"t", int32(i), codec.EarliestPendingUploadTimestamp, w.currentEpoch})
				w.epochless = l.ListOffset(codec.EarliestLocalTimestamp, isolation, replicaID, -1).Epoch < 0
				w.note("request")
				all = append(all, w)
			}
			frame := encodeRequest(listOffsetsRequest(isolation, replicaID, wanted...), nil, 1)
			b.beforeEpoch = func() {
				if evenly(t, 4, "moves between epochs") == 0 {
					w, m := oneOf(t, "log", all...), oneOf(t, "move", moves...)
					m.on(t, w.log)
					w.note(m.name + " between epochs")
				}
			}
			got, _ := run(t, frame, 10, b, func() {
				for _, w := range all {
					for range evenly(t, 5, "moves") {
						m := oneOf(t, "move", moves...)
						m.on(t, w.log)
						w.note(m.name)
					}
					w.past = append(w.past, "responded")
				}
			})
			for i, p := range decodeListOffsets(t, got, 11).Topics[0].Partitions {
				w := all[i]
				a := tierlog.Response{ErrorCode: p.ErrorCode, Timestamp: p.Timestamp, Offset: p.Offset, Epoch: p.LeaderEpoch}
				resps++
				if len(w.native) > 2 {
					moved++
				}
				switch {
				case w.native[a]:
				case a.ErrorCode == 0 && a.Offset >= 0 && a.Offset < w.log.LogStart() && (w.had(a) || a.Epoch < 0 && w.epochless):
					gone++
				case a.ErrorCode == offsetNotAvailable && w.startPassed():
					noticed++
				case a.ErrorCode == 0 && a.Offset < 0 && w.epochless && w.startPassed():
					epochless++
				default:
					t.Fatalf("got %+v, a native broker could have said one of %+v\nlog:\n%q", a, w.native, w.past)
				}
			}
		}
	})
	t.Logf("%d responses, %d of them while the native response changed twice or more, 0 that no native broker could have given, but for records deleted meanwhile: %d with an offset that is gone, %d where the search noticed, %d with none of a log without epochs",
		resps, moved, gone, noticed, epochless)
}

// threeEpochs is a log with 36 records of the first epoch and 6 each of the next two.
func threeEpochs(first int32, uploaded int64) *tierlog.Log {
	l := tierlog.New(first)
	l.SetRemoteStorage(codec.RemoteStorageEnabled)
	l.Append(36)
	for _, epoch := range []int32{first + 1, first + 2} {
		l.NewLeaderEpoch(epoch)
		l.Append(6)
	}
	l.Upload(uploaded)
	return l
}

// TestDeleteRecordsAtEveryInstant deletes records before each lookup and each row of an epoch
// round in turn. Whenever that is, an offset never gets the epoch of another record.
func TestDeleteRecordsAtEveryInstant(t *testing.T) {
	// deleting returns the response when the records below upTo are deleted at an instant, and
	// whether the exchange lasted that long.
	deleting := func(version int16, timestamp int64, l *tierlog.Log, upTo int64, instant int) (tierlog.Response, bool) {
		b := &broker{t: t, maxVersion: version, logs: map[string][]*tierlog.Log{"t": {l}}, beforeEpoch: func() {
			if instant--; instant == -1 {
				l.DeleteRecords(upTo)
			}
		}}
		if version == codec.ListOffsetsLocal {
			got, _ := olderResponse(t, b, timestamp, b.uploads, func(int) { b.beforeEpoch() })
			return got, instant < 0
		}
		frame, _ := run(t, encodeRequest(listOffsetsRequest(0, -1, pending("t", 0)), nil, 1), version, b, b.beforeEpoch)
		p := decodeListOffsets(t, frame, 11).Topics[0].Partitions[0]
		return tierlog.Response{ErrorCode: p.ErrorCode, Timestamp: p.Timestamp, Offset: p.Offset, Epoch: p.LeaderEpoch}, instant < 0
	}
	for _, c := range []struct {
		version   int16
		timestamp int64
	}{
		{codec.ListOffsetsTimeout, codec.EarliestPendingUploadTimestamp},
		{codec.ListOffsetsLocal, codec.EarliestPendingUploadTimestamp},
		{codec.ListOffsetsLocal, codec.LatestTieredTimestamp},
	} {
		native := func(l *tierlog.Log) tierlog.Response {
			if c.timestamp == codec.LatestTieredTimestamp {
				return l.ListOffset(c.timestamp, 0, -1, -1)
			}
			return l.NativeEarliestPendingUpload(0, -1, -1)
		}
		for first := range int32(3) {
			for _, uploaded := range []int64{20, 35, 38, 41} {
				for _, upTo := range []int64{10, 36, 40, 45, 48} {
					for instant, reached := 0, true; reached; instant++ {
						l := threeEpochs(first, uploaded)
						right := []tierlog.Response{native(l)}
						var got tierlog.Response
						got, reached = deleting(c.version, c.timestamp, l, upTo, instant)
						right = append(right, native(l))
						if reached && upTo > uploaded+1 {
							right = append(right, refused(offsetNotAvailable))
						}
						if c.timestamp == codec.LatestTieredTimestamp && reached && upTo > uploaded {
							right = append(right, at(-1, -1)) // its epoch has left the log
						}
						if !slices.Contains(right, got) {
							t.Errorf("%+v, first epoch %d, uploaded to %d, deleted below %d at instant %d: got %+v, want one of %+v",
								c, first, uploaded, upTo, instant, got, right)
						}
					}
				}
			}
		}
	}
}

// An unclean election has cut epoch 0 at 36, below what it uploaded: -5 is 35 in epoch 0. No later
// offset gets that epoch, whenever records are deleted.
func TestDeleteRecordsAfterUncleanElection(t *testing.T) {
	uploaded := func(Partition, bool) Uploaded { return Uploaded{Known: true, Epochs: []EpochOffset{{0, 40}}} }
	for instant := range 10 {
		l, left := threeEpochs(0, -1), instant
		b := olderBroker(t, l)
		b.beforeEpoch = func() {
			if left--; left == -1 {
				l.DeleteRecords(38)
			}
		}
		got, _ := olderResponse(t, b, codec.LatestTieredTimestamp, uploaded, func(int) { b.beforeEpoch() })
		if got != at(35, 0) && got != at(got.Offset, -1) || got.Offset >= 38 {
			t.Errorf("deleted at instant %d: got %+v", instant, got)
		}
	}
}
