// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package overdue

import "tiergate/codec"

// This file works out from the offsets of a partition how much of it is uploaded to remote storage. If a leader
// returns no offset for -6, either nothing is pending or the leader does not know. It tells the two cases
// apart, so all code that shows pending records uses it.

// Offsets are the responses of a leader. The value -1 means that the leader returned no offset. End must be requested
// after LatestTiered and PendingUpload.
type Offsets struct {
	LogStart, LatestTiered, PendingUpload, End int64
}

// Topic is what the config of a topic says about uploads.
type Topic struct {
	RemoteStorage codec.RemoteStorage
	// CopyDisabled is remote.log.copy.disable.
	CopyDisabled bool
}

// Reason says why the progress is unknown. It serves both as a metric label and as an error.
type Reason string

const (
	// ReasonNoOffsets: a request failed, or the leader does not support it.
	ReasonNoOffsets Reason = "no_offsets"
	// ReasonNoConfig: the topic's config is unknown, and a topic without remote storage would have the same offsets.
	ReasonNoConfig Reason = "no_config"
	// ReasonLeaderUnaware: the leader has not read the remote log metadata.
	ReasonLeaderUnaware Reason = "leader_unaware"
	// ReasonCopyDisabled: a leader that does not copy never reads the remote log metadata.
	ReasonCopyDisabled Reason = "copy_disabled"
)

// Reasons returns all reasons.
func Reasons() []Reason {
	return []Reason{ReasonNoOffsets, ReasonNoConfig, ReasonLeaderUnaware, ReasonCopyDisabled}
}

// Error returns the reason in words.
func (r Reason) Error() string {
	switch r {
	case ReasonNoConfig:
		return "no offset is uploaded or pending, and the topic's config cannot be read (it needs DESCRIBE_CONFIGS)"
	case ReasonLeaderUnaware:
		return "the leader does not know what is uploaded"
	case ReasonCopyDisabled:
		return "the leader does not know what is uploaded, because remote.log.copy.disable is set"
	case ReasonNoOffsets:
	}
	return "an offset is missing"
}

// Progress is how far a partition is uploaded. The zero value is unknown, for ReasonNoOffsets.
type Progress struct {
	known          bool
	why            Reason
	first, pending int64
}

// ProgressOf returns the progress of a partition.
func ProgressOf(o Offsets, t Topic) Progress {
	from := func(first int64) Progress { return Progress{known: true, first: first, pending: max(o.End-first, 0)} }
	switch {
	case o.PendingUpload >= 0:
		return from(o.PendingUpload)
	case o.LatestTiered >= 0: // all was uploaded, but records may have come before End was requested
		return from(max(o.LatestTiered+1, o.LogStart))
	case o.End <= max(o.LogStart, 0), t.RemoteStorage == codec.RemoteStorageDisabled:
		return from(o.End)
	case t.RemoteStorage != codec.RemoteStorageEnabled:
		return Progress{why: ReasonNoConfig}
	case t.CopyDisabled:
		return Progress{why: ReasonCopyDisabled}
	}
	return Progress{why: ReasonLeaderUnaware}
}

// NeedsTopic reports whether the result of ProgressOf depends on the topic.
func (o Offsets) NeedsTopic() bool { return !ProgressOf(o, Topic{}).known }

// UpTo counts the records up to an end beyond the high watermark as pending.
func (p Progress) UpTo(logEnd int64) Progress {
	if p.known {
		p.pending = max(p.pending, logEnd-p.first)
	}
	return p
}

// Pending returns the number of records that are not uploaded yet.
func (p Progress) Pending() (records int64, known bool) { return p.pending, p.known }

// First returns the offset of the first pending record, if there is one.
func (p Progress) First() (offset int64, ok bool) { return p.first, p.pending > 0 }

// PendingBytes estimates the bytes that are not uploaded yet from the size of the local log, as if
// all its records had one size.
func (p Progress) PendingBytes(localBytes, localStart int64) int64 {
	local := p.first + p.pending - localStart
	switch {
	case p.pending == 0:
		return 0
	case p.pending >= local:
		return localBytes
	}
	return int64(float64(localBytes) * float64(p.pending) / float64(local))
}

// Unknown returns why the progress is unknown, or "".
func (p Progress) Unknown() Reason {
	if !p.known && p.why == "" {
		return ReasonNoOffsets
	}
	return p.why
}
