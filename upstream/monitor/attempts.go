// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"context"
	"errors"
	"math/bits"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/upstream/monitor/overdue"
	"tiergate/upstream/remotemetadata"
)

const (
	// attemptsTime bounds the reading of __remote_log_metadata in one round. The next round continues.
	attemptsTime = 5 * time.Second
	// attemptsDeniedFor is the pause after a denied read. Brokers log each denial, so the pause also lasts while all is well.
	attemptsDeniedFor = 10 * time.Minute
	// maxFirstCopy is how long several copies of a leader may run before they count as hanging, if none has ever finished.
	maxFirstCopy = 15 * time.Minute
	// clockError is how far a broker's clock may be behind before its copies contradict a probe.
	clockError = instant(10_000)
)

// attempts are the leaders' attempts to copy the segment that waits.
type attempts remotemetadata.Copies

// findAttempts reads in __remote_log_metadata what leaders have done about the pending records. It reads further back for
// the partitions that may be late. The topic is optional: without it, the probes stand alone, and some causes are missing.
func (pr *Prober) findAttempts(ctx context.Context, all []*Partition) {
	all = where(all, func(p *Partition) bool { return p.Err == nil && !p.untiered() })
	isLate := func(p *Partition) bool { return p.mayBeLate(pr.catalog.configs[p.Topic]) }
	now := pr.opts.Now()
	denied := !pr.attemptsAfter.IsZero()
	if len(all) == 0 || now.Before(pr.attemptsAfter) || denied && !slices.ContainsFunc(all, isLate) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pr.timeFor(overdue.LookupRequests, attemptsTime))
	defer cancel()
	broker := func(id int32) kmsg.Requestor { return pr.node(id) }
	err := pr.tail.Read(ctx, counted{pr.opts.Client, pr.requests}, broker, func(yield func(remotemetadata.ID, bool) bool) {
		for _, p := range all {
			if !yield(p.metadataID(), isLate(p)) {
				return
			}
		}
	})
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		if !denied {
			pr.opts.Logger.Info("the upload monitor cannot tell failing from hanging copies: grant READ on __remote_log_metadata to the service client")
		}
		pr.attemptsAfter = now.Add(attemptsDeniedFor)
	case err != nil:
		pr.opts.Logger.Debug("the upload monitor cannot read __remote_log_metadata", "error", err)
	default:
		pr.attemptsAfter = time.Time{}
	}
	copiesOf := func(p *Partition) (remotemetadata.Copies, bool) { return pr.tail.Copies(p.metadataID()) }
	addCopies(all, pr.catalog.configs, instantOf(pr.opts.Now()), copiesOf)
}

func (p *Partition) metadataID() remotemetadata.ID {
	return remotemetadata.ID{Topic: p.topicID, Partition: p.Partition}
}

// addCopies adds the latest copies of each partition, and compares each running copy with the others of its leader.
func addCopies(all []*Partition, configs map[string]topicConfig, now instant, copiesOf func(*Partition) (remotemetadata.Copies, bool)) {
	// Copies are alike if their sizes have the same power of two.
	type kind struct {
		leader int32
		size   int
	}
	kindOf := func(leader, size int32) kind { return kind{leader, bits.Len32(uint32(size))} } //nolint:gosec // Only the bits matter.
	took, long := map[kind][]time.Duration{}, map[int32]int{}
	for _, p := range all {
		copies, ok := copiesOf(p)
		p.knowsCopies = ok
		p.copyTime = instant(copies.Took.Milliseconds())
		if copies.Outcome == remotemetadata.Finished && copies.Broker == p.Leader {
			p.copied = instant(copies.Last) + p.copyTime
		}
		if copies.Took > 0 {
			k := kindOf(copies.Broker, copies.TookSize)
			took[k] = append(took[k], copies.Took)
		}
		if c := configs[p.Topic]; ok && c.known() && !c.copyDisabled && p.backlog.First < p.backlog.LogEnd {
			p.addAttempts(copies, now)
		}
		if p.backlog.copyIsLong() {
			long[p.Leader]++
		}
	}
	for _, times := range took {
		slices.Sort(times)
	}
	for _, p := range where(all, func(p *Partition) bool { return p.backlog.Wait != nil && p.backlog.Wait.Attempts.runs() }) {
		w := p.backlog.Wait
		times := took[kindOf(p.Leader, w.Attempts.Size)]
		w.Others = 0
		w.AllLong = long[p.Leader] > 1 && (len(times) == 0 || len(times) == 1 && times[0] > p.backlog.After.sub(0)/2) && w.Attempts.Usual == 0
		if len(times) > 1 { // One long copy may have hung.
			w.Others = times[(len(times)-1)/2]
		}
	}
}

// copyIsLong reports whether the first attempt to copy the segment has been running for more than half of the limit.
func (l *backlog) copyIsLong() bool {
	if l.Wait == nil {
		return false
	}
	a := l.Wait.Attempts
	return a.runs() && a.Failed == 0 && l.Seen-instant(a.Last) > l.After/2
}

// mayBeLate reports whether a copy that was started long ago would add to what is known.
func (p *Partition) mayBeLate(c topicConfig) bool {
	l := &p.backlog
	if !c.known() || c.copyDisabled || l.First == l.LogEnd {
		return false
	}
	return !l.onTime() && (l.Wait != nil || p.exceedsSegment(c) || p.isUnread() || l.LargeBatch > 0) || l.proved() && l.Wait.Delay.State != delayOver
}

