// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"

	"tiergate/internal/overdue"
	"tiergate/internal/upload"
)

// judge adds the evidence that no single leader has, and then decides about each partition.
func (m *Monitor) judge(ctx context.Context, all []*Partition) {
	m.findAttempts(ctx, all)
	m.findTransactions(ctx, all)
	for _, p := range all {
		p.decide(m.configs[p.Topic])
	}
}

// decide sets the verdict and the overdue time. That time is 0 for as long as nothing suggests a closed segment, and unknown
// while one may be late.
func (p *Partition) decide(c topicConfig) {
	v := p.verdictBy(c)
	p.verdict = v
	switch v.State() {
	case overdue.OnTime, overdue.Overdue:
		p.overdue = value{v.Due.Seconds(), true}
	case overdue.Unknown:
		p.overdue = value{0, p.Err == nil && c.known() && !p.seemsClosed(c)}
	case overdue.CatchingUp, overdue.Delayed, overdue.CopyDisabled:
		p.overdue = value{0, p.Err == nil}
	}
}

// verdictBy turns what is proved about a partition into a state and a cause. It does no I/O.
func (p *Partition) verdictBy(c topicConfig) overdue.Verdict {
	l := &p.backlog
	switch {
	case errors.Is(p.Err, upload.CopyDisabled), p.Err == nil && c.copyDisabled:
		return overdue.Verdict{Disabled: true}
	case errors.Is(p.Err, upload.NoConfig):
		return overdue.Verdict{Gap: overdue.NoConfig}
	case p.Err != nil:
		return overdue.Verdict{Gap: overdue.NoOffsets}
	case p.untiered():
		return overdue.Verdict{Known: true}
	case l.First < l.LogEnd && !c.known():
		return overdue.Verdict{Gap: overdue.NoConfig}
	case l.proved():
		return p.verdictOnClosed(c)
	case l.onTime():
		return overdue.Verdict{Known: true}
	case p.readDenied:
		return overdue.Verdict{Gap: overdue.NoRead}
	case p.throttled:
		return overdue.Verdict{Gap: overdue.Throttled}
	}
	return overdue.Verdict{Gap: overdue.NotProbed}
}

// verdictOnClosed is the verdict on a partition whose first pending record is in a closed segment.
func (p *Partition) verdictOnClosed(c topicConfig) overdue.Verdict {
	l, w := &p.backlog, p.backlog.Wait
	var v overdue.Verdict
	if w.Due != 0 {
		v.Due = l.Seen.sub(w.Due)
	}
	switch {
	case v.Due <= overdue.After && l.onTime():
		v.Known = true
		return v
	case w.Due == 0 && w.Delay.State <= delaySeemsToLast:
		return overdue.Verdict{Delayed: true}
	case w.Due == 0:
		return overdue.Verdict{Gap: overdue.NoEndOfDelay}
	}

	v.Known = v.Due > overdue.After
	v.Evidence = w.Hold.evidence(p, c, v.Known)
	// Single copies may fail while others finish, so only attempts that have lasted are a cause.
	if lasted := l.Seen-instant(w.Attempts.Since) > after; v.Cause == "" && !v.Frozen && lasted && l.Seen-w.Read <= after {
		v.Evidence = w.Attempts.evidence(l.Seen)
	}
	switch trend := l.trend(); {
	case v.Cause != "":
	case trend == falling:
		return overdue.Verdict{CatchingUp: true}
	case trend == growing && v.Known:
		v.Cause = overdue.TooSlow
	}
	switch {
	case v.Known:
	case w.Hold.By == lastStable:
		v.Gap = overdue.BehindTransaction
	default:
		v.Gap = overdue.NoAge
	}
	return v
}
