// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/internal/overdue"
	"tiergate/internal/remotemetadata"
)

const (
	// attemptsTime bounds the reading of __remote_log_metadata in one round. The next round continues.
	attemptsTime = 5 * time.Second
	// attemptsDeniedFor is the pause after a denied read. Brokers log each denial.
	attemptsDeniedFor = 10 * time.Minute
)

// attempts are the leaders' attempts to copy the segment that waits.
type attempts remotemetadata.Copies

// findAttempts reads in __remote_log_metadata what leaders have done about the partitions that may be late. It reads nothing
// while all are on time. The topic is optional: without it, only the causes of failing and hanging copies are missing.
func (m *Monitor) findAttempts(ctx context.Context, all []*Partition) {
	suspects := where(all, func(p *Partition) bool { return p.mayBeLate(m.configs[p.Topic]) })
	if len(suspects) == 0 {
		m.tail = remotemetadata.Tail{}
		return
	}
	now := m.opts.Now()
	if now.Before(m.attemptsAfter) {
		return
	}
	ids := make([]remotemetadata.ID, len(suspects))
	for i, p := range suspects {
		ids[i] = remotemetadata.ID{Topic: p.topicID, Partition: p.Partition}
	}
	ctx, cancel := context.WithTimeout(ctx, attemptsTime)
	defer cancel()
	broker := func(node int32) kmsg.Requestor { return counted{m.opts.Client.Broker(int(node)), m.metrics.requests} }
	found, err := m.tail.Read(ctx, counted{m.opts.Client, m.metrics.requests}, broker, ids)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		if m.attemptsAfter.IsZero() {
			m.opts.Logger.Info("the upload monitor cannot tell failing from hanging copies: grant READ on __remote_log_metadata to the service client")
		}
		m.attemptsAfter = now.Add(attemptsDeniedFor)
	} else if err != nil {
		m.opts.Logger.Debug("the upload monitor cannot read __remote_log_metadata", "error", err)
	}
	for i, p := range suspects {
		if copies, ok := found[ids[i]]; ok {
			p.addAttempts(copies)
		}
	}
}

// mayBeLate reports whether a started copy would add to what is known.
func (p *Partition) mayBeLate(c topicConfig) bool {
	l := &p.backlog
	if p.Err != nil || !c.known() || c.copyDisabled || l.First == l.LogEnd {
		return false
	}
	return !l.onTime() && (p.seemsClosed(c) || p.readDenied) || l.proved() && l.Wait.Delay.State != delayOver
}

// addAttempts adds the partition's latest copies. A started copy proves that the segment is closed and due, whatever the
// configs and the producers' clocks say.
func (p *Partition) addAttempts(copies remotemetadata.Copies) {
	l := &p.backlog
	if copies.Outcome == remotemetadata.Finished && copies.End >= l.First && p.LatestTiered < 0 {
		// The leader has just started, and does not know of this upload yet.
		l.advance(min(copies.End+1, l.End))
		return
	}
	covered := copies.Covers(l.First) && copies.Outcome != remotemetadata.Finished
	// An attempt from before an election, or from long before the segment was last not due, has ended without a record.
	own := covered && copies.Broker == p.Leader && instant(copies.Last) >= max(l.Elected, l.NotDue-after)
	if own && !l.proved() && instant(copies.Last) >= l.NotDue {
		l.prove(l.Seen)
	}
	if !l.proved() {
		return
	}
	w := l.Wait
	w.Attempts = attempts{}
	w.Read = l.Seen
	if own {
		w.Attempts = attempts(copies)
	}
	// If a delay was set after the last attempt, the segment is no longer due.
	delayed := w.Delay.Applied && w.Delay.State == delayLasts
	if covered && (w.Due != 0 || !delayed && w.Attempts.recent(l.Seen)) {
		w.Due = min(cmp.Or(w.Due, l.Seen), max(instant(copies.Since), l.NotDue))
	}
}

// patience is how long after an attempt the next one may come, if they keep failing.
func (a attempts) patience() time.Duration { return max(overdue.After, 2*a.Period) }

// recent reports whether the leader is still at work on the segment.
func (a attempts) recent(now instant) bool {
	return a.Last != 0 && (a.Outcome == remotemetadata.Running || now.sub(instant(a.Last)) <= a.patience())
}

// evidence returns the cause that the attempts prove, if any.
//
// Kafka 3.9 does not record a failure, so only the next attempt shows it. A restart of the leader leaves one such attempt
// too, so it takes two. A long copy looks like one that hangs, so it must take twice as long as the partition's others.
func (a attempts) evidence(now instant) overdue.Evidence {
	running := now.sub(instant(a.Last))
	failing := a.Failed >= 2 || a.Outcome == remotemetadata.Failed
	switch {
	case a.Last == 0:
	case failing && running <= a.patience():
		return overdue.Evidence{Cause: overdue.CopiesFail, Failed: a.Failed}
	case a.Outcome == remotemetadata.Running && running > max(overdue.After, 2*a.Usual):
		return overdue.Evidence{Cause: overdue.CopyHangs, For: running}
	}
	return overdue.Evidence{}
}
