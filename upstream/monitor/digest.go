// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"tiergate/upstream/monitor/overdue"
)

const (
	// otherTopics is the label of the topics that share their series. Kafka allows no topic of that name.
	otherTopics = "(other topics)"
	// recoveredFor is how long a topic keeps its own series after its trouble. The alerts carry an absent series on, so some
	// scrapes must see the recovery.
	recoveredFor = 10 * time.Minute
)

// digest has what takes a pass over all partitions of a round. A Monitor makes it once for each round, so that a scrape costs
// only as much as its series. It never changes, and its size does not grow beyond Options.MaxExportedTopics.
type digest struct {
	summary      Summary
	faults       int
	unknown      map[overdue.Reason]int
	lateByLeader map[leaderCause]int
	// topics have series, and are sorted. otherTopics is among them if combined, the number of topics in it, is above 0.
	topics   []*topicSum
	combined int
}

type leaderCause struct {
	leader int32
	cause  overdue.Cause
}

// digestOf sums up a round. last is the digest of the round before.
func digestOf(r *Round, last digest, maxTopics int) digest {
	d := digest{summary: r.summary(), unknown: map[overdue.Reason]int{}, lateByLeader: map[leaderCause]int{}}
	for _, p := range r.Partitions {
		if p.faulty() {
			d.faults++
		}
		d.unknown[p.Progress().Unknown()]++
		if p.verdict.State == overdue.Overdue {
			d.lateByLeader[leaderCause{p.Leader, p.verdict.Cause}]++
		}
	}
	d.topics = r.topicSums()
	rate(d.topics, last.topics, r.at)
	if maxTopics > 0 && len(d.topics) > maxTopics {
		d.combined = len(d.topics) - maxTopics
		d.topics = combineBeyond(maxTopics, d.topics)
	}
	return d
}

// topicSums returns the sum of each topic, in the order of the names.
func (r *Round) topicSums() (sums []*topicSum) {
	for _, p := range r.Partitions {
		one := sumOf(p, r.configs[p.Topic])
		if n := len(sums); n > 0 && sums[n-1].topic == p.Topic {
			sums[n-1].add(&one)
		} else {
			sums = append(sums, new(one))
		}
	}
	for _, sum := range sums {
		if sum.topic == r.cutTopic {
			sum.merge(measures{})
		}
		if _, recovered := r.troubles.recovered[sum.topic]; recovered {
			sum.overdue.known = true
		}
	}
	return sums
}

// need is how much a topic needs series of its own.
type need uint8

const (
	needsNone need = iota
	// hasRecovered is a topic that has had one of the following needs within recoveredFor.
	hasRecovered
	// mayAlert is a topic that catches up, keeps uploaded segments, or has a partition whose pending records are unknown.
	mayAlert
	// lacksVerdict meets the condition of the alert TiergateOverdueUnknown.
	lacksVerdict
	// isLate is a topic with an overdue partition, or one that meets the condition of TiergateLocalRetentionOverdue.
	isLate
)

// claim is a topic's claim to series of its own.
type claim struct {
	need need
	// troubled is the last round with a need above hasRecovered.
	troubled time.Time
	// held is true if the topic has a need, and had its own series in the round before.
	held bool
}

func (t *topicSum) currentNeed() need {
	switch {
	case len(t.late) > 0, t.kept.number > keptAfter.Seconds():
		return isLate
	case !t.overdue.known && t.unknown == 0:
		return lacksVerdict
	case t.unknown > 0, t.catchesUp, t.kept.number > 0:
		return mayAlert
	}
	return needsNone
}

// rate sets the claims of a round's topics. exported are the topics that had series in the round before.
func rate(topics, exported []*topicSum, now time.Time) {
	claims := make(map[string]claim, len(exported))
	for _, t := range exported {
		claims[t.topic] = t.claim
	}
	for _, t := range topics {
		before, had := claims[t.topic]
		t.claim = claim{need: t.currentNeed(), troubled: now, held: had}
		switch {
		case before.need == isLate && (!t.overdue.known || !t.kept.known): // Its alert goes on while the state is unknown.
			t.need = isLate
		case t.need > needsNone:
		case before.need > needsNone && now.Sub(before.troubled) < recoveredFor:
			t.need = hasRecovered
			t.troubled = before.troubled
		default:
			t.claim = claim{}
		}
	}
}

// combineBeyond returns the n topics with the best claims, and one sum of all others. The alerts apply to that sum as to any
// topic, so no trouble goes unreported. It reorders topics.
func combineBeyond(n int, topics []*topicSum) []*topicSum {
	slices.SortFunc(topics, betterClaimFirst)
	others := new(*topics[n])
	others.topic = otherTopics
	for _, t := range topics[n+1:] {
		others.add(t)
	}
	exported := slices.Concat(topics[:n], []*topicSum{others}) // The copy lets the rest be collected.
	slices.SortFunc(exported, func(a, b *topicSum) int { return strings.Compare(a.topic, b.topic) })
	return exported
}

// betterClaimFirst lets no topic displace another one with the same need, because that would resolve its alert. Healthy
// topics go by their names, so that every round and every process chooses the same ones.
func betterClaimFirst(a, b *topicSum) int {
	switch {
	case a.need != b.need:
		return cmp.Compare(b.need, a.need)
	case a.held && !b.held:
		return -1
	case b.held && !a.held:
		return 1
	case a.need == isLate && a.overdue.number != b.overdue.number:
		return cmp.Compare(b.overdue.number, a.overdue.number)
	}
	return strings.Compare(a.topic, b.topic)
}