// addAttempts adds the partition's latest copies. A started copy proves that the segment is closed and due, whatever the
// configs, the producers' clocks and the probes say. It may have started at any time up to now.
func (p *Partition) addAttempts(copies remotemetadata.Copies, now instant) {
	l := &p.backlog
	if copies.Outcome == remotemetadata.Finished && copies.End >= l.First && p.LatestTiered < 0 {
		// The leader has just started, and does not know of this upload yet.
		l.advance(min(copies.End+1, l.End))
		return
	}
	covered := copies.Covers(l.First) && copies.Outcome != remotemetadata.Finished
	// An attempt from before an election, or from long before the config last held the segment back, has ended without a record.
	// Only a delay does not end a copy.
	delayIsOver := l.Wait != nil && l.Wait.Delay.Applied && l.Wait.Delay.State == delayOver && copies.Outcome == remotemetadata.Running
	own := covered && copies.Broker == p.Leader && instant(copies.Last) >= l.Elected && (instant(copies.Last) >= l.Exempt-l.After || delayIsOver)
	if last := instant(copies.Last); own && last >= l.Exempt && (last >= l.NotDue || attempts(copies).recent(l.Seen)) {
		if last+clockError < l.NotDue || copies.Failed > 1 && l.Wait == nil && instant(copies.Since) >= l.Elected {
			l.NotDue = min(l.NotDue, l.Exempt) // A slow response has passed for the wait of a probe.
		}
		if !l.proved() {
			l.prove(now)
		}
	}
	if !l.proved() {
		return
	}
	w := l.Wait
	w.Attempts = attempts{}
	w.Read = l.Seen
	if own {
		w.Attempts = attempts(copies)
		l.openUpTo(copies.End)
	}
	// If a delay was set after the last attempt, the segment is no longer due.
	delayed := w.Delay.Applied && w.Delay.State == delayLasts
	// An attempt from before the segment was last not due, as on another leader, does not date it.
	began, earliest := instant(copies.Since), max(l.NotDue, l.Exempt)
	if began+clockError < earliest {
		began = instant(copies.Last)
	}
	if covered && began+clockError >= earliest && (w.Due != 0 || !delayed && w.Attempts.recent(l.Seen)) {
		w.Due = min(cmp.Or(w.Due, now), max(began, earliest))
	}
}

// maxPause is how long after an attempt the next one may come, if they keep failing.
func (a attempts) maxPause() time.Duration { return max(overdue.After, 2*a.Period) }

func (a attempts) runs() bool { return a.Last != 0 && a.Outcome == remotemetadata.Running }

// recent reports whether the leader is still at work on the segment.
func (a attempts) recent(now instant) bool {
	return a.runs() || a.Last != 0 && now.sub(instant(a.Last)) <= a.maxPause()
}

// failedBefore reports whether attempts have failed, and the last of those began before a time.
func (a attempts) failedBefore(at instant) bool {
	failure := a.Last
	if a.runs() {
		failure -= a.Period.Milliseconds()
	}
	return a.Failed > 0 && instant(failure) < at
}

// after leaves out the failures of an outage, which has ended when the leader's uploads resumed.
func (a attempts) after(resumed instant) attempts {
	switch {
	case !a.failedBefore(resumed):
		return a
	case !a.runs() || a.Silent && instant(a.Last) < resumed:
		return attempts{}
	}
	a.Failed = 0
	a.Since = a.Last
	return a
}

// copyEvidence returns what the attempts show, if they have lasted. Single copies may fail while others finish.
//
// Kafka 3.9 does not record a failure, so only the next attempt shows it. A restart of the leader leaves one such attempt
// too, so it takes two, and no election since the last of them. A long copy looks like one that hangs, so it must take twice as long as the others of its
// partition and of its leader.
func (l *backlog) copyEvidence() overdue.Evidence {
	w, a := l.Wait, l.Wait.Attempts
	running := l.Seen.sub(instant(a.Last))
	repeated := a.Failed >= 2 && instant(a.Last-a.Period.Milliseconds()) >= l.Elected
	failing := repeated || a.Outcome == remotemetadata.Failed
	switch {
	case a.Last == 0 || l.Seen-instant(a.Since) <= l.After || !l.knowsAttempts():
	case failing && running <= a.maxPause(), a.Outcome == remotemetadata.Failed && w.OthersFinish:
		return overdue.Evidence{Cause: overdue.CopiesFail, Failed: a.Failed}
	case a.Outcome != remotemetadata.Running || l.Seen-instant(a.Last) <= l.After:
	case w.AllLong && running <= maxFirstCopy, running <= 2*w.Others:
		return overdue.Evidence{For: running}
	case running > 2*a.Usual:
		return overdue.Evidence{Cause: overdue.CopyHangs, For: running}
	}
	return overdue.Evidence{}
}

// knowsAttempts reports whether the metadata topic has been read recently.
func (l *backlog) knowsAttempts() bool { return l.Seen-l.Wait.Read <= l.After }

// copyIsUsual reports whether a long copy began on time, and has not taken much longer than the leader's others.
func (l *backlog) copyIsUsual() bool {
	began := instant(l.Wait.Attempts.Last)
	return l.copyIsLong() && l.knowsAttempts() && began-l.NotDue <= l.After && l.Seen-began <= maxPause && l.Seen.sub(began) <= 2*l.Wait.Others
}
