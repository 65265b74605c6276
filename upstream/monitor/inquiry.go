// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"slices"
	"time"
)

const (
	// A search may miss a closed segment, so it waits only briefly. A confirmation waits long enough for a busy broker.
	searchWait  = 20 * time.Millisecond
	confirmWait = 500 * time.Millisecond
	maxWait     = 8 * time.Second
	// timerError is how much too early a broker's timer may fire.
	timerError = 10 * time.Millisecond
	// leastFetchMax is the lowest fetch.max.bytes that a broker accepts.
	leastFetchMax = 1024
)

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
	// slack lengthens the waits after the leader has been slow.
	slack time.Duration
	// quickest is the shortest time in which the leader has responded.
	quickest time.Duration
	// batch is the size of the batch in the last response.
	batch int
}

// ask answers as many questions as the budget allows, in their order. It is quickest if those that have ended come first.
func (b *broker) ask(ctx context.Context, questions []question, to horizon) {
	q := inquiry{broker: b, to: to, open: slices.Clone(questions), quickest: b.latency}
	if len(questions) > 0 && questions[0].seemsClosed(b.configs[questions[0].Topic]) {
		q.takeEnded(ctx)
	}
	for len(q.open) > 0 && b.left() {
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
			q.search(ctx, n)
		case late:
			q.slack = min(2*q.slack+confirmWait/2, maxWait)
		case void:
		}
	}
}

// confirm probes the first n questions. A stall of the broker or of this process can last just as long as the wait. That is
// rare, and the next round corrects it. But if a partition's verdict would rest on this probe alone, a second one must agree.
func (q *inquiry) confirm(ctx context.Context, n int) timing {
	wait := confirmWait + 2*q.latency + q.transfer*5/4
	result := q.probe(ctx, 0, n, wait)
	if result != punctual || !slices.ContainsFunc(q.open[:n], func(one question) bool { return !one.backlog.onTime() }) {
		return result
	}
	q.promised = true
	if slices.ContainsFunc(q.open[:n], func(one question) bool { return one.exceedsSegment(q.configs[one.Topic]) && !one.backlog.proved() }) {
		return q.probe(ctx, 0, n, 2*wait)
	}
	if result = q.probe(ctx, 0, n, confirmWait/4+q.brief()); result == late {
		return punctual // It was not early.
	}
	return result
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
			q.slack = min(2*q.slack+searchWait, maxWait)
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
func (q *inquiry) brief() time.Duration { return searchWait + q.quickest*5/4 }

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
	ended := func() bool { return q.batch <= q.belowFetchMax || one.exceedsSegment(q.configs[one.Topic]) }
	var longer []byte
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

// probe asks the open questions from low to high at once. It drops the questions of partitions that fail.
func (q *inquiry) probe(ctx context.Context, low, high int, wait time.Duration) timing {
	wait = min(wait+q.slack, maxWait)
	got, err := q.spend(ctx, q.open[low:high], q.to, 1, wait)
	if err != nil || len(got.failed) > 0 {
		q.open = slices.DeleteFunc(q.open, func(one question) bool { return got.failed[one.Partition] != nil || q.isDenied(one.Topic) })
		return void
	}
	q.batch = len(got.records)
	q.transfer = max(got.transfer, q.transfer/2)
	switch {
	case got.waited < wait*9/10:
		q.quickest = min(q.quickest, got.waited)
		return early
	case got.waited < wait-timerError, got.waited > wait*5/4+q.latency:
		return late
	case got.transfer > wait && wait < maxWait: // On such a link, another leader's response can delay the first byte as long.
		return late
	}
	if wait >= confirmWait {
		q.belowFetchMax = max(q.belowFetchMax, q.batch)
	}
	return punctual
}
