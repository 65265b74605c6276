// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package overdue

import (
	"fmt"
	"time"

	"tiergate/internal/output"
)

// Cause says why a closed segment is not uploaded. It serves as a metric label and as a JSON value. It is empty if it is
// not known.
type Cause string

const (
	// CopiesFail: the leader starts to copy the segment again and again.
	CopiesFail Cause = "copies_fail"
	// CopyHangs: the leader has started one copy, which neither finishes nor fails.
	CopyHangs Cause = "copy_hangs"
	// OpenTransaction: brokers upload only below the last stable offset, which is in the segment.
	OpenTransaction Cause = "open_transaction"
	// BelowMinISR: the high watermark is in the segment, and stands still because too few replicas are in sync.
	BelowMinISR Cause = "below_min_isr"
	// TooSlow: copies finish, but the backlog grows.
	TooSlow Cause = "too_slow"
)

// Causes returns all known causes.
func Causes() []Cause { return []Cause{CopiesFail, CopyHangs, OpenTransaction, BelowMinISR, TooSlow} }

// NextStep says what to do about the cause, also about an unknown one. The alerts have the same sentences.
func (c Cause) NextStep() string {
	switch c {
	case CopiesFail:
		return `Search the leader's log for "Error occurred while copying log segments", and repair the access to remote storage.`
	case CopyHangs:
		return "Move the partition's leader to an intact replica, with the command that tiergate offsets --check prints. " +
			"If it has no other replica, restart the leader."
	case OpenTransaction:
		return "Restart the producer, or wait for the transaction to time out. Abort only a transaction that kafka-transactions.sh find-hanging lists."
	case BelowMinISR:
		return "Bring the missing replicas back into the ISR."
	case TooSlow:
		return "Raise remote.log.manager.copy.max.bytes.per.second on the leader. If it has no such quota, remote storage is too slow."
	}
	return "Look for errors and for other copies that hang on the leader. " +
		"Check that __remote_log_metadata has enough replicas in sync, and that tiergate may read it."
}

// Evidence is a cause, and what was seen of it. Only the fields of that cause are set.
type Evidence struct {
	Cause Cause
	// Failed counts the failed copies that were seen. There may have been more.
	Failed int32
	// InSync is the size of the ISR, and MinInSync is min.insync.replicas.
	InSync, MinInSync int32
	// For is how long the copy has been running, or how long the transaction has been open. It is 0 if that is not known.
	// Without a cause, it is the time of a long copy that need not hang.
	For time.Duration
	// Offset is where the transaction begins, or where the high watermark stands.
	Offset int64
	// Frozen is true without a cause if the high watermark stands in the segment, although enough replicas are in the ISR.
	Frozen bool
	// Queued is true if the partition catches up only in that it waits for one of its leader's copy threads.
	Queued bool
	// TransactionalID is empty if no coordinator has shown the transaction. It is untrusted text.
	TransactionalID string
}

// Gap is what is missing for a verdict.
type Gap uint8

const (
	// NoOffsets: the leader has not said what is uploaded.
	NoOffsets Gap = iota
	// NoConfig: the topic's config could not be read.
	NoConfig
	// NoRead: the leader denies a Fetch, which is the only way to find closed segments.
	NoRead
	// NotProbed: the leader has not been asked for closed segments recently.
	NotProbed
	// Throttled is NotProbed because of a quota.
	Throttled
	// NoBytes and NoTime are NotProbed because the leader's budget of bytes, or that of time and requests, is used up.
	NoBytes
	NoTime
	// NoAge: a closed segment waits, but it is not known since when. That ends within After.
	NoAge
	// BehindTransaction is NoAge while the last stable offset is in the segment. The transaction may be a short one.
	BehindTransaction
	// NoEndOfDelay: the configured delay of a closed segment may be over.
	NoEndOfDelay
	// MayBeQueued: the partition may only wait for a copy thread. The metadata topic would show that.
	MayBeQueued
	// LargeBatch: the leader does not delay the probe, which may be because the batch is larger than fetch.max.bytes.
	LargeBatch
	// NotWatched: without READ, a large backlog or an open transaction has not been watched for long enough. That ends within After.
	NotWatched
	// NoSizes: without READ, and with neither the sizes of logs nor the metadata topic, no trouble would show.
	NoSizes
)

