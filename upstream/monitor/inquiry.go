// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	// searchesPerRound bounds the probes of one leader that find closed segments. Each returns one batch.
	searchesPerRound = 500
	// confirmationsPerRound bounds the probes of one leader that show that the remaining segments are active.
	confirmationsPerRound = 40

	// A search may miss a closed segment, so it waits only briefly. A confirmation waits long enough for a busy broker. If
	// segments keep closing during that time, it takes fewer partitions and a shorter time.
	searchWait  = 20 * time.Millisecond
	confirmWait = time.Second
	minConfirm  = 250 * time.Millisecond
	maxConfirm  = 8 * time.Second
)

// inquiry answers questions about the segments of one leader, within the limits of one round.
//
// A probe says only whether any of its segments has ended. If one has, the response comes at once, and otherwise the probe
// takes its whole wait. So one probe clears all partitions of a healthy leader, and a bisection finds the exceptions.
type inquiry struct {
	*broker
	searches, confirmations int // that are left
}

func newInquiry(b *broker) *inquiry {
	return &inquiry{broker: b, searches: searchesPerRound, confirmations: confirmationsPerRound}
}

// ask answers as many questions as the limits allow, in their order. It is quickest if those that have ended come first.
func (q *inquiry) ask(ctx context.Context, questions []question, to horizon) {
	q.confirm(ctx, questions, to, confirmWait+min(q.latency, confirmWait), 0)
}

// confirm shows that no segment has ended, after it has sorted out those that have. depth counts the searches so far.
func (q *inquiry) confirm(ctx context.Context, questions []question, to horizon, wait time.Duration, depth int) {
	result, questions := q.probe(ctx, questions, to, wait, &q.confirmations)
	switch {
	case len(questions) == 0:
	case result == punctual:
		for _, one := range questions {
			one.answer(false)
		}
	case result == late:
		if wait < maxConfirm {
			q.confirm(ctx, questions, to, min(3*wait, maxConfirm), depth)
		}
	case len(questions) == 1:
		questions[0].answer(true)
	default:
		brief := min((searchWait+q.latency/4)<<min(depth, 6), wait)
		rest := q.search(ctx, questions, to, brief)
		if depth == 0 || len(rest) == len(questions) {
			q.confirm(ctx, rest, to, wait, depth+1)
			return
		}
		wait = max(wait/2, minConfirm+min(q.latency, confirmWait))
		q.confirm(ctx, rest[:len(rest)/2], to, wait, 1)
		q.confirm(ctx, rest[len(rest)/2:], to, wait, 1)
	}
}

// search answers the questions whose segments it finds to have ended, and returns those whose segments seem not to have.
// In an outage all have ended, so it begins with single partitions.
func (q *inquiry) search(ctx context.Context, questions []question, to horizon, wait time.Duration) (rest []question) {
	for len(questions) > 0 && len(rest) == 0 && q.searches > 0 {
		rest = q.bisect(ctx, questions[:1], to, wait)
		questions = questions[1:]
	}
	return append(rest, q.bisect(ctx, questions, to, wait)...)
}

func (q *inquiry) bisect(ctx context.Context, questions []question, to horizon, wait time.Duration) (rest []question) {
	result, questions := q.probe(ctx, questions, to, wait, &q.searches)
	switch {
	case result != early:
		return slices.Clip(questions)
	case len(questions) == 1:
		questions[0].answer(true)
		return nil
	}
	half := len(questions) / 2
	return slices.Concat(q.bisect(ctx, questions[:half], to, wait), q.bisect(ctx, questions[half:], to, wait))
}

// probe takes requests from a budget, and returns the questions that the timing applies to. It leaves out partitions that
// fail, and returns none if the budget is used up or the request fails.
func (q *inquiry) probe(ctx context.Context, questions []question, to horizon, wait time.Duration, budget *int) (timing, []question) {
	for len(questions) > 0 && *budget > 0 && ctx.Err() == nil {
		*budget--
		result, failed, err := q.segments.probe(ctx, questions, to, wait)
		if err != nil {
			q.searches = 0
			q.confirmations = 0
			break
		}
		if len(failed) == 0 {
			return result, questions
		}
		for p, err := range failed {
			p.readDenied = errors.Is(err, kerr.TopicAuthorizationFailed)
		}
		questions = slices.DeleteFunc(slices.Clone(questions), func(one question) bool { return failed[one.Partition] != nil })
	}
	return late, nil
}
