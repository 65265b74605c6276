// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuild

import (
	"cmp"
	"path"
	"slices"

	"tiergate/internal/replica"
)

// maxDropped is how many bytes of its own log a replica may drop for each byte that it saves.
const maxDropped = 4

// reason is why a replica is copied as usual. It is also each replica.Outcome but skipped. Empty: it skips.
type reason string

const (
	inSync        reason = "in_sync"
	notTiered     reason = "not_tiered"
	notChosen     reason = "not_chosen"
	nothingToSkip reason = "nothing_to_skip"
	noUploadKnown reason = "no_upload_known"
	smallSaving   reason = "small_saving"
	largeLocalLog reason = "large_local_log"
	unclean       reason = "unclean_election"
	unproven      reason = "remote_storage_unproven"
	notKnown      reason = "unknown"
	notSeen       reason = "not_seen"
)

var sentences = map[reason]string{
	inSync:        "in sync already",
	notTiered:     "no remote storage",
	notChosen:     "left out by --topic or --exclude-topic",
	nothingToSkip: "nothing that the replica lacks is uploaded and still local, or nothing follows it",
	noUploadKnown: "the leader knows of no upload",
	smallSaving:   "it would save less than a segment, or than --min-saving",
	largeLocalLog: "it would drop a large local log to save little",
	unclean:       "unclean elections are enabled, and one could destroy the remote log after a skip",
	unproven:      "the broker has not shown that it can read remote storage",
	notKnown:      "the leader's log or the topic's config could not be read",
	notSeen:       "it was empty, or the broker did not fetch it through tiergate",

	reason(replica.AbortedTransaction.String()): "an aborted transaction spans the end of the upload",
	reason(replica.NoSafeStart.String()):        "an aborted transaction spans the end of the upload and the leader's local start",
	reason(replica.EpochBoundary.String()):      "a leader epoch ends where the upload ends",
	reason(replica.SegmentOverlap.String()):     "remote segments overlap at the end of the upload",
	reason(replica.CopyDisabled.String()):       "the topic has remote.log.copy.disable",
	reason(replica.LaggingReplica.String()):     "another replica is down or ends below the upload, and could destroy the remote log as leader",
	reason(replica.NotBuilt.String()):           "the broker did not build it from remote storage in time",
	reason(replica.Denied.String()):             "the broker's principal lacks READ on the topic",
	reason(replica.Failed.String()):             "a lookup at the leader failed",
	reason(replica.Timeout.String()):            "the lookups at the leader took too long",
	reason(replica.BrokerError.String()):        "the leader returned an error",
}

func (r reason) sentence() string { return cmp.Or(sentences[r], string(r)) }

// facts are what is known of one replica. Each number may be unknown.
type facts struct {
	assigned
	// Candidate has the offsets.
	replica.Candidate
	config topicConfig
	// leaderBytes and ownBytes are the sizes of the local logs.
	leaderBytes, ownBytes int64
	// starting: the broker fetches, but is not in the broker list yet.
	starting bool
}

// from is the first offset that Kafka alone would copy.
func (f *facts) from() int64 { return max(f.End, f.LocalStart) }

// bytes estimates the size of the offsets between two others, from the leader's average.
func (f *facts) bytes(from, to int64) int64 {
	switch {
	case min(f.End, f.LocalStart, f.LeaderEnd, f.leaderBytes) < 0:
		return unknown
	case to <= from || f.LeaderEnd <= f.LocalStart:
		return 0
	}
	return int64(float64(to-from) / float64(f.LeaderEnd-f.LocalStart) * float64(f.leaderBytes))
}

// toGo estimates what Kafka alone would copy.
func (f *facts) toGo() int64 { return f.bytes(f.from(), f.LeaderEnd) }

// saved estimates what a skip saves.
func (f *facts) saved() int64 { return f.bytes(f.from(), f.Pending) }

// keepsLog reports whether the replica has records that Kafka alone would keep.
func (f *facts) keepsLog() bool { return f.End >= f.LocalStart && f.End > f.LogStart }

// dropped returns what a skip deletes of the replica's log. Without its size, it has every offset.
func (f *facts) dropped() int64 {
	switch {
	case !f.keepsLog():
		return 0
	case f.ownBytes >= 0:
		return f.ownBytes
	}
	return f.bytes(f.LogStart, f.End)
}

// policy says whether a skip is wanted and worth it. internal/replica says whether it is safe.
type policy struct {
	topics, excluded []string
	minSaving        int64
}

func (p policy) chosen(topic string) bool {
	matches := func(pattern string) bool { matched, _ := path.Match(pattern, topic); return matched }
	return (len(p.topics) == 0 || slices.ContainsFunc(p.topics, matches)) && !slices.ContainsFunc(p.excluded, matches)
}

// byOffsets is the part of against that needs no lookup.
func (p policy) byOffsets(f *facts) reason {
	switch {
	case !p.chosen(f.topic):
		return notChosen
	case min(f.End, f.LogStart, f.LocalStart, f.LeaderEnd) < 0:
		return notKnown
	case f.Pending < 0:
		return noUploadKnown
	case f.Pending <= f.from() || f.Pending >= f.LeaderEnd:
		return nothingToSkip
	}
	return ""
}

// against returns why a replica is not to skip, or "".
func (p policy) against(f *facts) reason {
	switch early := p.byOffsets(f); {
	case f.inSync:
		return inSync
	case f.config.err == nil && !f.config.tiered:
		return notTiered
	case early != "":
		return early
	case f.config.err != nil || f.leaderBytes < 0:
		return notKnown
	case f.config.unclean:
		return unclean
	// From the leader's local start on there is a whole segment, whatever its size.
	case f.saved() < p.minSaving, f.End > f.LocalStart && f.saved() < f.config.segmentBytes:
		return smallSaving
	case f.dropped() > maxDropped*f.saved():
		return largeLocalLog
	}
	return ""
}
