// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"tiergate/upstream/monitor/overdue"
)

// oracle knows what the monitor may say of a scene, and what it must say by when. doc.go states these times.
type oracle struct {
	scene
	rounds []sighting
	// fetched has the bytes that each node had sent by the end of each round.
	fetched [][2]int64
	// behind is since when some partition of node 0 has been late without a break, or 0.
	behind instant
	// lateFrom is the last round in which no partition without a fault had waited for a minute, and tooSlow the last one with that cause.
	lateFrom, tooSlow instant
	// starved is the last round in which the monitor has used up a budget for a reason that the manual gives.
	starved instant
	failed  map[*siteLog]bool
	demands map[string]int
}

const (
	// A partition has its verdict within answerTime after the start of the monitor, or after a change of its leader.
	answerTime = 3 * minute
	// The documented budgets are 100 busy partitions in a probe, or 1,000 idle ones, and one with a small batch. The bytes in 30 s are 8 MiB, or 1 % of the
	// leader's writes.
	documentedProbe, documentedIdleProbe, documentedBytes = 100, 1000, 8 << 20
	documentedFetches                                     = 500
)

// fault says what is wrong with a round, or "".
func (o *oracle) fault(s *site, began instant, seen sighting) string {
	o.rounds = append(o.rounds, sighting{at: seen.at, backlog: seen.backlog})
	o.fetched = append(o.fetched, s.fetched)
	// The monitor has known the leaders since steady.
	steady := began
	if moved := began - o.watchAt + o.moveAt; o.moveAt > 0 && seen.at >= moved {
		steady = max(steady, moved)
	}
	if !slices.ContainsFunc(s.logs, func(l *siteLog) bool { return l.fault == "" && l.late >= seen.at }) {
		o.lateFrom = seen.at
	}
	for _, gap := range seen.lacks {
		if o.mayLackBudget(overdue.Without(gap)) {
			o.starved = seen.at
		}
	}
	for i, v := range seen.verdicts {
		l := s.logs[i]
		if fault := cmp.Or(o.untrue(s, l, seen.due[i], v), o.unanswered(s, l, steady, seen.due[i], v)); fault != "" {
			return fmt.Sprintf("%s-%d (%s), due for %v: %s: %s: %s", l.topic, l.index, l.fault, seen.due[i].sub(0), fault, outcome(v), v.Finding())
		}
	}
	if longest := slices.Max(seen.due); seen.clears() && longest > after+siteStep {
		return fmt.Sprintf("a check would exit with 0, although a segment has been due for %v", longest.sub(0))
	}
	o.failed = map[*siteLog]bool{}
	for _, l := range s.logs {
		o.failed[l] = l.failed
	}
	return cmp.Or(o.noAlert(s, steady, seen), o.overBudget(s))
}

// burst is the bytes of one copy on each thread, or what producers write between two runs of a task if that is more.
func (o *oracle) burst(s *site) int64 {
	segments := max(min(o.partitions, o.pool()), o.partitions*int(taskInterval)/int(o.period()))
	return int64(segments) * s.logs[0].perSegment * o.batch
}

// change returns by how much the backlog of a node has changed in a time.
func (o *oracle) change(node int32, within instant) int64 {
	now := o.rounds[len(o.rounds)-1]
	for _, earlier := range o.rounds {
		if now.at-earlier.at <= within {
			return now.backlog[node] - earlier.backlog[node]
		}
	}
	return 0
}

// overloaded reports whether storage takes clearly less than node 0's producers write. A stuck partition leaves its share of a
// quota to the others.
func (o *oracle) overloaded() bool {
	return o.speed <= 0.8 && o.moveAt == 0 && (!o.quota || len(o.stuck) == 0 || o.partitions > o.pool())
}

func (o *oracle) untrue(s *site, l *siteLog, due instant, v overdue.Verdict) string {
	stuck := l.fault != "" && l.fault != overdue.TooSlow && l.faultFrom <= s.now
	// The round has taken some time, in which the first copy after the failures may have finished.
	failed := l.failed || o.failed[l]
	inOutage := o.outage > 0 && failed
	switch {
	case v.State == overdue.OnTime && due > after+siteStep:
		return "a false all-clear"
	case v.State == overdue.Overdue && v.Due > (due+second).sub(0):
		return "a false alarm"
	case v.State == overdue.CatchingUp && v.For == 0 && o.overloaded() && due > after:
		return "the backlog grows"
	case v.Cause == "" || v.Cause == l.fault && l.faultFrom <= s.now || v.Cause == overdue.CopiesFail && inOutage:
	case v.Cause == overdue.TooSlow && (!stuck || o.speed < 1.5) && o.mayGrow(l.node):
	case v.Cause == overdue.CopyHangs && o.silent && failed: // Kafka 3.9 shows a failure only with the next attempt.
	case v.Cause == overdue.CopyHangs && o.copyTime*13/10 > after && !o.quota && o.partitions < 3: // There is no other copy to compare with.
	default:
		return "a wrong cause"
	}
	return ""
}

