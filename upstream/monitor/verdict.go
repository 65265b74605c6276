// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"errors"

	"tiergate/upstream/monitor/overdue"
)

// judge adds the evidence that no single leader has, decides about each partition, and then adds the ages.
func (pr *Prober) judge(ctx context.Context, all []*Partition) {
	pr.findAttempts(ctx, all)
	pr.findTransactions(ctx, all)
	findPaces(all, pr.catalog.configs)
	for _, p := range all {
		p.verdict = p.verdictBy(pr.catalog.configs[p.Topic])
	}
	pr.readAges(ctx, all)
}

// verdictBy turns what is proved about a partition into a state and a cause. It does no I/O.
func (p *Partition) verdictBy(c topicConfig) overdue.Verdict {
	v := p.verdictOnProofs(c)
	if p.isUnread() {
		return p.verdictOnUnread(v, c)
	}
	return v
}

func (p *Partition) verdictOnProofs(c topicConfig) overdue.Verdict {
	l := &p.backlog
	switch {
	case errors.Is(p.Err, overdue.ReasonCopyDisabled), p.Err == nil && c.copyDisabled:
		return overdue.Verdict{State: overdue.CopyDisabled}
	case errors.Is(p.Err, overdue.ReasonNoConfig):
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
	case p.isUnread():
		return overdue.Without(overdue.NoRead)
	case l.LargeBatch > 0:
		return overdue.Without(overdue.LargeBatch)
	case l.PutOff != 0 && p.unprobed == overdue.NotProbed:
		return overdue.Without(overdue.NoBytes)
	}
	return overdue.Without(cmp.Or(p.unprobed, overdue.NotProbed))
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
	case w.Due == 0 && c.delays() && w.Delay.State <= delaySeemsToLast:
		return overdue.Verdict{State: overdue.Delayed}
	case w.Due == 0 && c.delays():
		return overdue.Without(overdue.NoEndOfDelay)
	case w.Hold.By == lastStable:
		v.Gap = overdue.BehindTransaction
	case l.NotDue != 0 && w.ClosedBy-l.NotDue > l.After/2 && p.unprobed.IsBudget(): // Probes in between would have dated it.
		v.Gap = p.unprobed
	}

	v.Evidence = w.Hold.evidence(p, c, isOverdue)
	if v.Cause == "" && !v.Frozen {
		v.Evidence = l.copyEvidence()
	}
	trend := p.trend()
	uploads := trend != level && l.Seen-l.Uploaded <= p.pace.Pause
	queued := w.Hold.Passed == lastStable && w.Attempts.Failed == 0
	switch {
	case v.Cause != "" || v.Frozen:
	case isOverdue && l.outgrowsCopies():
		v.Evidence = overdue.Evidence{Cause: overdue.TooSlow}
	case trend == falling && uploads:
		return overdue.Verdict{State: overdue.CatchingUp}
	case l.copyIsUsual():
		return overdue.Verdict{State: overdue.CatchingUp, For: l.Seen.sub(instant(w.Attempts.Last))}
	case trend == falling && queued && l.knowsAttempts():
		return overdue.Verdict{State: overdue.CatchingUp, Queued: true}
	case trend == falling && queued:
		return overdue.Without(overdue.MayBeQueued)
	case trend == growing && isOverdue && !l.hasNewLeader() && (uploads || queued && l.knowsAttempts() && !l.copyIsLong()):
		v.Evidence = overdue.Evidence{Cause: overdue.TooSlow}
	case isOverdue:
		v.Sought = w.Hold.Passed != lastStable || w.Attempts.Last != 0 || p.pace != nil && l.Seen-p.pace.Moved <= leastPause
	}
	return v
}
