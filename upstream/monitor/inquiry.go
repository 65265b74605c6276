// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"slices"
	"time"
)

const (
	// A search may miss a closed segment, so it waits only briefly. A confirmation waits long enough for a busy broker, but
	// only half as long if the leader's partitions would not fit into a round otherwise.
	searchWait  = 20 * time.Millisecond
	confirmWait = 500 * time.Millisecond
	maxWait     = 8 * time.Second
	// secondWait is the share of a confirmation's wait that its second probe gets. Two stalls in a row are rare enough.
	secondWait = 0.25
	// confirmShare is the share of evidenceTime for the first probes of confirmations. Second probes and searches get the rest.
	confirmShare = 2.0 / 3
	// A response is early below earlyShare of the wait, which no timer explains. It is punctual from timerError before the end
	// of the wait, by which a broker's timer may be early, up to jitter times the wait.
	earlyShare = 0.9
	timerError = 10 * time.Millisecond
	// jitter is the factor by which a round trip, a download or a wait may take longer than expected.
	jitter = 1.25
	// pilotTries bounds the probes that check the pilot at the end of an inquiry.
	pilotTries = 3
	// leastFetchMax is the lowest fetch.max.bytes that a broker accepts.
	leastFetchMax = 1024
)

func scale(d time.Duration, by float64) time.Duration { return time.Duration(float64(d) * by) }

// timing is when the response to a probe began.
type timing uint8

const (
	// early shows that an offset is in a segment that ends before the horizon.
	early timing = iota
	// punctual shows that none is.
	punctual
	// late shows nothing: the broker or the link is so slow that an early response could have looked punctual.
	late
	// void shows nothing either: the request or some of its partitions have failed.
	void
)

// inquiry answers questions about the segments of one leader.
//
// A probe says only whether any of its segments has ended. If one has, the response comes at once, and otherwise the probe
// takes its whole wait. So one probe clears a group of healthy partitions, and a bisection finds the exceptions.
type inquiry struct {
	*broker
	to   horizon
	open []question
	// ended were early together with the pilot. They get their answer once the pilot's segment is shown to be still active.
	ended []question
	// wait is that of a confirmation on a nearby leader. slack lengthens all waits after the leader has been slow.
	wait, slack time.Duration
	// quickest is the shortest time in which the leader has responded.
	quickest time.Duration
	// batch is the size of the batch in the last response. hadPilot is true if that probe began with the pilot.
	batch    int
	hadPilot bool
}

// ask answers as many questions as the budget allows, in their order.
func (b *broker) ask(ctx context.Context, questions []question, to horizon) {
	groups := 0
	for rest := questions; len(rest) > 0; rest = rest[groupSize(rest):] {
		groups++
	}
	q := inquiry{broker: b, to: to, open: slices.Clone(questions), quickest: b.latency}
	q.wait = min(max(scale(evidenceTime, confirmShare/float64(max(groups, 1))), confirmWait/2), confirmWait)
	for len(q.open) > 0 && b.left() {
		if q.open[0].likely {
			q.open[0].likely = false
			q.takeEnded(ctx)
			continue
		}
		n := groupSize(q.open)
		if suspects := q.suspectsAmong(n); suspects > 0 {
			n = max(suspects/2, 1)
		}
		switch q.confirm(ctx, n) {
		case punctual:
			for _, one := range q.open[:n] {
				one.answer(false)
				delete(b.suspects, one.identity())
			}
			q.open = q.open[n:]
		case early:
			if !q.putOff(n) {
				q.search(ctx, n)
			}
		case late, void:
		}
	}
	for try := 0; len(q.ended) > 0 && try < pilotTries && !b.broken; try++ {
		q.promised = true
		if q.confirm(ctx, 0) == early {
			b.pilot = nil
			return
		}
	}
}

// confirm probes the first n questions. A stall of the broker or of this process can last just as long as the wait. That is
// rare, and the next round finds the closed segment. But a second probe must agree if a partition's verdict would rest on this one
// alone. It must also agree if the segment seems to be closed, because the time of this probe keeps the partition on time later.
func (q *inquiry) confirm(ctx context.Context, n int) timing {
	// Twice the round trip and a download keep a slow link from passing for the wait.
	wait := q.wait + 2*q.latency + scale(q.transfer, jitter)
	result := q.probe(ctx, 0, n, wait)
	if result == punctual && q.hadPilot {
		for _, one := range q.ended {
			one.answer(true)
		}
		q.ended = nil
	}
	tooLarge := func(one question) bool { return one.exceedsSegment(q.configs[one.Topic]) && !one.backlog.proved() }
	tooOld := func(one question) bool { return one.exceedsSegmentTime(q.configs[one.Topic]) && !one.backlog.proved() }
	needsSecond := func(one question) bool { return !one.backlog.onTime() || tooLarge(one) || tooOld(one) }
	if result == punctual && slices.ContainsFunc(q.open[:n], needsSecond) {
		q.promised = true
		if slices.ContainsFunc(q.open[:n], tooLarge) {
			result = q.probe(ctx, 0, n, 2*wait) // The sizes contradict the first probe.
		} else if result = q.probe(ctx, 0, n, scale(q.wait, secondWait)+q.brief()); result == late {
			result = punctual // It was not early.
		}
	}
	if result == late {
		q.slowDown(confirmWait / 2)
	}
	return result
}

