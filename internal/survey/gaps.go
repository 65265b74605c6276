// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import (
	"fmt"
	"slices"

	"tiergate/cache/tiered"
)

// Gap is a range of offsets that Kafka counts as uploaded, although no remote segment has them.
type Gap struct {
	// End is the offset after the gap.
	First, End int64
	// deleted means that the metadata topic records the deletion of all these offsets.
	deleted bool
}

// Error makes a gap without a recorded cause the reason why a remote log is not verified.
func (g Gap) Error() string {
	return fmt.Sprintf("the metadata topic has no segment for the offsets %d to %d", g.First, g.End-1)
}

// Loss is a range of offsets that an earlier leader has uploaded, and that the present leader's log does not reach.
type Loss struct {
	// End is the offset after the range.
	First, End int64
	// Restorable means that some of the offsets are still in remote storage, and belong to its newest history.
	Restorable bool
	// MayBeStale are the nodes that may still count the offsets as uploaded, because a truncation does not lower -5. Kafka
	// hides a -5 beyond the log end, so no request can tell. Source: Partition.fetchOffsetForTimestamp.
	MayBeStale []int32
}

// lossIn returns what the leader lacks of the uploads, or nil. Uploads of the present leader epoch prove nothing, since
// they can be newer than the reading of the log end.
func (p *Partition) lossIn(uploads []tiered.Upload) *Loss {
	lastEpoch := func(u tiered.Upload) int32 { return epochAt(u, u.End-1) }
	newest := int32(-1)
	for _, u := range uploads {
		if !u.Deleted {
			newest = max(newest, lastEpoch(u))
		}
	}

	loss := Loss{First: p.Replica(p.Leader).End}
	for _, u := range uploads {
		if u.End > loss.First && lastEpoch(u) < p.LeaderEpoch {
			isOfNewestHistory := !u.Deleted && lastEpoch(u) == newest
			loss.End = max(loss.End, u.End)
			loss.Restorable = loss.Restorable || isOfNewestHistory
		}
	}
	if loss.End == 0 {
		return nil
	}

	for _, r := range p.Replicas {
		if len(p.Replicas) > 1 && !r.tiered.Known() {
			loss.MayBeStale = append(loss.MayBeStale, r.Node)
		}
	}
	return &loss
}

// compareUploads finds the gaps in the leader's remote log, and the replicas whose -5 is from another history.
func (p *Partition) compareUploads(uploads []tiered.Upload) {
	for _, r := range p.Replicas {
		if !r.tiered.Known() {
			continue
		}
		at := tiered.EpochOffset{Epoch: r.tiered.Epoch, Offset: r.tiered.Offset}
		confirmed := slices.ContainsFunc(uploads, func(u tiered.Upload) bool { return epochAt(u, at.Offset) == at.Epoch })
		contradicted := slices.ContainsFunc(uploads, func(u tiered.Upload) bool { return contradicts(u, at) })
		r.stale = contradicted && !confirmed
		r.superseded = r.stale && slices.ContainsFunc(uploads, func(u tiered.Upload) bool { return epochAt(u, at.Offset) > at.Epoch })
	}

	p.Lost = p.lossIn(uploads)

	leader := p.Replica(p.Leader)
	known := []tiered.EpochOffset{
		{Epoch: leader.startEpoch, Offset: leader.LogStart},
		{Epoch: leader.localEpoch, Offset: leader.LocalStart},
		{Epoch: leader.tiered.Epoch, Offset: leader.tiered.Offset},
	}
	var live, deleted []tiered.Upload
	for _, u := range uploads {
		switch {
		case slices.ContainsFunc(known, func(at tiered.EpochOffset) bool { return contradicts(u, at) }):
		case u.Deleted:
			deleted = append(deleted, u)
		default:
			live = append(live, u)
		}
	}

	end := max(leader.tiered.Offset+1, leader.LocalStart)
	if leader.End > leader.LogStart && len(gapsIn(deleted, leader.LogStart, leader.LogStart+1)) == 0 {
		// A leader that has just started counts nothing as uploaded, until it has loaded the metadata.
		end = max(end, leader.LogStart+1)
	}
	p.gaps = gapsIn(live, leader.LogStart, end)
	for i, g := range p.gaps {
		p.gaps[i].deleted = len(gapsIn(deleted, g.First, g.End)) == 0
	}
}

