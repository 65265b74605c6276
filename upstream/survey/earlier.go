// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package survey

import "slices"

// adoptEarlier gives partitions the verdict that Options.Earlier has about their remote log, and returns the others.
func (s *survey) adoptEarlier(all []*Partition) (unchecked []*Partition) {
	for _, p := range all {
		i, found := slices.BinarySearchFunc(s.opts.Earlier, p, compare)
		if found && p.isUnchangedSince(s.opts.Earlier[i]) {
			p.adopt(s.opts.Earlier[i])
			continue
		}
		if found && p.Leader < 0 {
			p.adoptUploadedEnd(s.opts.Earlier[i])
		}
		unchecked = append(unchecked, p)
	}
	return unchecked
}

// adoptUploadedEnd keeps the end of the remote log while the partition has had no leader, who alone uploads.
func (p *Partition) adoptUploadedEnd(earlier *Partition) {
	if p.TopicID == earlier.TopicID && p.LeaderEpoch == earlier.LeaderEpoch {
		p.Leaderless.UploadedEnd, p.Leaderless.hasUploads = earlier.Leaderless.UploadedEnd, earlier.Leaderless.hasUploads
	}
}

// adoptReads gives intact replicas the outcome that their probe has in Options.Earlier. A restart of the broker, which can
// repair its plug-in, ends that outcome if a survey sees the broker down. A read that has left the replica Unknown is repeated.
func (s *survey) adoptReads(all []*Partition) {
	for _, p := range all {
		i, found := slices.BinarySearchFunc(s.opts.Earlier, p, compare)
		if !found || s.opts.Earlier[i].TopicID != p.TopicID {
			continue
		}
		for _, r := range p.Replicas {
			then := s.opts.Earlier[i].Replica(r.Node)
			if then == nil || !then.wasRead() || then.State == Unknown && then.Read == ReadUnknown || r.State != Intact {
				continue
			}
			r.Read, r.ReadErr = then.Read, then.ReadErr
			if then.Read == ReadFailed {
				r.State, r.Reason = then.State, then.Reason
				r.Err = then.Err
			}
		}
	}
}

// isUnchangedSince reports whether the same leader leads the same topic, and has not moved its log start since a gap was found.
func (p *Partition) isUnchangedSince(earlier *Partition) bool {
	now, then := p.Replica(p.Leader), earlier.Replica(p.Leader)
	if p.TopicID != earlier.TopicID || p.LeaderEpoch != earlier.LeaderEpoch || now == nil || then == nil || now.End < 0 || then.End < 0 {
		return false
	}
	return len(earlier.gaps) == 0 || now.LogStart == then.LogStart
}

func (p *Partition) adopt(earlier *Partition) {
	p.RemoteLogChecked, p.RemoteLogErr = earlier.RemoteLogChecked, earlier.RemoteLogErr
	p.gaps, p.Gap = earlier.gaps, earlier.Gap
	p.Deleted = earlier.Deleted
	p.Lost = earlier.Lost
	for _, r := range p.Replicas {
		if then := earlier.Replica(r.Node); then != nil {
			r.tiered = then.tiered
			r.stale, r.superseded = then.stale, then.superseded
		}
	}
	p.markStale()
	switch {
	case p.Gap != nil:
		p.mark(Unreadable, RemoteGap)
	case p.Deleted != nil:
		p.mark(Unreadable, SegmentsDeleted)
	case !p.RemoteLogChecked && p.RemoteLogErr == nil:
		p.mark(Unknown, Changing)
	}
}