// mayGrow reports whether a node's backlog has grown at some time in the last minutes.
func (o *oracle) mayGrow(node int32) bool {
	if len(o.stuck) > 0 && o.stuck[0] == overdue.TooSlow {
		return true
	}
	now, memory := o.rounds[len(o.rounds)-1].at, max(after, 3*o.copyTime)+minute
	lowest := int64(math.MaxInt64)
	for _, round := range o.rounds {
		if now-round.at <= memory && round.backlog[node] > lowest {
			return true
		}
		lowest = min(lowest, round.backlog[node])
	}
	return false
}

// hasFallen reports whether a node's backlog has recently fallen by more than a burst.
func (o *oracle) hasFallen(s *site, node int32) bool {
	now := o.rounds[len(o.rounds)-1].at
	var highest int64
	for _, round := range o.rounds {
		if now-round.at <= answerTime && highest-round.backlog[node] > o.burst(s) {
			return true
		}
		highest = max(highest, round.backlog[node])
	}
	return false
}

// mayLackBudget reports whether the manual allows the monitor to name its budget in place of a verdict.
func (o *oracle) mayLackBudget(v overdue.Verdict) bool {
	closedInRound := float64(o.partitions) * float64(30*second) / float64(o.period())
	crowded := closedInRound > 100 || o.partitions > 100 && (o.together || o.outage > 0 || o.speed < 1.5)
	switch {
	case v.Gap == overdue.NoBytes:
		return o.noMetadata && o.batch > 16<<10
	case v.Gap == overdue.NoTime:
		return crowded || o.latency > time.Millisecond && o.partitions > 20 || o.partitions > 2000
	case slices.Contains([]overdue.Gap{overdue.NoAge, overdue.BehindTransaction, overdue.MayBeQueued}, v.Gap):
		// A closed segment that is found late takes the whole limit to become overdue.
		return v.State == overdue.Unknown && o.rounds[len(o.rounds)-1].at-o.starved <= answerTime
	default:
		return false
	}
}

func (o *oracle) unanswered(s *site, l *siteLog, steady, due instant, v overdue.Verdict) string {
	now := o.rounds[len(o.rounds)-1].at
	if now-steady < answerTime-5*second || o.mayLackBudget(v) {
		return ""
	}
	switch {
	case v.State == overdue.Unknown && v.Gap == overdue.NoAge && l.fault == "" && l.period() < after && due > 0:
		// It may have had a closed segment at each probe.
	case now-l.late > answerTime && l.fault == "" && (l.late != 0 || o.outage == 0 || now > s.outageTo+answerTime):
		o.demands["on time"]++
		if v.State != overdue.OnTime && (v.State != overdue.CatchingUp || due+l.due(s.now) == 0 && l.uploaded < now) {
			return "a healthy partition is not on time"
		}
	case l.fault != "" && due > answerTime+30*second && now-l.faultFrom > answerTime+30*second:
		return o.unfound(s, l, steady, v)
	case l.fault == "" && o.recovers(s, l.node, steady):
		o.demands["catching up"]++
		if v.State == overdue.Overdue {
			return "the leader catches up"
		}
	}
	return ""
}

