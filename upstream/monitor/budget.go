// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"maps"
	"slices"
	"time"
)

// These budgets hold for each leader. docs/monitor.md says what they mean for its operator.
const (
	// While a probe waits, each append to one of its partitions makes the broker check all of them again, under one lock
	// (DelayedFetch.tryComplete). So a probe has at most busyPerProbe partitions, unless none has grown for idleAfter.
	busyPerProbe, idlePerProbe = 100, 1000
	idleAfter                  = instant(25_000)

	// fetchesPerRound bounds the Fetch requests for the verdicts, and agesPerRound those for the ages.
	fetchesPerRound, agesPerRound = 500, 100
	// No such request begins after evidenceTime or agesTime, or after two thirds of the round's remaining time.
	evidenceTime, agesTime = 15 * time.Second, 3 * time.Second

	// maxBytes bounds the records that are fetched in bytesWindow, since every response has a batch. The last two responses
	// can exceed it, and later rounds make up for that. Ages leave half of it to the verdicts.
	maxBytes    = 8 << 20
	bytesWindow = instant(30_000)

	// Brokers log each denial. So a topic without READ is left alone for deniedFor, except that one of these topics is
	// tried after every retryDeniedAfter without a denial.
	deniedFor, retryDeniedAfter = instant(10 * 60_000), instant(25_000)
)

// budget is what the monitor may still request of a leader.
type budget struct {
	// round is the time of the current round.
	round instant
	// spent are the recent bytes. They leak away at the rate that maxBytes allows.
	spent int64
	// These limit the current part of the round.
	fetches  int
	bytes    int64
	deadline time.Time
	// promised allows one Fetch beyond these limits, without which the last one would be wasted.
	promised bool
	// denied is when a Fetch of each topic was last denied.
	denied map[string]instant
}

// beginRound gives back the bytes and the denials for the time that has passed.
func (b *budget) beginRound(now instant) {
	passed := min(max(now-b.round, 0), deniedFor)
	b.spent = max(b.spent-maxBytes*int64(passed)/int64(bytesWindow), 0)
	b.round = now

	maps.DeleteFunc(b.denied, func(_ string, at instant) bool { return now-at >= deniedFor })
	var oldest string
	for topic, at := range b.denied {
		if now-at < retryDeniedAfter {
			return
		}
		if oldest == "" || at < b.denied[oldest] {
			oldest = topic
		}
	}
	delete(b.denied, oldest)
}

// allow begins a part of a round.
func (b *budget) allow(ctx context.Context, fetches int, bytes int64, limit time.Duration) {
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)*2/3)
	}
	b.fetches = fetches
	b.bytes = bytes
	b.deadline = time.Now().Add(limit)
}

// left reports whether another Fetch may begin.
func (b *budget) left() bool {
	return b.fetches > 0 && b.spent < b.bytes && time.Now().Before(b.deadline)
}

func (b *budget) isDenied(topic string) bool { return b.denied[topic] != 0 }

// groupSize returns how many of the first questions one probe may have.
func groupSize(questions []question) int {
	n := min(len(questions), idlePerProbe)
	if busy := slices.IndexFunc(questions[:n], question.busy); busy >= 0 {
		return min(n, max(busy, busyPerProbe))
	}
	return n
}

// busy reports whether records may be arriving. A partition that the monitor has just met counts as busy.
func (p *Partition) busy() bool {
	return p.backlog.Growth > 0 || p.backlog.Seen-p.stall.Grew < idleAfter
}
