// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import "time"

// Probes of busy partitions are most of what the monitor costs a healthy leader. So if rounds follow each other closely, a
// large leader's partitions take turns. A partition that shows any sign of a closed segment never waits for its turn.
const (
	// maxIntervalForTurns is the longest time between two rounds with which work is left to the next round.
	maxIntervalForTurns = 30 * time.Second
	// leastBusyPerTurn is how many busy partitions a leader can have that are all probed in the same round.
	leastBusyPerTurn = 300
	// firstFetches replaces fetchesPerRound in a leader's first round. In an outage, each closed segment takes a probe of its
	// own, whereas __remote_log_metadata, which is read afterwards, shows most of them at once.
	firstFetches = 100
)

// takesTurns reports whether another round will follow soon.
func (o *Options) takesTurns() bool { return 0 < o.Interval && o.Interval <= maxIntervalForTurns }

// evidenceFetches returns the Fetch requests for the verdicts of the round that is about to begin.
func (b *broker) evidenceFetches() int {
	if b.takesTurns && b.round == 0 {
		return firstFetches
	}
	return fetchesPerRound
}

// turnSize returns how many busy partitions are probed now for no other reason than time. Within probeEvery, that is half of
// them.
func (b *broker) turnSize() int {
	if !b.takesTurns {
		return len(b.partitions)
	}
	all := where(b.partitions, (*Partition).busy)
	recent := where(all, func(p *Partition) bool { return p.backlog.Seen-p.backlog.Answered < p.backlog.probeEvery() })
	return max(leastBusyPerTurn, (len(all)+1)/2) - len(recent)
}

// mayAwaitTurn reports whether the partition is on time with much to spare, or whether the monitor has only just met it.
func (l *backlog) mayAwaitTurn() bool {
	if l.NotDue == 0 {
		met := l.Answered + l.After
		return l.Wait == nil && l.Seen-met < l.probeEvery()
	}
	return l.Wait == nil && l.Seen-l.NotDue < l.After/2
}
