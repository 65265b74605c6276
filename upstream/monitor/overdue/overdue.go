// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package overdue has the states and causes of late uploads, and the words for them. The status page, the log, the metrics
// and `tiergate offsets` all use it, and the alerts have the same threshold. Package monitor decides which state applies.
package overdue

import (
	"fmt"
	"slices"
	"time"

	"tiergate/internal/output"
)

// After is the default of how long a closed segment may be due for upload before its partition is overdue. A healthy broker
// looks for closed segments every 30 seconds, and then needs time to copy them. LeastAfter is the lowest limit that can be set.
const After, LeastAfter = 2 * time.Minute, 30 * time.Second

// FetchBudget is the default, and the least, of the bytes of records that may be fetched from each leader in 30 seconds.
const FetchBudget = 8 << 20

// maxLatency is the longest response time for which TimeFor makes room.
const maxLatency = 5 * time.Second

// TimeFor returns the time limit for a series of requests to a broker that has taken latency to respond. The limit is least,
// unless the broker is so slow that the series would never end within that time.
func TimeFor(requests int, latency, least time.Duration) time.Duration {
	return max(least, time.Duration(requests)*min(latency, maxLatency))
}

// These are the requests to one broker, with those that open a connection, that a whole round and a lookup beside it may need.
const RoundRequests, LookupRequests = 32, 8

// State says whether a partition's uploads are on time. It serves as a metric label.
type State string

const (
	// OnTime: no closed segment has been due for longer than After. An idle partition is on time.
	OnTime State = "on_time"
	// Overdue: a closed segment has been due for longer than After.
	Overdue State = "overdue"
	// CatchingUp: closed segments wait, but copies finish, and the backlog of the partition or of its leader falls. That is
	// an estimate, so it keeps the alerts quiet, but is no all-clear.
	CatchingUp State = "catching_up"
	// Delayed: the topic delays uploads with remote.copy.lag.ms or remote.copy.lag.bytes. Nothing suggests that the delay
	// of its oldest closed segment is over, but that is not verified.
	Delayed State = "delayed"
	// Unverified: the operator has chosen to do without READ on the topic, and nothing shows trouble. A closed segment can
	// wait unnoticed.
	Unverified State = "unverified"
	// Unknown: the partition may be on time or overdue.
	Unknown State = "unknown"
	// CopyDisabled: the operator has disabled uploads.
	CopyDisabled State = "copy_disabled"
)

// States returns all states.
func States() []State {
	return []State{OnTime, Overdue, CatchingUp, Delayed, Unverified, Unknown, CopyDisabled}
}

// Verdict is what is known of a partition's uploads.
type Verdict struct {
	State State
	// Due is the time for which the oldest closed segment has certainly been due for upload. It may have been longer.
	Due time.Duration
	// Gap is what is missing if the state is Unknown.
	Gap Gap
	// Sought is true if an overdue partition has no cause, but further looks may show one.
	Sought bool
	// Evidence has the cause. A partition can have one before it is known for how long a segment has waited.
	Evidence
}

// Without returns the verdict on a partition whose evidence has a gap.
func Without(gap Gap) Verdict { return Verdict{State: Unknown, Gap: gap} }

// Time returns the overdue time that is shown and exported. It is 0 while no segment is expected to be uploaded, or while
// the backlog falls.
func (v Verdict) Time() (_ time.Duration, known bool) {
	switch v.State {
	case Overdue:
		return v.Due, true
	case OnTime, Unverified: // The alerts compare the time with After, and must not fire within a longer limit.
		return min(v.Due, After), true
	case CatchingUp, Delayed, CopyDisabled:
		return 0, true
	case Unknown:
	}
	return 0, false
}

// By returns by how much the partition is overdue, or 0 if it is not known to be overdue.
func (v Verdict) By() time.Duration {
	if v.State != Overdue {
		return 0
	}
	return v.Due
}

// Tally counts verdicts. The zero value has none.
type Tally struct {
	// counts has the verdicts without a state first, and then those of States. With a map, a tally for each of 100,000 topics
	// would be most of the status page's cost.
	counts [8]int
	// Longest is the highest time by which a partition is overdue.
	Longest time.Duration
}

func (s State) place() int { return slices.Index(States(), s) + 1 }

// Add counts the verdict of a partition.
func (t *Tally) Add(v Verdict) {
	t.counts[v.State.place()]++
	t.Longest = max(t.Longest, v.By())
}

// Count returns the number of partitions in a state.
func (t *Tally) Count(s State) int { return t.counts[s.place()] }

// AllClear reports whether no partition is overdue, or may be. Only two states are cleared without a proof: that of a delayed
// partition would mean reading every segment, and the operator has chosen to do without that of an unverified one.
func (t *Tally) AllClear() bool { return t.Count(Overdue)+t.Count(Unknown)+t.Count(CatchingUp) == 0 }

// By returns a text such as "by up to 18 minutes" for the partitions that are overdue.
func (t *Tally) By() string {
	if t.Count(Overdue) == 1 {
		return "by " + InWords(t.Longest)
	}
	return "by up to " + InWords(t.Longest)
}

// Trouble returns a line such as "7 partitions are overdue, by up to 18 minutes", or "" if none is known to be overdue.
func (t *Tally) Trouble() string {
	switch n := t.Count(Overdue); n {
	case 0:
		return ""
	case 1:
		return "1 partition is overdue, " + t.By()
	default:
		return fmt.Sprintf("%s partitions are overdue, %s", output.Grouped(n), t.By())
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
	return fmt.Sprintf("it is unknown whether %s partitions are overdue", output.Grouped(partitions))
}

// InWords returns a duration in the largest unit of which it has two or more.
func InWords(d time.Duration) string {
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
