// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"iter"
	"testing"
)

// wholeLogs yields the pairs of disks that have all of their records.
func wholeLogs() iter.Seq2[disk, disk] {
	return func(yield func(a, b disk) bool) {
		for _, a := range disks {
			for _, b := range disks {
				if a.records != "" && b.records != "" && a.first+b.first == 0 && !yield(a, b) {
					return
				}
			}
		}
	}
}

// covers reports whether a drop has all records that a follower loses under a leader. It may be larger only if it says so,
// and must be empty if nothing is lost.
func (d Drop) covers(follower, leader disk) bool {
	shared := 0
	for shared < min(len(follower.records), len(leader.records)) && follower.records[shared] == leader.records[shared] {
		shared++
	}
	if shared == len(follower.records) {
		return d.IsEmpty()
	}
	return d.End == int64(len(follower.records)) && (d.From == int64(shared) || !d.Exact && d.From < int64(shared))
}

// asked returns the facts of a broker without a remote log, whose other replica runs.
func asked(local, other disk, claims [3]Claim, lastLeader int) Facts {
	c := cluster{disks: [3]disk{local, other}, claims: claims, running: [3]bool{1: true}, remote: noSegments, lastLeader: lastLeader}
	f := c.facts(0, Flags{Restore: true})
	r := &f.Others[0]
	r.Compared = true
	r.Superseded = f.EpochsToAsk(r.End)[0] > other.history().LastEpoch()
	return f
}

func TestADropHasEveryLostRecord(t *testing.T) {
	for local, other := range wholeLogs() {
		if got := local.local().DropAsFollower(other.epochEnd(local.history().LastEpoch())); !got.covers(local, other) {
			t.Errorf("%q under the leader %q drops %+v", local.records, other.records, got)
		}

		leads := asked(local, other, [3]Claim{InSync}, 0)
		if got := leads.DropOf(leads.Others[0]); !got.covers(other, local) || !leads.OwnDrop().IsEmpty() {
			t.Errorf("%q leads and drops %+v, and %q drops %+v", local.records, leads.OwnDrop(), other.records, got)
		}

		elects := asked(local, other, [3]Claim{Eligible, LastKnownLeader}, 1)
		if got := elects.OwnDrop(); !got.covers(local, other) || !elects.DropOf(elects.Others[0]).IsEmpty() {
			t.Errorf("the start of %q elects %q, and drops %+v", local.records, other.records, got)
		}
	}
}

func TestRepeatsAndTheShorterResetAreTrue(t *testing.T) {
	for old, restored := range wholeLogs() {
		h := restored.history()
		for last, digit := range old.records {
			for _, epoch := range []int32{digit - '0', -1} {
				commit := Commit{int64(last + 1), epoch}
				resume := h.Resume(commit, nil)
				var again int64
				for offset := resume; offset < min(commit.Offset, h.End) && old.records[offset] == restored.records[offset]; offset++ {
					again++
				}
				hasOneHistory := commit.Offset > h.End && old.records[:h.End] == restored.records
				if got := h.Repeats(commit, resume); got < again || hasOneHistory && got != again {
					t.Errorf("after %q with the epoch %d, %q repeats %d records, not %d", old.records[:last+1], epoch, restored.records, again, got)
				}
				if hasOneHistory && again > 0 && !h.MayHaveReadAll(commit) {
					t.Errorf("after %q with the epoch %d, %q has no shorter reset", old.records[:last+1], epoch, restored.records)
				}
			}
		}
	}
}
