// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replica

import "time"

// startState says how far a replica is with its start. A request for -4 or -6 leads down, a Fetch up or sideways:
//
//	            copying ◄───────────── a Fetch with epochs, at the start that it was given
//	           ╱       ╲
//	    refused         chosen ◄──────► offered ──► missed ──► (rewound) copying
//	       ▲▼             │ time is up     │ the move is taken back
//	atLogStart         probing          withdrawn
//	                      │
//	                  recovered ──► (rewound) copying
//
// Only the methods in this file change it.
type startState uint8

const (
	// copying: nothing is decided, and the replica does what Kafka tells it.
	copying startState = iota
	// refused: the rule is against a skip. The follower's retries get L without further lookups.
	refused
	// atLogStart: refused, but the follower has KIP-1023, and there is no remote segment before L.
	atLogStart
	// chosen: the rule allows X. The follower has not requested it yet, or has failed to build there.
	chosen
	// offered: the follower has got X, and its next Fetch shows what became of that.
	offered
	// withdrawn: offered, but it does not get X again.
	withdrawn
	// missed: it was built above X, which nobody has checked.
	missed
	// probing: it has failed at X for too long, and has got L. That shows whether it can build at all.
	probing
	// recovered: it was built at L while probing. It may have become ready just then, so it tries X once more.
	recovered
)

// start is what is known of where a replica starts.
type start struct {
	state startState
	// decision serves the follower's retries until the time until.
	decision Decision
	until    time.Time
	// epoch is the leader epoch of X, and entirelyLocal whether the leader had its whole log at the decision.
	epoch         int32
	entirelyLocal bool
	// requested: the decision is for the follower's own -6.
	requested bool
	// retried: a Fetch has had the topic's id since the last ListOffsets, so the name means the same topic.
	retried bool

	// These outlast a decision: how often its time was up, how often it missed X, and whether it has recovered.
	expired, misses int
	able            bool
}

// skips reports whether a retry is to get X.
func (s *start) skips() bool { return s.state == chosen || s.state == offered }

// gotX reports whether the follower may have been built at decision.Start since its last Fetch.
func (s *start) gotX() bool { return s.state == offered || s.state == withdrawn }

// becomeDecided takes a new result of the rule.
func (s *start) becomeDecided(d Decision, log leaderLog, now time.Time) {
	s.decision = d
	s.epoch = log.tiered.epoch
	s.entirelyLocal = log.err == nil && log.entirelyLocal()
	switch {
	case d.Outcome != Skipped:
		s.state, s.until = refused, now.Add(refusalTTL)
	case s.able:
		s.state, s.until = chosen, now.Add(lastPatience)
	default:
		s.state, s.until = chosen, now.Add(patience<<min(s.expired, maxDoublings))
	}
}

// becomeOvertaken ends a skip whose X the leader's local start has reached.
func (s *start) becomeOvertaken() { s.state, s.decision.Outcome = refused, NothingToSkip }

func (s *start) becomeOffered()    { s.state = offered }
func (s *start) becomeAtLogStart() { s.state = atLogStart }
func (s *start) becomeMissed()     { s.state, s.misses = missed, s.misses+1 }
func (s *start) becomeRecovered()  { s.state, s.able = recovered, true }

// becomeProbing gives up on X for one try. Without a remote segment before L there is nothing to probe.
func (s *start) becomeProbing() {
	s.state = probing
	s.decision = Decision{Outcome: NotBuilt}
	s.expired = s.expired + 1
	if s.entirelyLocal {
		s.state = copying
	}
}

// becomeWithdrawn drops the decision. What the follower has got already is still checked.
func (s *start) becomeWithdrawn() {
	switch {
	case s.gotX():
		s.state = withdrawn
	case s.state == chosen, s.state == refused:
		s.state = copying
	}
}

// becomeUnbuilt takes a Fetch that is not of a log at the start that was given.
func (s *start) becomeUnbuilt() {
	switch s.state {
	case offered:
		s.state = chosen
	case withdrawn, missed, probing, recovered:
		s.state = copying
	case copying, refused, atLogStart, chosen:
	}
}

// becomeRewound takes a rewind, after which the follower begins anew.
func (s *start) becomeRewound() {
	if s.state == atLogStart {
		s.state = refused
	}
}

// becomeStarted forgets everything: the replica has epochs, and copies from where it should.
func (s *start) becomeStarted() { *s = start{} }

// moveState says what a Mover has chosen for a replica that its leader sends to remote storage.
//
//	unmoved ──► (waiting) ──► moving ──► built, rewound or taken back ──► unmoved
type moveState uint8

const (
	// unmoved: it starts where Kafka tells it.
	unmoved moveState = iota
	// waiting: it is hidden from the leader until its turn has come.
	waiting
	// moving: its request for the start gets X.
	moving
)

func (m *moveState) becomeWaiting() { *m = max(*m, waiting) }
func (m *moveState) becomeMoving()  { *m = moving }
func (m *moveState) becomeUnmoved() { *m = unmoved }
