// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"

	"tiergate/internal/overdue"
	"tiergate/internal/upload"
)

// judge adds the evidence that no single leader has, decides about each partition, and then adds the ages.
func (m *Monitor) judge(ctx context.Context, all []*Partition) {
	m.findAttempts(ctx, all)
	m.findTransactions(ctx, all)
	findQueues(all)
	for _, p := range all {
		p.verdict = p.verdictBy(m.configs[p.Topic])
	}
	m.readAges(ctx, all)
}

// verdictBy turns what is proved about a partition into a state and a cause. It does no I/O.
func (p *Partition) verdictBy(c topicConfig) overdue.Verdict {
	l := &p.backlog
	switch {
	case errors.Is(p.Err, upload.CopyDisabled), p.Err == nil && c.copyDisabled:
		return overdue.Verdict{State: overdue.CopyDisabled}
	case errors.Is(p.Err, upload.NoConfig):
		return overdue.Without(overdue.NoConfig)
	case p.Err != nil:
		return overdue.Without(overdue.NoOffsets)
	case p.untiered():
		return overdue.Verdict{State: overdue.OnTime}
	case l.First < l.LogEnd && !c.known():
		return overdue.Without(overdue.NoConfig)
	case l.proved():
		return p.verdictOnClosed(c)
	case l.onTime():
		return overdue.Verdict{State: overdue.OnTime}
	case p.readDenied:
		return overdue.Without(overdue.NoRead)
	case l.LargeBatch > 0:
		return overdue.Without(overdue.LargeBatch)
	case p.throttled:
		return overdue.Without(overdue.Throttled)
	}
	return overdue.Without(overdue.NotProbed)
}

// verdictOnClosed is the verdict on a partition whose first pending record is in a closed segment.
func (p *Partition) verdictOnClosed(c topicConfig) overdue.Verdict {
	l, w := &p.backlog, p.backlog.Wait
	v := overdue.Without(overdue.NoAge)
	if w.Due != 0 { // The segment may have been uploaded while the offsets were requested.
		v.Due = l.Asked.sub(w.Due)
	}
	isOverdue := v.Due > l.After.sub(0)
	switch {
	case isOverdue:
		v.State = overdue.Overdue
	case l.onTime():
		return overdue.Verdict{State: overdue.OnTime, Due: v.Due}
	case w.Due == 0 && w.Delay.State <= delaySeemsToLast:
		return overdue.Verdict{State: overdue.Delayed}
	case w.Due == 0:
		return overdue.Without(overdue.NoEndOfDelay)
	case w.Hold.By == lastStable:
		v.Gap = overdue.BehindTransaction
	}

	v.Evidence = w.Hold.evidence(p, c, isOverdue)
	if v.Cause == "" && !v.Frozen {
		v.Evidence = l.copyEvidence()
	}
	switch trend := l.trend(); {
	case v.Cause != "":
	case trend == falling:
		return overdue.Verdict{State: overdue.CatchingUp}
	case trend == growing && isOverdue:
		v.Evidence = overdue.Evidence{Cause: overdue.TooSlow}
	case l.copyIsUsual():
		return overdue.Verdict{State: overdue.CatchingUp, Evidence: overdue.Evidence{For: l.Seen.sub(instant(w.Attempts.Last))}}
	case l.mayBeQueued() && l.knowsAttempts():
		return overdue.Verdict{State: overdue.CatchingUp, Evidence: overdue.Evidence{Queued: true}}
	case l.mayBeQueued():
		return overdue.Without(overdue.MayBeQueued)
	}
	return v
}
