// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import "slices"

// This file finds where a group resumes after a restore. It may read records again, but it must not skip one. The log end
// will not do: after an early start or an unclean election, the group has read other records at offsets below the end.

// Commit is the position of a group.
type Commit struct {
	Offset int64
	// Epoch is the leader epoch of the last record that the group has read. It is -1 if the client commits none.
	Epoch int32
}

// Branch is the records of one leader epoch that a history lacks, although they were once in the partition.
type Branch struct {
	// From is the offset from which a reader of these records has not read that history. End is the offset after them.
	From, End int64
}

// Branches has a branch for each leader epoch that has one.
type Branches map[int32]Branch

// Add notes what own lacks of other, which is a remote segment or a local log.
func (all Branches) Add(own, other History) {
	for i, e := range other.Epochs {
		end := other.End
		if i+1 < len(other.Epochs) {
			end = other.Epochs[i+1].Offset
		}
		from := own.sharedWith(EpochEnd{Epoch: e.Epoch, End: end})
		if !own.has(e.Epoch) {
			from = min(from, e.Offset)
		}
		from = max(from, own.Start()) // The records below have expired.
		if from >= end {
			continue
		}

		if known, found := all[e.Epoch]; found {
			from = min(from, known.From)
			end = max(end, known.End)
		}
		all[e.Epoch] = Branch{From: from, End: end}
	}
}

func (h History) has(epoch int32) bool {
	return slices.ContainsFunc(h.Epochs, func(e Epoch) bool { return e.Epoch == epoch })
}

// NeedsBranches reports whether the result of Resume for a commit depends on the branches.
func (h History) NeedsBranches(c Commit) bool { return c.Offset > h.Start() && !h.has(c.Epoch) }

// Resume returns the offset from which a group must read the history. That is c.Offset if the group needs no reset.
func (h History) Resume(c Commit, branches Branches) int64 {
	if c.Epoch < 0 {
		return h.resumeWithoutEpoch(c.Offset, branches)
	}

	// Kafka's consumers truncate to the same offset. Source: SubscriptionState.maybeCompleteValidation.
	resume := h.sharedWith(EpochEnd{Epoch: c.Epoch, End: c.Offset})
	// If the history lacks the group's epoch, the group may have left it even earlier.
	lastShared := h.epochAt(h.sharedWith(EpochEnd{Epoch: c.Epoch, End: h.End}) - 1)
	for epoch, b := range branches {
		if lastShared < epoch && epoch <= c.Epoch {
			resume = min(resume, b.From)
		}
	}
	return resume
}

// resumeWithoutEpoch cannot tell which history the group has read. So it assumes the worst, unless only h reaches the offset.
func (h History) resumeWithoutEpoch(offset int64, branches Branches) int64 {
	resume := min(offset, h.End)
	isDoubtful := offset > h.End
	for _, b := range branches {
		resume = min(resume, b.From)
		isDoubtful = isDoubtful || offset <= b.End
	}
	if !isDoubtful {
		return offset
	}
	return resume
}
