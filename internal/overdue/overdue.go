// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package overdue has the one rule that says whether the uploads of a partition are overdue, and the words for it. The
// status page, the log, the metrics and `tiergate offsets` all use it, and the alerts have the same threshold.
package overdue

import (
	"fmt"
	"time"

	"tiergate/internal/number"
	"tiergate/internal/upload"
)

// After is how long a closed segment may be due for upload before its partition is overdue. A healthy broker looks for
// closed segments every 30 seconds, and then needs time to copy them.
const After = 2 * time.Minute

// State says whether a partition's uploads are on time. It serves as a metric label.
type State string

const (
	// OnTime: no closed segment has been due for longer than After. An idle partition is on time.
	OnTime State = "on_time"
	// Overdue: a closed segment has been due for longer than After.
	Overdue State = "overdue"
	// CatchingUp: closed segments wait, but copies finish, and the backlog falls.
	CatchingUp State = "catching_up"
	// Delayed: the topic delays uploads with remote.copy.lag.ms or remote.copy.lag.bytes. Nothing suggests that the delay
	// of its oldest closed segment is over, but that is not verified.
	Delayed State = "delayed"
	// Unknown: the partition may be on time or overdue.
	Unknown State = "unknown"
	// CopyDisabled: the operator has disabled uploads.
	CopyDisabled State = "copy_disabled"
)

// States returns all states.
func States() []State { return []State{OnTime, Overdue, CatchingUp, Delayed, Unknown, CopyDisabled} }

// Verdict is what is known of a partition's uploads. The zero value is unknown.
type Verdict struct {
	// Due is the time for which the oldest closed segment has certainly been due for upload. It may have been longer.
	Due time.Duration
	// Known is true if Due is above After, or if the true time is certainly not.
	Known bool
	// Disabled, CatchingUp and Delayed stand for the states of those names.
	Disabled, CatchingUp, Delayed bool
	// Gap is what is missing if the state is unknown.
	Gap Gap
	// Evidence has the cause. A partition can have one before it is known for how long a segment has waited.
	Evidence
}

// State applies the rule.
func (v Verdict) State() State {
	switch {
	case v.Disabled:
		return CopyDisabled
	case v.CatchingUp:
		return CatchingUp
	case v.Delayed:
		return Delayed
	case !v.Known:
		return Unknown
	case v.Due > After:
		return Overdue
	}
	return OnTime
}

// By returns by how much the partition is overdue, or 0 if it is not known to be overdue.
func (v Verdict) By() time.Duration {
	if v.State() != Overdue {
		return 0
	}
	return v.Due
}

// Sample is what a client has read of a partition. A series of samples yields a Verdict.
type Sample struct {
	Topic             string
	TopicID           [16]byte
	Partition, Leader int32
	// LeaderEpoch, and the numbers of replicas and of in-sync replicas, are those of a Metadata response.
	LeaderEpoch, Replicas, InSync int32
	// Responds is true if the leader has returned the end. Its log then has a size, even if other offsets are missing.
	Responds bool
	// Offsets is nil if an offset is missing.
	Offsets       *upload.Offsets
	Config        upload.Topic
	LocalLogStart int64

	// The tracker fills in the other fields. LocalBytes is the size of the leader's log, and PendingBytes an estimate of
	// the part that is not uploaded yet. Each is nil if it is not known.
	LocalBytes, PendingBytes *int64
	// LogEnd is the end of the pending records, if they go on above a high watermark that stands still. Otherwise it is 0.
	LogEnd int64
	// Oldest is the timestamp of the first pending record, or zero.
	Oldest time.Time
}

// Tally counts verdicts. The zero value has none.
type Tally struct {
	counts map[State]int
	// Longest is the highest time by which a partition is overdue.
	Longest time.Duration
}

// Add counts the verdict of a partition.
func (t *Tally) Add(v Verdict) {
	if t.counts == nil {
		t.counts = map[State]int{}
	}
	t.counts[v.State()]++
	t.Longest = max(t.Longest, v.By())
}

// Count returns the number of partitions in a state.
func (t *Tally) Count(s State) int { return t.counts[s] }

// Trouble returns a line such as "7 partitions are overdue, by up to 18 minutes", or "" if none is known to be overdue.
func (t *Tally) Trouble() string {
	switch n := t.Count(Overdue); n {
	case 0:
		return ""
	case 1:
		return "1 partition is overdue, by " + inWords(t.Longest)
	default:
		return fmt.Sprintf("%s partitions are overdue, by up to %s", number.Grouped(n), inWords(t.Longest))
	}
}

// Doubt returns a line about partitions that may be overdue, or "" if their number is 0.
func Doubt(partitions int) string {
	switch partitions {
	case 0:
		return ""
	case 1:
		return "it is unknown whether 1 partition is overdue"
	}
	return fmt.Sprintf("it is unknown whether %s partitions are overdue", number.Grouped(partitions))
}

// inWords returns a duration in the largest unit of which it has two or more.
func inWords(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%d minutes", d/time.Minute)
	case d < 2*day:
		return fmt.Sprintf("%d hours", d/time.Hour)
	}
	return fmt.Sprintf("%d days", d/day)
}
