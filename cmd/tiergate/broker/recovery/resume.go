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
func (h History) NeedsBranches(c Commit) bool {
	return c.Offset > h.Start() && !h.has(c.Epoch) && h.couldHaveCommit(c)
}

// Resume returns the offset from which a group must read the history. That is c.Offset if nothing calls for a reset.
//
// Only an epoch that the history has proves what the group has read. Any other group may have read a history that was
// never uploaded, and has left no trace of where it parts. If such a group needs a reset, it goes back to the start.
func (h History) Resume(c Commit, branches Branches) int64 {
	switch {
	case c.Offset <= h.Start():
		return c.Offset
	case h.has(c.Epoch):
		// Kafka's consumers truncate to the same offset. Source: SubscriptionState.maybeCompleteValidation.
		return h.sharedWith(EpochEnd{Epoch: c.Epoch, End: c.Offset})
	case h.couldHaveCommit(c) && !h.mayBeOnBranch(c, branches):
		return c.Offset
	}
	return h.Start()
}

// Repeats returns how many offsets of the history a group may have read already, if it goes back to resume. Not every
// offset is a record, so that is an upper bound of the records that it reads again.
func (h History) Repeats(c Commit, resume int64) int64 {
	read := min(c.Offset, h.End)
	if h.has(c.Epoch) {
		read = h.sharedWith(EpochEnd{Epoch: c.Epoch, End: c.Offset})
	}
	return max(read-max(resume, h.Start()), 0)
}

// MayHaveReadAll reports whether a commit that Resume sends back to the start can be that of a group which has read the
// whole history, and then lost records. If the partition never had another history, the group can resume at the end.
// An epoch that the history lacks, and that is below its last one, shows that there was another.
func (h History) MayHaveReadAll(c Commit) bool {
	return c.Offset > h.End && (c.Epoch < 0 || c.Epoch > h.LastEpoch())
}

// couldHaveCommit reports whether a reader of the history can make a commit whose epoch the history lacks. An epoch
// without records has only the offset at which it was elected.
func (h History) couldHaveCommit(c Commit) bool {
	if c.Epoch < 0 {
		return c.Offset <= h.End
	}
	return c.Offset == h.sharedWith(EpochEnd{Epoch: c.Epoch, End: h.End})
}

// mayBeOnBranch reports whether a reader of a known branch can make such a commit too.
func (h History) mayBeOnBranch(c Commit, branches Branches) bool {
	hasParted, isReached := false, c.Epoch >= 0
	for epoch, b := range branches {
		if c.Epoch < 0 || h.epochAt(c.Offset-1) < epoch && epoch <= c.Epoch {
			hasParted = hasParted || b.From < c.Offset
			isReached = isReached || c.Offset <= b.End
		}
	}
	return hasParted && isReached
}

// Successors returns the stopped brokers that Kafka can elect, if it cannot elect this one. Their logs decide which history
// the partition has, and only a run there sees them.
func (f Facts) Successors() []int32 {
	if f.AffectsElection() {
		return nil
	}
	return f.others(func(r Replica) bool { return !r.Running && r.Claim != NoClaim })
}
