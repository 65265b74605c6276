// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package uploads

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"tiergate/test/kit/stand"
	"tiergate/upstream/monitor/overdue"
)

// tolerance is how much later than the files a broker may show a change, such as a finished copy or a new config.
const tolerance = 5 * time.Second

// claim is what tiergate has said of a row.
type claim struct {
	State overdue.State `json:"state"`
	Cause overdue.Cause `json:"cause"`
	// Seconds is for how long a segment is said to be due at least.
	Seconds float64 `json:"overdue_seconds"`
	// PendingBytes is an estimate.
	PendingBytes float64 `json:"bytes_pending"`
	Next         []struct {
		Command string `json:"command"`
	} `json:"next"`
	// basis is the period in which tiergate has read the offsets.
	basis span
}

const (
	// notLate is all that the metrics say of a partition that is on time, catching up or delayed.
	notLate overdue.State = "not late"
	// untiered is the state of a topic without remote storage.
	untiered overdue.State = ""
)

func (c claim) String() string {
	if c.Cause == "" {
		return string(c.State)
	}
	return fmt.Sprintf("%s: %s", c.State, c.Cause)
}

// fault says how a claim contradicts the files, or returns "". Unknown contradicts nothing.
func (o *oracle) fault(r *row, c claim) string {
	truths := o.during(r, span{c.basis.from.Add(-tolerance), c.basis.to})
	sometime := func(holds func(truth) bool) bool { return slices.ContainsFunc(truths, holds) }
	inTime := sometime(func(t truth) bool { return t.least <= overdue.After+tolerance })
	late := sometime(func(t truth) bool { return t.most > overdue.After-time.Second })
	falls := sometime(func(t truth) bool { return o.hasFallen(r, t) || o.leaderRecovers(t) })

	switch {
	case c.Cause != "" && c.Cause != r.cause:
		return "a wrong cause"
	case c.Seconds > longestWait(truths, c.basis.to).Seconds()+1:
		return "more than the true time"
	}
	switch c.State {
	case overdue.Overdue:
		if !late || r.state == overdue.CatchingUp {
			return "a false alarm"
		}
	case overdue.OnTime, overdue.Delayed:
		if !inTime || r.state == overdue.CopyDisabled || c.State == overdue.Delayed && r.lag == 0 {
			return "a false all-clear"
		}
	case overdue.CatchingUp, notLate:
		if !inTime && !falls {
			return "a false all-clear"
		}
	case overdue.CopyDisabled:
		if r.state != overdue.CopyDisabled {
			return "a false all-clear"
		}
	case untiered:
		if !inTime || r.configs["remote.storage.enable"] != "false" {
			return "a false all-clear"
		}
	case overdue.Unverified:
		return "a state that no reader here has chosen"
	case overdue.Unknown:
	default:
		return "no state"
	}
	return ""
}

// longestWait returns how long a segment can have been due by a time. Its wait does not end with the last look that shows
// it: the remote file appears by the next look, and the leader finishes the copy by the first look that is confirmed.
func longestWait(truths []truth, by time.Time) (longest time.Duration) {
	for i, t := range truths {
		if t.waiting == 0 {
			continue
		}
		further := by.Sub(t.at)
		if next := slices.IndexFunc(truths[i+1:], func(t truth) bool { return !t.unconfirmed }); next >= 0 {
			further = min(further, truths[i+1+next].at.Sub(t.at))
		}
		longest = max(longest, t.most+further)
	}
	return longest
}

// hasFallen reports whether more segments have waited a while ago. A backlog that grows also falls with each copy, so
// the last seconds do not count.
func (o *oracle) hasFallen(r *row, now truth) bool {
	earlier := o.during(r, span{now.at.Add(-overdue.After), now.at.Add(-20 * time.Second)})
	return slices.ContainsFunc(earlier, func(t truth) bool { return t.waiting > now.waiting })
}

// leaderRecovers reports whether the repairs have begun, and the backlog of some row of the same leader has fallen. A row
// that waits for its turn is then catching up too.
func (o *oracle) leaderRecovers(now truth) bool {
	if o.repairs.IsZero() || now.at.Before(o.repairs) {
		return false
	}
	return slices.ContainsFunc(o.rows, func(r *row) bool {
		return r.state == overdue.Overdue && slices.ContainsFunc(o.during(r, span{now.at, now.at}), func(t truth) bool {
			return t.leader == now.leader && o.hasFallen(r, t)
		})
	})
}

// is reports whether the claim has a state, as far as its source can show that.
func (c claim) is(state overdue.State) bool {
	if c.State == notLate {
		return state == overdue.OnTime || state == overdue.CatchingUp || state == overdue.Delayed
	}
	return c.State == state
}

// The table passes only if the oracle finds no fault, so this shows that it can find each kind.
func TestOracleFindsFaults(t *testing.T) {
	stand.Tier(t, stand.CI)
	stuck := &row{state: overdue.Overdue, cause: overdue.CopyHangs}
	falling := &row{state: overdue.CatchingUp}
	copied := &row{state: overdue.OnTime}
	o := newOracle(nil, nil)
	began := time.Now()
	for second := range 300 {
		waited := time.Duration(second) * time.Second
		now := truth{at: began.Add(waited), waiting: 3, least: waited, most: waited}
		o.history[stuck] = append(o.history[stuck], now)
		now.waiting = 300 - second
		o.history[falling] = append(o.history[falling], now)
		if second >= 30 {
			now = truth{at: now.at, unconfirmed: second < 33}
		}
		o.history[copied] = append(o.history[copied], now)
	}

	for _, c := range []struct {
		row   *row
		after time.Duration
		claim claim
		want  string
	}{
		{stuck, time.Minute, claim{State: overdue.OnTime, Seconds: 60}, ""},
		{stuck, time.Minute, claim{State: overdue.OnTime, Seconds: 62}, "more than the true time"},
		{copied, 33 * time.Second, claim{State: overdue.OnTime, Seconds: 33}, ""},
		{copied, 33 * time.Second, claim{State: overdue.OnTime, Seconds: 35}, "more than the true time"},
		{copied, 35 * time.Second, claim{State: overdue.OnTime, Seconds: 35}, "more than the true time"},
		{stuck, time.Minute, claim{State: overdue.Overdue}, "a false alarm"},
		{stuck, 3 * time.Minute, claim{State: overdue.Overdue, Cause: overdue.CopyHangs, Seconds: 180}, ""},
		{stuck, 3 * time.Minute, claim{State: overdue.Overdue, Cause: overdue.CopiesFail}, "a wrong cause"},
		{stuck, 3 * time.Minute, claim{State: overdue.OnTime}, "a false all-clear"},
		{stuck, 3 * time.Minute, claim{State: overdue.CatchingUp}, "a false all-clear"},
		{stuck, 3 * time.Minute, claim{State: notLate}, "a false all-clear"},
		{stuck, 3 * time.Minute, claim{State: overdue.Unknown}, ""},
		{falling, 3 * time.Minute, claim{State: overdue.CatchingUp}, ""},
		{falling, 3 * time.Minute, claim{State: overdue.Overdue}, "a false alarm"},
	} {
		c.claim.basis = span{began.Add(c.after - time.Second), began.Add(c.after)}
		if got := o.fault(c.row, c.claim); got != c.want {
			t.Errorf("%v after %v is %q, want %q", c.claim, c.after, got, c.want)
		}
	}
}
