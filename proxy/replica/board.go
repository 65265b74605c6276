// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// statusTTL is how long a replica stays on the board without a sign of it. One that waits retries every second.
	statusTTL = time.Minute
	// maxDownload is how long one stays that is being built. Its fetcher is silent until the plug-in gives up.
	maxDownload = 10 * time.Minute
	// maxStatuses bounds the board, and with it the series of its metric.
	maxStatuses = 20_000
)

// Status is a replica that is held back, or whose move is not complete.
type Status struct {
	Listener, Topic    string
	Partition, Replica int32
	Reason             Reason
	Since              time.Time
}

// Board is what must outlive the connections of followers. The zero value is empty, and safe for concurrent use.
type Board struct {
	mu       sync.Mutex
	statuses map[statusKey]posted
	pauses   map[pauseKey]time.Time
}

type statusKey struct {
	listener, topic    string
	partition, replica int32
}

type posted struct {
	reason      Reason
	since, seen time.Time
}

// pauseKey names the lookups that are not sent for a while, by the outcome that this causes.
type pauseKey struct {
	listener string
	outcome  Outcome
}

// List returns the replicas, sorted.
func (b *Board) List(now time.Time) []Status {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.expire(now)
	var all []Status
	for k, p := range b.statuses {
		all = append(all, Status{k.listener, k.topic, k.partition, k.replica, p.reason, p.since})
	}
	slices.SortFunc(all, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Listener, b.Listener), cmp.Compare(a.Topic, b.Topic),
			cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Replica, b.Replica))
	})
	return all
}

func (b *Board) expire(now time.Time) {
	maps.DeleteFunc(b.statuses, func(_ statusKey, p posted) bool { return now.Sub(p.seen) > statusTTL })
}

// post sets or renews the reason of a replica. Without one it removes the replica.
func (b *Board) post(k statusKey, reason Reason, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	p, ok := b.statuses[k]
	if !ok && len(b.statuses) >= maxStatuses {
		b.expire(now)
	}
	switch {
	case reason == 0:
		delete(b.statuses, k)
	case ok && now.Sub(p.seen) <= statusTTL:
		b.statuses[k] = posted{reason, p.since, now}
	case ok || len(b.statuses) < maxStatuses:
		if b.statuses == nil {
			b.statuses = map[statusKey]posted{}
		}
		b.statuses[k] = posted{reason: reason, since: now, seen: now}
	}
}

// keep lets a replica whose build begins stay for maxDownload, or until the next post.
func (b *Board) keep(k statusKey, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if p, ok := b.statuses[k]; ok {
		p.seen = now.Add(maxDownload - statusTTL)
		b.statuses[k] = p
	}
}

func (b *Board) reason(k statusKey, now time.Time) Reason {
	b.mu.Lock()
	defer b.mu.Unlock()
	if p := b.statuses[k]; now.Sub(p.seen) <= statusTTL {
		return p.reason
	}
	return 0
}

func (b *Board) pause(k pauseKey, until time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.pauses == nil {
		b.pauses = map[pauseKey]time.Time{}
	}
	b.pauses[k] = until
}

func (b *Board) paused(k pauseKey, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return now.Before(b.pauses[k])
}