// slowDown doubles the slack, and adds a first step, so that a few probes reach the pace of any link.
func (q *inquiry) slowDown(step time.Duration) { q.slack = min(2*q.slack+step, maxWait) }

// putOff leaves the first n questions to a later round, if a search would cost the bytes of other groups. On a healthy leader,
// the closed segment is uploaded by then. It does so once, and again for as long as the partitions are on time.
func (q *inquiry) putOff(n int) bool {
	urgent := func(one question) bool { return one.behind() || one.backlog.PutOff != 0 && !one.backlog.onTime() }
	ample := q.pilot != nil || q.limit > batchesForSearches*int64(q.batch)
	if ample || len(q.partitions) <= busyPerProbe || q.to != logEnd || slices.ContainsFunc(q.open[:n], urgent) {
		return false
	}
	for _, one := range q.open[:n] {
		one.backlog.PutOff = one.backlog.Seen
	}
	q.open = q.open[n:]
	return true
}

// suspectsAmong counts how many of the first n questions in a row are left from a search that was cut short.
func (q *inquiry) suspectsAmong(n int) (count int) {
	for count < n && q.suspects[q.open[count].identity()] {
		count++
	}
	return count
}

// search answers one of the first n questions, whose probe was early.
func (q *inquiry) search(ctx context.Context, n int) {
	// One of the segments from low to high has ended. certain means that a probe of just these has shown it.
	low, high, certain := 0, n, true
	for high-low > 1 || !certain {
		middle := low + max((high-low)/2, 1)
		if !q.left() { // The next round begins with these, so that a slow link gets there in the end.
			q.suspects = map[identity]bool{}
			for _, one := range q.open[low:high] {
				q.suspects[one.identity()] = true
			}
			return
		}
		switch result := q.probe(ctx, low, middle, q.brief()); {
		case result == early:
			high, certain = middle, true
		case result == void:
			return
		case middle == high: // An early response has taken longer than the wait.
			q.slowDown(searchWait)
			return
		default:
			low, certain = middle, false
		}
	}
	q.answerEnded(ctx, low)
	if low == 0 {
		q.takeEnded(ctx)
	}
}

// brief returns the wait of a search, which is just long enough to tell an early response.
func (q *inquiry) brief() time.Duration { return searchWait + scale(q.quickest, jitter) }

// takeEnded probes single partitions for as long as their segments have ended. In an outage, all have.
func (q *inquiry) takeEnded(ctx context.Context) {
	for len(q.open) > 0 && q.probe(ctx, 0, 1, q.brief()) == early {
		q.answerEnded(ctx, 0)
	}
}

// answerEnded answers the question whose own probe has just been early.
//
// A broker lowers MinBytes to its fetch.max.bytes, so it does not wait with a batch of that size either. A longer response
// rules that out, and so does a backlog that one segment cannot hold.
func (q *inquiry) answerEnded(ctx context.Context, i int) {
	one := q.open[i]
	copy(q.open[1:], q.open[:i])
	q.open = q.open[1:]
	q.suspects = nil
	if q.hadPilot {
		q.ended = append(q.ended, one)
		return
	}
	ended := func() bool { return q.batch <= q.belowFetchMax || one.exceedsSegment(q.configs[one.Topic]) }
	var longer []byte
	if !ended() && q.canPilot() && q.pilot.identity() != one.identity() { // The pilot is new, and spares the longer response.
		q.open = slices.Insert(q.open, 0, one)
		return
	}
	if !ended() {
		q.promised = true
		longer = q.bytesAt(ctx, one.Partition, one.offset, 2*int64(q.batch))
	}
	if ended() {
		one.answer(true)
	} else if len(longer) > 0 && one.offset == one.backlog.First {
		one.backlog.LargeBatch = q.batch
	}
}

// probe asks the open questions from low to high at once. After a large batch, it looks for a pilot.
func (q *inquiry) probe(ctx context.Context, low, high int, wait time.Duration) timing {
	var questions []question
	questions, q.hadPilot = q.piloted(q.open[low:high])
	result := q.time(ctx, questions, wait)
	if result != void && q.batch > smallBatch {
		q.findPilot(ctx, q.batch)
	}
	return result
}

// time sends a probe. It drops the questions of partitions that fail, and a pilot that does.
func (q *inquiry) time(ctx context.Context, questions []question, wait time.Duration) timing {
	wait = min(wait+q.slack, maxWait)
	got, err := q.spend(ctx, questions, q.to, 1, wait)
	if err != nil || len(got.failed) > 0 {
		q.open = slices.DeleteFunc(q.open, func(one question) bool { return got.failed[one.Partition] != nil || q.isDenied(one.Topic) })
		if q.hadPilot && got.failed[q.pilot.Partition] != nil {
			q.pilot, q.ended = nil, nil
		}
		return void
	}
	q.batch = len(got.records)
	q.transfer = max(got.transfer, q.transfer/2) // One slow download is forgotten after a few others.
	switch {
	case got.waited < scale(wait, earlyShare):
		q.quickest = min(q.quickest, got.waited)
		return early
	case got.waited < wait-timerError, got.waited > scale(wait, jitter)+q.latency:
		return late
	case got.transfer > wait && wait < maxWait: // On such a link, another leader's response can delay the first byte as long.
		return late
	}
	if wait >= confirmWait/2 {
		q.belowFetchMax = max(q.belowFetchMax, q.batch)
	}
	return punctual
}