// unfound judges the verdict on a partition that has been stuck for long.
func (o *oracle) unfound(s *site, l *siteLog, steady instant, v overdue.Verdict) string {
	ofCopies := l.ofCopies() || l.fault == overdue.TooSlow
	othersLate := false
	for _, other := range s.logs {
		othersLate = othersLate || other != l && other.node == l.node && s.now-other.late < answerTime+2*o.copyTime
	}
	hasHadTurn := l.attempted >= max(l.faultFrom, s.outageTo) && s.now-l.attempted > after+30*second && l.fault == overdue.CopyHangs ||
		l.attempted > max(steady, s.outageTo)+after && l.failed && !o.silent && s.now-l.attempted > after+30*second
	switch {
	case ofCopies && othersLate && (o.noMetadata || !hasHadTurn): // It is one of a queue.
	case !ofCopies && l.pending < l.closed(lastStable, s.now): // Earlier segments wait for their turn.
	case l.fault != overdue.TooSlow && s.now-l.uploaded < answerTime: // The segment has only just become the first.
	case l.fault == overdue.TooSlow && (s.now < s.outageTo+answerTime || v.State == overdue.CatchingUp && o.hasFallen(s, l.node)):
	case l.fault == overdue.CopyHangs && v.For > 0 && v.For <= (2*s.copyTime*13/10).sub(0): // It is a long copy so far.
	case v.State != overdue.Overdue:
		return "a stuck partition is not overdue"
	case o.noMetadata && (l.ofCopies() || l.fault == overdue.TooSlow && s.now-steady < 5*minute):
	case l.fault == overdue.CopyHangs && s.now-l.attempted <= max(after, 3*o.copyTime)+minute:
	case v.Cause != l.fault && s.now > s.outageTo+answerTime:
		return "its cause is not named"
	default:
		o.demands["stuck"]++
	}
	return ""
}

// recovers reports whether the monitor has seen a node's backlog fall for long enough, and it still does.
func (o *oracle) recovers(s *site, node int32, steady instant) bool {
	since := o.rounds[len(o.rounds)-1].at - max(steady, s.outageTo, o.lateFrom)
	return o.speed >= 1.5 && o.outage > 0 && since >= max(answerTime-5*second, 4*o.copyTime) && (len(o.stuck) == 0 || o.stuck[0] != overdue.TooSlow) &&
		o.change(node, since-max(minute, o.copyTime)) < -3*o.burst(s) && o.change(node, max(minute, 2*o.copyTime)) < -o.burst(s)/2
}

// noAlert requires an overdue partition in every round of an overloaded leader, as TiergateUploadsBehind does.
func (o *oracle) noAlert(s *site, steady instant, seen sighting) string {
	var longest instant
	var late, lacking int
	for i, v := range seen.verdicts {
		longest = max(longest, seen.due[i])
		if v.State == overdue.Overdue {
			late++
		}
		if v.Cause == overdue.TooSlow {
			o.tooSlow = seen.at
		}
		if o.mayLackBudget(v) {
			lacking++
		}
	}
	since := seen.at - max(steady, s.outageTo)
	if !o.overloaded() || longest < answerTime+minute || seen.at-steady < answerTime+minute || late == 0 && lacking > 0 {
		return ""
	}
	o.demands["alert"]++
	if late == 0 {
		return "the backlog grows, and no partition is overdue"
	}
	if o.behind = cmp.Or(o.behind, seen.at); lacking > 0 || o.noMetadata && o.together {
		return ""
	}
	if since = min(since, seen.at-o.behind); since >= max(answerTime, 4*o.copyTime) && o.change(0, since-max(minute, o.copyTime)) > 3*o.burst(s) {
		o.demands["too slow"]++
		if seen.at-o.tooSlow > max(answerTime, 2*o.copyTime) && (!o.noMetadata || o.period() < o.copyTime*2 && len(o.stuck) == 0) {
			return "the backlog grows, and no partition has the cause too_slow"
		}
	}
	return ""
}

// overBudget compares the last half minute, and the whole time, with the documented budgets.
func (o *oracle) overBudget(s *site) string {
	if s.widest > documentedIdleProbe+1 || s.widest > documentedProbe+1 && s.logs[0].gap < 20_000 {
		return fmt.Sprintf("a probe has %d partitions", s.widest)
	}
	var written float64
	for _, l := range s.logs {
		written += float64(l.batch) * (30_000/l.gap + 6)
	}
	limit := max(documentedBytes, o.fetchBudget, int64(written/100))
	last := len(o.rounds) - 1
	for first, earlier := range o.rounds {
		windows := 1 + float64(o.rounds[last].at+siteStep-earlier.at)/30_000 // The site's time is rounded down to its step.
		bytes := o.fetched[last][0]
		if first > 0 {
			bytes -= o.fetched[first-1][0]
		}
		if float64(bytes) > windows*float64(limit)+3*float64(o.batch) {
			return fmt.Sprintf("%d bytes were fetched in %v", bytes, o.rounds[last].at.sub(earlier.at))
		}
	}
	return ""
}
