// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

// This file finds the records that a start drops although nothing holds the broker back: an uncommitted tail, or records
// whose loss the operator has accepted. It changes no decision.

// Drop is the end of a replica's log, which the partition's leader lacks. The zero value stands for none.
type Drop struct {
	// From is the first offset, and End the offset after the last.
	From, End int64
	// Exact means that the replica drops all of these offsets. Otherwise it drops at most these.
	Exact bool
}

// IsEmpty reports whether no offset is dropped.
func (d Drop) IsEmpty() bool { return d.From >= d.End }

// provenWith is sharedWith, but returns 0 if the history lacks the epoch of the response. The two logs can then part
// anywhere below that epoch.
func (h History) provenWith(other EpochEnd) int64 {
	if !h.has(other.Epoch) {
		return 0
	}
	return h.sharedWith(other)
}

// dropFrom returns the records on the disk from an offset on.
func (l Local) dropFrom(offset int64, exact bool) Drop {
	from := max(offset, l.FirstRecord, l.LogStart)
	if l.Presence != Found || from >= l.End {
		return Drop{}
	}
	return Drop{From: from, End: l.End, Exact: exact}
}

// DropAsFollower returns what the log drops when it follows a leader, given that leader's response for its last epoch.
func (l Local) DropAsFollower(leader EpochEnd) Drop {
	// If the leader has nothing of the log, it does not matter where the two part.
	exact := l.has(leader.Epoch) || l.sharedWith(leader) <= max(l.FirstRecord, l.LogStart)
	return l.dropFrom(l.provenWith(leader), exact)
}

// keepsLocalLog reports whether the broker starts with its local log, and other replicas were compared with that log.
func (f Facts) keepsLocalLog() bool {
	state := f.State()
	return !f.restores() && (f.Remote.Knowledge != Known || state == Complete || state == Longer)
}

// OwnDrop returns what the local log of a partition without a leader drops. It leaves out a log that the operator has
// given up with --discard-local.
func (f Facts) OwnDrop() Drop {
	if f.restores() {
		if f.DiscardLocal || !f.remoteReplacesTail() {
			return Drop{}
		}
		fork, _ := f.Local.Fork(f.Remote.History)
		return f.Local.dropFrom(fork, true)
	}
	if f.MayLead() || !f.keepsLocalLog() {
		return Drop{}
	}

	// A crashed broker leaves the eligible leader replicas at its start, so Kafka elects the last known leader.
	rivals := f.others(func(r Replica) bool { return r.Claim >= Eligible })
	for _, r := range f.Others {
		if r.Claim == LastKnownLeader && r.Running && r.Compared {
			drop := f.Local.DropAsFollower(r.EpochEnd)
			// A superseded replica has responded for an earlier epoch, and may share later records too.
			drop.Exact = drop.Exact && !r.Superseded && len(rivals) == 0
			return drop
		}
	}
	return Drop{}
}

// DropOf returns what a running replica of a partition without a leader drops if this broker leads. That is never exact,
// because Kafka may elect another broker.
func (f Facts) DropOf(r Replica) Drop {
	if !f.MayLead() || !r.Running || !r.Responded || !f.restores() && !f.keepsLocalLog() {
		return Drop{}
	}
	own := f.Result()
	if !r.Compared && r.End <= own.End {
		return Drop{} // Nothing shows that the replica has other records.
	}

	shared := own.provenWith(r.EpochEnd)
	if r.Committed.End > 0 {
		shared = max(shared, own.provenWith(r.Committed))
	}
	from := max(shared, r.LogStart)
	if from >= r.End {
		return Drop{}
	}
	return Drop{From: from, End: r.End}
}