// epochAt returns the leader epoch of an offset in a segment, or -1 if the segment lacks the offset.
func epochAt(u tiered.Upload, offset int64) int32 {
	for _, e := range slices.Backward(u.Epochs) {
		if e.Offset <= offset && offset < u.End {
			return e.Epoch
		}
	}
	return -1
}

// contradicts reports whether a segment has an offset in another leader epoch, and so belongs to another history.
func contradicts(u tiered.Upload, at tiered.EpochOffset) bool {
	epoch := epochAt(u, at.Offset)
	return epoch >= 0 && at.Epoch >= 0 && epoch != at.Epoch
}

// gapsIn returns the offsets from first to below end that no segment has. The segments are sorted by their first offset.
func gapsIn(uploads []tiered.Upload, first, end int64) (gaps []Gap) {
	for _, u := range uploads {
		if next := min(u.Epochs[0].Offset, end); next > first {
			gaps = append(gaps, Gap{First: first, End: next})
		}
		first = max(first, u.End)
	}
	if first < end {
		gaps = append(gaps, Gap{First: first, End: end})
	}
	return gaps
}

// concludeRemoteLog sets the states. logStart is the leader's, read after the metadata topic.
//
// Only a gap at the log start whose deletion is on record becomes a finding, because its repair deletes records. Any other
// gap can also mean that the brokers keep their metadata elsewhere.
func (p *Partition) concludeRemoteLog(logStart int64) {
	p.markStale()
	leader := p.Replica(p.Leader)
	i := slices.IndexFunc(p.gaps, func(g Gap) bool { return g.End > logStart })
	if i < 0 {
		for _, r := range p.Replicas {
			if r.State == Intact && r.tiered.Err != nil {
				p.RemoteLogErr = fmt.Errorf("node %d: %w", r.Node, r.tiered.Err)
			}
		}
		p.RemoteLogChecked = p.RemoteLogErr == nil
		return
	}

	gap := p.gaps[i]
	atLogStart := gap.First <= logStart
	gap.First = max(gap.First, logStart)
	switch {
	case leader.stale || leader.State == Damaged:
		p.RemoteLogErr = errUnsoundLead
	case !gap.deleted || !atLogStart:
		p.RemoteLogErr = gap
	case leader.tiered.Offset < logStart:
		p.mark(Unknown, Changing)
	default:
		p.RemoteLogChecked = true
		p.Deleted = &gap
		p.mark(Unreadable, SegmentsDeleted)
	}
}

// mark gives a state to the replicas that are intact, or that have only failed to find the segments.
func (p *Partition) mark(state State, reason Reason) {
	for _, r := range p.Replicas {
		if r.State == Intact || r.Reason == NoMetadata {
			r.State, r.Reason = state, reason
		}
	}
}

// markStale tells apart the replicas that a restart repairs. If the upload has a newer leader epoch than the replica has at
// that offset, the replica may have kept an older history. It then computes the same -5 after each restart.
// Source: RemoteLogManager.findHighestRemoteOffset.
func (p *Partition) markStale() {
	for _, r := range p.Replicas {
		switch {
		case !r.stale || r.State != Intact || r.tiered.Offset < r.LogStart:
		case r.superseded:
			r.State, r.Reason = Suspect, OlderHistory
		default:
			r.State, r.Reason = Suspect, StaleRemoteEnd
		}
	}
}

// LastTiered returns the highest offset that the replica counts as uploaded. It is set only with Options.RemoteLog.
func (r *Replica) LastTiered() int64 { return r.tiered.Offset }
