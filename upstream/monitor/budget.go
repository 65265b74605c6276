// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"slices"
	"time"

	"tiergate/upstream/lookup"
	"tiergate/upstream/monitor/overdue"
)

// These budgets hold for each leader. docs/monitor.md says what they mean for its operator.
const (
	// While a probe waits, each append to one of its partitions makes the broker check all of them again, under one lock
	// (DelayedFetch.tryComplete). So a probe has at most busyPerProbe partitions, unless none has grown for idleAfter.
	busyPerProbe, idlePerProbe = 100, 1000
	idleAfter                  = instant(25_000)

	// fetchesPerRound bounds the Fetch requests for the verdicts, and agesPerRound the ages and their requests.
	fetchesPerRound, agesPerRound = 500, 100
	// bytesPerAges bounds a response with the batches of several partitions, so that a slow link delivers it in time.
	bytesPerAges = 256 << 10
	// No such request begins after evidenceTime or agesTime, or after two thirds of the round's remaining time.
	evidenceTime, agesTime = 15 * time.Second, 3 * time.Second

	// A leader's records that are fetched in bytesWindow are limited to the configured budget, or to one in writesPerByte of
	// the bytes that its producers write. The last responses can exceed that, and later rounds make up for it.
	bytesWindow   = instant(30_000)
	writesPerByte = 100
	// batchesForSearches is a budget, in batches, that pays for the searches of a healthy leader.
	batchesForSearches = 48
	// shortestRound is the least share of bytesWindow from which a rate of writes is computed.
	shortestRound = 1.0 / 6

	deniedFor = instant(lookup.DenialPause / time.Millisecond)
)

// budget is what the monitor may still request of a leader.
type budget struct {
	// round is the time of the current round.
	round instant
	// spent are the recent bytes. They leak away at the rate that limit allows, which is at least least.
	spent, limit, least int64
	// These limit the current part of the round.
	fetches  int
	bytes    int64
	deadline time.Time
	// promised allows one Fetch beyond these limits, without which the last one would be wasted.
	promised bool
	// broken is true if the last Fetch has failed, and throttled if a quota was the reason.
	broken, throttled bool
	// denied are the topics without READ. withoutRead is Options.WithoutRead, which stands for a denial of them all.
	denied      lookup.DeniedTopics
	withoutRead bool
}

// beginRound gives back the bytes and the denials for the time that has passed.
func (b *budget) beginRound(now instant, partitions []*Partition) {
	passed := float64(min(max(now-b.round, 1), deniedFor)) / float64(bytesWindow)
	var written float64
	for _, p := range partitions {
		written += float64(p.backlog.Growth) * p.recordBytes()
	}
	b.limit = max(b.least, int64(written/writesPerByte/max(passed, shortestRound)))
	b.spent -= int64(min(float64(b.limit)*passed, float64(b.spent)))
	b.round = now
	b.denied.BeginRound(now.time())
}

// allow begins a part of a round.
func (b *budget) allow(ctx context.Context, fetches int, bytes int64, limit time.Duration) {
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)*2/3)
	}
	b.fetches = fetches
	b.bytes = bytes
	b.broken = false
	b.deadline = time.Now().Add(limit)
}

// left reports whether another Fetch may begin.
func (b *budget) left() bool {
	return !b.broken && b.fetches > 0 && b.spent < b.bytes && time.Now().Before(b.deadline)
}

// lack says why questions may be open.
func (b *budget) lack() overdue.Gap {
	switch {
	case b.throttled:
		return overdue.Throttled
	case b.broken || b.left():
		return overdue.NotProbed
	case b.spent >= b.bytes:
		return overdue.NoBytes
	}
	return overdue.NoTime
}

func (b *budget) isDenied(topic string) bool { return b.withoutRead || b.denied.Paused(topic) }

// groupSize returns how many of the first questions one probe may have.
func groupSize(questions []question) int {
	n := min(len(questions), idlePerProbe)
	if likely := slices.IndexFunc(questions[1:n], func(q question) bool { return q.likely }); likely >= 0 {
		n = 1 + likely
	}
	if l := &questions[0].backlog; l.PutOff != 0 && l.onTime() {
		n = min(n, busyPerProbe/2) // A smaller group is less likely to have a closed segment again.
	}
	if busy := slices.IndexFunc(questions[:n], question.busy); busy >= 0 {
		return min(n, max(busy, busyPerProbe))
	}
	return n
}

// busy reports whether records may be arriving. A partition that the monitor has just met counts as busy.
func (p *Partition) busy() bool {
	return p.backlog.Growth > 0 || p.backlog.Seen-p.stall.Grew < idleAfter
}