// Closes reports whether further looks can close the gap, without a change of the cluster.
func (g Gap) Closes() bool { return g != NoConfig && g != NoRead && g != NoSizes }

// IsBudget reports whether the gap is due to a budget of tiergate.
func (g Gap) IsBudget() bool { return g == NoBytes || g == NoTime }

// Unnoticed is the limit of the state Unverified.
const Unnoticed = "without READ, a closed segment can wait unnoticed"

// Finding says what was seen of a partition, such as "one copy has been running for 18 minutes". It is empty if the
// partition is on time.
func (v Verdict) Finding() string {
	if v.Cause != "" {
		return v.ofCause()
	}
	if v.Frozen {
		return fmt.Sprintf("the high watermark stands at offset %d: a follower may be down while no controller can take it out of the ISR", v.Offset)
	}
	if v.For > 0 {
		return "one copy has been running for " + InWords(v.For) + ", and the leader's other copies take as long"
	}
	switch v.State {
	case Overdue:
		return "a closed segment has waited for at least " + InWords(v.Due)
	case CatchingUp:
		if v.Queued {
			return "it waits for a copy thread, and the leader's backlog falls"
		}
		return "copies finish, and the backlog falls"
	case Delayed:
		return "the topic's config delays the upload of its closed segments"
	case Unverified:
		return "nothing shows trouble, but " + Unnoticed
	case CopyDisabled:
		return "remote.log.copy.disable is set"
	case Unknown:
		return v.ofGap()
	case OnTime:
	}
	return ""
}

func (e Evidence) ofCause() string {
	switch e.Cause {
	case CopiesFail:
		if e.Failed == 1 {
			return "the last copy has failed"
		}
		return fmt.Sprintf("at least %s copies in a row have failed", output.Grouped(int(e.Failed)))
	case CopyHangs:
		return "one copy has been running for " + InWords(e.For)
	case OpenTransaction:
		if e.For == 0 {
			return fmt.Sprintf("a transaction has been open since offset %d", e.Offset)
		}
		return fmt.Sprintf("a transaction has been open for %s, since offset %d", InWords(e.For), e.Offset)
	case BelowMinISR:
		return fmt.Sprintf("the ISR has %d of the %d replicas that min.insync.replicas requires, so the high watermark stands at offset %d",
			e.InSync, e.MinInSync, e.Offset)
	case TooSlow:
	}
	return "copies finish, but the backlog grows"
}

func (v Verdict) ofGap() string {
	switch v.Gap {
	case NoConfig:
		return "the topic's config could not be read, which needs DESCRIBE_CONFIGS"
	case NoRead:
		return "closed segments cannot be found without READ on the topic: " +
			"grant it, or choose monitor.without_read (--without-read of tiergate offsets)"
	case NotWatched:
		return "a closed segment or a transaction may be waiting, and without READ only time can show that"
	case NoSizes:
		return "without READ on the topic, late uploads show only with DESCRIBE on the cluster, or with READ on __remote_log_metadata"
	case NotProbed:
		return "the leader's segments have not been probed yet"
	case Throttled:
		return "the leader's segments have not been probed yet, because a quota throttles tiergate's Fetch requests"
	case NoBytes:
		return "the leader's batches are so large that probes have used up its budget of bytes: " +
			"grant READ on __remote_log_metadata, or raise monitor.fetch_budget (--fetch-budget of tiergate offsets)"
	case NoTime:
		return "the leader has more partitions or closed segments than its budget of time allows to probe in one round: " +
			"if that lasts, check that the broker is not overloaded, select fewer topics, or run tiergate closer to the brokers"
	case NoAge:
		if v.Due < 2*time.Second {
			return "a closed segment waits, and it is not known yet for how long"
		}
		return "a closed segment has waited for at least " + InWords(v.Due)
	case BehindTransaction:
		return "a closed segment waits for the end of a transaction, and it is not known yet for how long"
	case NoEndOfDelay:
		return "the configured delay of a closed segment may be over"
	case MayBeQueued:
		return "a closed segment may only wait for a copy thread, which __remote_log_metadata would show"
	case LargeBatch:
		return "either a closed segment waits, or the first pending batch is larger than the leader's fetch.max.bytes"
	case NoOffsets:
	}
	return "it is not known what is uploaded"
}
