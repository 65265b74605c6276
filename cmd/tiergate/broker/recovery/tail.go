// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

// A leader that crashes can have records that no follower has copied. They were never committed: no consumer has read them,
// and no producer has had them acknowledged with acks=all. Once a later leader has written at their offsets, no order of
// starts can keep both, and Kafka drops them. So such a tail holds no broker back.
//
// After an unclean election, the tail has committed records, which the high watermark shows. A broker writes that mark to
// its disk only every replica.high.watermark.checkpoint.interval.ms, so the records of its last 5 seconds look uncommitted.

// NeedsHighWatermark reports whether a running replica holds the broker back unless its tail is uncommitted.
func (f Facts) NeedsHighWatermark(r Replica) bool {
	return f.Restore && r.Superseded && (f.hasForked(r) || f.contradictsRemote(r))
}

// CommittedEpoch returns the leader epoch in which this broker has the last committed offset of a replica, or -1.
func (f Facts) CommittedEpoch(r Replica) int32 {
	own := f.Result()
	if r.HighWatermark <= 0 || r.HighWatermark > own.End {
		return -1
	}
	return own.epochAt(r.HighWatermark - 1)
}

// hasAbandonedTail reports whether this broker has all committed records of a replica, and newer ones in place of the rest.
func (f Facts) hasAbandonedTail(r Replica) bool {
	epoch := f.CommittedEpoch(r)
	return r.Superseded && epoch >= 0 && r.Committed.Epoch == epoch && r.Committed.End >= r.HighWatermark
}

// remoteReplacesTail reports whether remote storage has all committed records of the local log, and newer ones in place
// of the rest.
func (f Facts) remoteReplacesTail() bool {
	local, remote := f.Local, f.Remote
	offset, forked := local.Fork(remote.History)
	// The two logs must be seen to agree below that offset.
	isCompared := offset > max(local.Start(), remote.Start())
	isUncommitted := local.HighWatermark > 0 && local.HighWatermark <= offset
	return forked && isCompared && isUncommitted && remote.epochAt(offset) > local.LastEpoch()
}

// hasAbandonedTail reports whether a leader has all committed records of the log, and newer ones in place of the rest.
func (l Local) hasAbandonedTail(leader *Leader) bool {
	// If the log lacks the epoch of the response, the two can part anywhere below it.
	if !leader.HasWritten || l.HighWatermark <= 0 || !l.has(leader.Epoch) {
		return false
	}
	// A truncation below the first record would cost the replica its leader epochs.
	return l.sharedWith(leader.EpochEnd) >= max(l.HighWatermark, l.FirstRecord)
}
