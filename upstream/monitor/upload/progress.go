// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package upload works out from the offsets of a partition how much of it is uploaded to remote storage. If a leader
// returns no offset for -6, either nothing is pending or the leader does not know. This package tells the two cases
// apart, so all code that shows pending records uses it.
package upload

import "tiergate/codec"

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
	// NoOffsets: a request failed, or the leader does not support it.
	NoOffsets Reason = "no_offsets"
	// NoConfig: the topic's config is unknown, and a topic without remote storage would have the same offsets.
	NoConfig Reason = "no_config"
	// LeaderUnaware: the leader has not read the remote log metadata.
	LeaderUnaware Reason = "leader_unaware"
	// CopyDisabled: a leader that does not copy never reads the remote log metadata.
	CopyDisabled Reason = "copy_disabled"
)

// Reasons returns all reasons.
func Reasons() []Reason { return []Reason{NoOffsets, NoConfig, LeaderUnaware, CopyDisabled} }

// Error returns the reason in words.
func (r Reason) Error() string {
	switch r {
	case NoConfig:
		return "no offset is uploaded or pending, and the topic's config cannot be read (it needs DESCRIBE_CONFIGS)"
	case LeaderUnaware:
		return "the leader does not know what is uploaded"
	case CopyDisabled:
		return "the leader does not know what is uploaded, because remote.log.copy.disable is set"
	case NoOffsets:
	}
	return "an offset is missing"
}

// Progress is how far a partition is uploaded. The zero value is unknown, for NoOffsets.
type Progress struct {
	known          bool
	why            Reason
	first, pending int64
}

// Of returns the progress of a partition.
func Of(o Offsets, t Topic) Progress {
	from := func(first int64) Progress { return Progress{known: true, first: first, pending: max(o.End-first, 0)} }
	switch {
	case o.PendingUpload >= 0:
		return from(o.PendingUpload)
	case o.LatestTiered >= 0: // all was uploaded, but records may have come before End was requested
		return from(max(o.LatestTiered+1, o.LogStart))
	case o.End <= max(o.LogStart, 0), t.RemoteStorage == codec.RemoteStorageDisabled:
		return from(o.End)
	case t.RemoteStorage != codec.RemoteStorageEnabled:
		return Progress{why: NoConfig}
	case t.CopyDisabled:
		return Progress{why: CopyDisabled}
	}
	return Progress{why: LeaderUnaware}
}

// NeedsTopic reports whether the result of Of depends on the topic.
func (o Offsets) NeedsTopic() bool { return !Of(o, Topic{}).known }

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
		return NoOffsets
	}
	return p.why
}
