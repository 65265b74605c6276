// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"tiergate/loadtest/rig/kafka"
	"tiergate/upstream/monitor/overdue"
)

// The exit codes of `tiergate offsets --check`.
const exitLate, exitCannotTell = 4, 5

// look is one run of `tiergate offsets --check`, which knows nothing of the past.
type look struct {
	*observer
	code   int
	report string
}

func (l look) String() string { return fmt.Sprintf("%s: exit code %d\n%s", l.name, l.code, l.report) }

// check may be called from any goroutine. It requires the exit code to fit the states.
func (tb *table) check(u user, flags ...string) look {
	l := look{observer: tb.newObserver("first look", u)}
	l.code, l.report = tb.read(tb.running, l.observer, append(flags, "--check")...)
	has := func(state overdue.State) bool {
		return slices.ContainsFunc(tb.rows, func(r *row) bool { return l.latest(r).State == state })
	}
	want := 0
	switch {
	case has(overdue.Overdue):
		want = exitLate
	case has(overdue.Unknown), has(overdue.CatchingUp):
		want = exitCannotTell
	}
	if l.code != want && tb.running.Err() == nil {
		tb.T.Errorf("want exit code %d of %v", want, l)
	}
	return l
}

// startCheck is check in the background.
func (tb *table) startCheck(u user, flags ...string) (wait func() look) {
	result := make(chan look, 1)
	tb.background(func(context.Context) { result <- tb.check(u, flags...) })
	return sync.OnceValue(func() look { return <-result })
}

// lookAtOnce requires each user's first look at all rows to name the causes without watching. A leader can begin a copy
// long after the segment was closed, and a busy machine can cut a look short, so a new look may be needed.
func (tb *table) lookAtOnce() (looks []*observer) {
	for _, u := range users {
		var l look
		tries := 0
		tb.Await("the causes at a first look", func(context.Context) error {
			tries++
			l = tb.check(u, "--timeout", "10s")
			var errs []error
			for _, r := range tb.rows {
				if got := l.latest(r); !r.atOnce(u, got) {
					errs = append(errs, fmt.Errorf("%s says of %s: %v", l.name, r.topic, got))
				}
			}
			return errors.Join(errs...)
		})
		tb.T.Logf("look %d, %v", tries, l)
		looks = append(looks, l.observer)
	}
	return looks
}

// atOnce accepts a first look that has not watched. Only a started copy proves how long a segment has waited, and only
// the coordinator knows that a transaction is no short one.
func (r *row) atOnce(u user, c claim) bool {
	if r.state != overdue.Overdue || r.cause == overdue.TooSlow || r.topic == "hanging-transaction" || !u.readsMetadata && r.cause != overdue.BelowMinISR {
		return true
	}
	return c.Cause == r.cause && (c.State == overdue.Overdue || r.cause == overdue.OpenTransaction || r.cause == overdue.BelowMinISR)
}

// lookAtEachRow gives each row and user a first look that waits for its verdict.
func (tb *table) lookAtEachRow() {
	waits := map[user]map[*row]func() look{}
	for _, u := range users {
		waits[u] = map[*row]func() look{}
		for _, r := range tb.rows {
			flags := []string{"--topic", r.topic}
			if r.cause == overdue.TooSlow { // That verdict takes nearly all of the default timeout.
				flags = append(flags, "--timeout", kafka.WaitTimeout.String())
			}
			waits[u][r] = tb.startCheck(u, flags...)
		}
	}
	for _, r := range tb.rows {
		for _, u := range users {
			l := waits[u][r]()
			got := l.latest(r)
			// A look that begins while a healthy leader copies several segments sees only that their number falls.
			if !r.inTrouble(u, got) && (r.state != overdue.OnTime || got.State != overdue.CatchingUp) {
				tb.T.Errorf("%s: %v", r.topic, l)
			}
			tb.T.Logf("%s: %s says %v after %.0f s", r.topic, l.name, got, got.basis.to.Sub(l.began).Seconds())
		}
	}
}
