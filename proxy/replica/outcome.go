// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Outcome is the result of the rule for a partition. With all but Skipped, the replica gets the leader's own
// earliest local offset.
type Outcome uint8

const (
	// Undecided is the zero value, so that a forgotten assignment cannot allow a skip. It is never reported.
	Undecided Outcome = iota
	// Skipped: the replica starts at the earliest pending upload offset, X.
	Skipped
	// NothingToSkip: the leader knows of no uploaded record that is local, or none is pending.
	NothingToSkip
	// AbortedTransaction: an aborted transaction begins below X and reaches it.
	AbortedTransaction
	// EpochBoundary: X is not known to have the leader epoch of the offset before it.
	EpochBoundary
	// SegmentOverlap: the follower has twice started above the offset that was checked.
	SegmentOverlap
	// Denied: a lookup lacks a permission.
	Denied
	// Failed: a lookup had an error, was throttled, or proves nothing.
	Failed
	// Timeout: the lookups took too long.
	Timeout
	// BrokerError: the leader's own response is an error.
	BrokerError
	// CopyDisabled: the topic has remote.log.copy.disable, so its remote log is about to be deleted.
	CopyDisabled
	// LaggingReplica: another replica has records and ends below X, or its end is unknown.
	LaggingReplica
	// NoSafeStart: an aborted transaction spans the leader's local start as well as X.
	NoSafeStart
	// NotBuilt: the follower has not managed to start at X in time.
	NotBuilt
	// MetadataAtRisk: the partition of __remote_log_metadata that describes the remote segments has a single
	// replica, no leader, or no in-sync replica on another broker.
	MetadataAtRisk
	// FullLocalRetention: the topic's local retention equals its retention.
	FullLocalRetention
	// ConfigDenied: no client may read the topic's config.
	ConfigDenied
	// MetadataDenied: no client may describe __remote_log_metadata.
	MetadataDenied
	// OtherMetadataManager: the metadata is not in __remote_log_metadata, and the operator has not vouched for it.
	OtherMetadataManager
)

// Outcomes yields the outcomes that a Follower reports.
func Outcomes(yield func(Outcome) bool) {
	for o := Skipped; o <= OtherMetadataManager; o++ {
		if !yield(o) {
			return
		}
	}
}

// String returns the name that logs and metrics use.
func (o Outcome) String() string {
	return [...]string{
		Undecided:            "undecided",
		Skipped:              "skipped",
		NothingToSkip:        "nothing_to_skip",
		AbortedTransaction:   "aborted_transaction",
		EpochBoundary:        "epoch_boundary",
		SegmentOverlap:       "segment_overlap",
		Denied:               "denied",
		Failed:               "failed",
		Timeout:              "timeout",
		BrokerError:          "broker_error",
		CopyDisabled:         "copy_disabled",
		LaggingReplica:       "lagging_replica",
		NoSafeStart:          "no_safe_start",
		NotBuilt:             "not_built",
		MetadataAtRisk:       "metadata_at_risk",
		FullLocalRetention:   "full_local_retention",
		ConfigDenied:         "config_denied",
		MetadataDenied:       "metadata_denied",
		OtherMetadataManager: "other_metadata_manager",
	}[o]
}

// Decision says where a replica starts.
type Decision struct {
	Outcome Outcome
	// Start is that offset, and Local the leader's earliest local one. Both are -1 if the leader gave none.
	Start, Local int64
	// ErrorCode is that of the lookup that failed; 0 if none had one.
	ErrorCode int16
}

// failure returns the decision after a lookup that failed.
func failure(local int64, err error) Decision {
	d := Decision{Outcome: Failed, Start: local, Local: local}
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		d.ErrorCode = code.Code
	}
	switch {
	case denied(err):
		d.Outcome = Denied
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		d.Outcome = Timeout
	}
	return d
}

func denied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed)
}

// Reason says why a replica is on the Board, or is let through in doubt. The zero value is none.
type Reason uint8

const (
	// NoEpochs: its log is empty, above the leader's log start, and has no leader epochs.
	NoEpochs Reason = iota + 1
	// UncheckedStart: it began at another offset than the one that was checked.
	UncheckedStart
	// Unknown: it may lack its epochs, and the lookups fail.
	Unknown
	// Moving: a Mover has chosen X for it, and its Fetch does not show yet that it is built.
	Moving
	// HasRecords: it has no leader epochs, but a rewind would drop records.
	HasRecords
	// NoPermission: it may lack its epochs, and the lookups are denied.
	NoPermission
)

// String returns the name that logs and metrics use.
func (r Reason) String() string {
	return [...]string{"", "no_epochs", "unchecked_start", "unknown", "moving", "has_records", "denied"}[r]
}

// HeldBack reports whether the replica is kept out of the ISR.
func (r Reason) HeldBack() bool { return r != 0 && r < Moving }

// EventKind says what has happened to a replica.
type EventKind uint8

const (
	// Decided: the rule was applied. Retries of the follower do not repeat the event.
	Decided EventKind = iota
	// Built: its Fetch shows epochs at the offset that it was given. The skip is complete.
	Built
	// HeldBack: it is kept out of the ISR.
	HeldBack
	// Released: it is no longer held back.
	Released
	// Unchecked: it is left to Kafka, although it may lack its leader epochs.
	Unchecked
	// Fetched: a Fetch of the follower has come. Only a Mover gets this event, which names no replica.
	Fetched
)

// Event is one step of a replica.
type Event struct {
	Kind               EventKind
	Topic              string
	Partition, Replica int32
	// Decision is set with Decided and Built, Reason with HeldBack, Released and Unchecked.
	Decision Decision
	Reason   Reason
}
