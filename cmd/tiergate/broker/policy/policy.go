// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package policy says whether a skip is wanted and worth it, and what it saves. proxy/replica says whether it is safe.
package policy

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"tiergate/internal/input/parse"
	"tiergate/proxy/replica"
)

// maxDropped is how many bytes of its own log a replica may drop for each byte that it saves.
const maxDropped = 4

// Reason is why a replica is copied as usual. It is also each replica.Outcome but skipped. Empty: it skips.
type Reason string

// The reasons of the policy.
const (
	InSync        Reason = "in_sync"
	NotTiered     Reason = "not_tiered"
	NotChosen     Reason = "not_chosen"
	NothingToSkip Reason = "nothing_to_skip"
	NoUploadKnown Reason = "no_upload_known"
	SmallSaving   Reason = "small_saving"
	LargeLocalLog Reason = "large_local_log"
	Unclean       Reason = "unclean_election"
	Unproven      Reason = "remote_storage_unproven"
	NotKnown      Reason = "unknown"
	NotSeen       Reason = "not_seen"
	NoProgress    Reason = "no_progress"
	Copying       Reason = "copying"
	Offline       Reason = "offline"
	OnlyReplica   Reason = "only_replica"
)

var sentences = map[Reason]string{
	InSync:        "in sync already",
	NotTiered:     "no remote storage",
	NotChosen:     "left out by --topic or --exclude-topic",
	NothingToSkip: "no record that the replica lacks is both uploaded and still local, or no record is pending",
	NoUploadKnown: "the leader knows of no upload",
	SmallSaving:   "it would save less than a segment, or less than --min-saving",
	LargeLocalLog: "it would drop a large local log to save little",
	Unclean:       "unclean elections are enabled, and one could destroy the remote log after a skip",
	Unproven:      "the broker has not shown that it can read remote storage",
	NotKnown:      "the leader's log or the topic's config could not be read",
	NotSeen:       "the broker did not fetch it through tiergate",
	NoProgress:    "it made no progress, so tiergate stopped redirecting it",
	Copying:       "Kafka copies it from the leader's disk, so there is no download to move",
	Offline:       "offline: its log directory has failed",
	OnlyReplica:   "no other replica is in sync, so there is nothing to copy from",

	Reason(replica.AbortedTransaction.String()): "an aborted transaction spans the end of the upload",
	Reason(replica.NoSafeStart.String()):        "an aborted transaction spans the end of the upload and the leader's local start",
	Reason(replica.EpochBoundary.String()):      "a leader epoch ends where the upload ends",
	Reason(replica.SegmentOverlap.String()):     "remote segments overlap at the end of the upload",
	Reason(replica.CopyDisabled.String()):       "the topic has remote.log.copy.disable",
	Reason(replica.LaggingReplica.String()): "another replica is down or still copying, so a full copy is the safe choice; " +
		"if a reassignment adds several replicas, start tiergate on each broker before the reassignment",
	Reason(replica.MetadataAtRisk.String()): "__remote_log_metadata has a single replica, or none in sync on another broker; " +
		"skipped records cannot be found without it",
	Reason(replica.NotBuilt.String()): "the broker did not build it from remote storage in time",
	Reason(replica.FullLocalRetention.String()): "the topic's local retention equals its retention, so every disk keeps every record; " +
		"a skip needs a shorter local.retention.ms or local.retention.bytes",
	Reason(replica.ConfigDenied.String()):   "the topic's config is not known; grant DESCRIBE_CONFIGS on the topic to the principal",
	Reason(replica.MetadataDenied.String()): "__remote_log_metadata cannot be checked; grant DESCRIBE on it to the principal",
	Reason(replica.OtherMetadataManager.String()): "tiergate cannot check the cluster's metadata manager; " +
		"give --trust-metadata-manager if its data survives the loss of a disk",
	Reason(replica.Denied.String()):      "the broker's principal lacks DESCRIBE or READ on the topic",
	Reason(replica.Failed.String()):      "a lookup at the leader failed",
	Reason(replica.Timeout.String()):     "the lookups at the leader took too long",
	Reason(replica.BrokerError.String()): "the leader returned an error",
}

// Sentence returns the reason for people.
func (r Reason) Sentence() string { return cmp.Or(sentences[r], string(r)) }

// Policy is what the flags say.
type Policy struct {
	// Topics and Excluded are patterns. No Topics: all.
	Topics, Excluded []string
	MinSaving        int64
}

// Check returns an error for a pattern that is invalid.
func (p Policy) Check() error {
	for _, pattern := range slices.Concat(p.Topics, p.Excluded) {
		if _, err := path.Match(pattern, ""); err != nil || pattern == "" {
			return fmt.Errorf("invalid topic %q: want a name, in which * stands for any text and ? for any character", pattern)
		}
	}
	return nil
}

// Unmatched returns a note for each pattern that matches none of a node's topics. That is not an error: a reassignment may bring the topic.
func (p Policy) Unmatched(node int32, topics []string) (notes []string) {
	for _, pattern := range slices.Concat(p.Topics, p.Excluded) {
		if len(topics) > 0 && !slices.ContainsFunc(topics, func(topic string) bool { matched, _ := path.Match(pattern, topic); return matched }) {
			notes = append(notes, fmt.Sprintf("%q matches no topic of node %d. "+
				"In a pattern, * stands for any text and ? for any character.", pattern, node))
		}
	}
	return notes
}

// Chosen reports whether the patterns let a topic skip.
func (p Policy) Chosen(topic string) bool {
	matches := func(pattern string) bool { matched, _ := path.Match(pattern, topic); return matched }
	return (len(p.Topics) == 0 || slices.ContainsFunc(p.Topics, matches)) && !slices.ContainsFunc(p.Excluded, matches)
}

// ByOffsets is the part of Against that needs no lookup.
func (p Policy) ByOffsets(f *Facts) Reason {
	switch {
	case !p.Chosen(f.Topic):
		return NotChosen
	case min(f.End, f.LogStart, f.LocalStart, f.LeaderEnd) < 0:
		return NotKnown
	case f.Pending < 0:
		return NoUploadKnown
	case f.Pending <= f.from() || f.Pending >= f.LeaderEnd:
		return NothingToSkip
	}
	return ""
}

// Against returns why a replica is not to skip, or "".
func (p Policy) Against(f *Facts) Reason {
	switch early := p.ByOffsets(f); {
	case f.InSync:
		return InSync
	case f.Config.Err == nil && !f.Config.Tiered:
		return NotTiered
	case f.Config.Err == nil && f.Config.Refusal != replica.Undecided && early != NotChosen: // Nothing need wait for the rule.
		return Reason(f.Config.Refusal.String())
	case early != "":
		return early
	case f.Config.Err != nil || f.LeaderBytes < 0:
		return NotKnown
	case f.Config.Unclean:
		return Unclean
	// From the leader's local start on there is a whole segment, whatever its size.
	case f.Saved() < p.MinSaving, f.End > f.LocalStart && f.Saved() < f.Config.SegmentBytes:
		return SmallSaving
	case f.Dropped() > maxDropped*f.Saved():
		return LargeLocalLog
	}
	return ""
}

// Size is a number of bytes on the command line.
type Size int64

// UnmarshalText accepts the sizes of the configuration.
func (s *Size) UnmarshalText(text []byte) error {
	n, err := parse.Size(string(text))
	if err != nil || n < 0 {
		return fmt.Errorf("invalid size %q: want bytes, or a value such as 64MiB", text)
	}
	*s = Size(n)
	return nil
}
