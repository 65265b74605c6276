// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lockout

import (
	"context"
	"sync"
	"time"
)

const (
	// trustedFor is how long after a successful login others with the same secret may overlap. At any other
	// time they take turns, so that many connections which begin together cost only one failure.
	trustedFor = 5 * time.Second
	// spareStrikes is how many counted refusals of brokers pause only those brokers. One broker may lack the user, and
	// tiergate can know that broker by two addresses: a bootstrap address and the advertised address.
	spareStrikes = 2
	// strikePause is a broker's own pause after a counted refusal.
	strikePause = 15 * time.Second
	// grace is the time after the first counted refusal in which brokers cause no long pause, however many of them
	// refuse. A user that is created together with tiergate is often valid only some seconds later.
	grace = 20 * time.Second
	// headStart is how much earlier a pause ends for the brokers that have not refused.
	headStart = 5 * time.Second
	// maxRefusers bounds the brokers of one secret: their addresses can change without end.
	maxRefusers = 10_000
)

// schedule has the pauses after consecutive refusals. The last one repeats.
type schedule []time.Duration

var (
	backoff = schedule{time.Second, 2 * time.Second, 4 * time.Second, 8 * time.Second, 10 * time.Second}
	// With longPauses, a KDC counts the fifth failure after eight hours.
	longPauses = schedule{5 * time.Minute, 30 * time.Minute, 2 * time.Hour, 6 * time.Hour}
)

// after returns the pause after so many refusals, at least one.
func (s schedule) after(refusals int) time.Duration { return s[min(refusals, len(s))-1] }

// refusal is the response of a server.
type refusal struct {
	server string
	cause  error
}

// streak is a series of refusals, and the pause that follows the last one.
type streak struct {
	last     refusal
	refusals int
	until    time.Time
}

// strikes are the counted refusals since the last successful login, and the pause that they cause for all servers.
type strikes struct {
	streak
	began      time.Time
	longPauses int
}

// state is what servers have responded to one secret.
type state struct {
	// turn is full while a login is under way whose outcome the others wait for.
	turn chan struct{}

	mu sync.Mutex
	// refusers has the short pause of each server whose last response was a refusal.
	refusers map[string]streak
	// failures has the short pause of each server whose last login has failed without a refusal.
	failures map[string]streak
	repeats  repeats
	// Like a directory's count, strikes end with any successful login.
	strikes      strikes
	trustedUntil time.Time
}

func newState() *state {
	return &state{turn: make(chan struct{}, 1), refusers: map[string]streak{}, failures: map[string]streak{}}
}

// awaitTurn returns when a login may begin. The caller ends its turn, which it may do more than once.
func (s *state) awaitTurn(ctx context.Context) (endTurn func(), err error) {
	if s.isTrusted() {
		return func() {}, nil
	}
	select {
	case s.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, errBusy
	}
	endTurn = sync.OnceFunc(func() { <-s.turn })
	if s.isTrusted() { // the login before this one has succeeded
		endTurn()
	}
	return endTurn, nil
}

func (s *state) isTrusted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.trustedUntil)
}

// pauseOf returns the end of a server's pause, which may have passed, and the refusal to show for it.
func (s *state) pauseOf(server string) (refusal, time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()

	own, hasRefused := s.refusers[server]
	until := s.strikes.until
	switch {
	case !hasRefused && len(s.refusers) < 2:
		return refusal{}, time.Time{} // a single broker that refuses may be at fault itself
	case !hasRefused:
		return s.strikes.last, until
	case server != issuer:
		until = until.Add(headStart)
	}

	if own.until.After(until) {
		until = own.until
	}
	return own.last, until
}

// isIdle reports whether no login is under way, and no counted refusal has followed the last success.
func (s *state) isIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.turn) == 0 && s.strikes.refusals == 0
}

// pausesAll reports whether even the brokers that have not refused are paused.
func (s *state) pausesAll() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.refusers) > 1 && time.Now().Before(s.strikes.until)
}

func (s *state) accepted(server string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.refusers, server)
	delete(s.failures, server)
	s.repeats = repeats{}
	s.strikes = strikes{}
	s.trustedUntil = time.Now().Add(trustedFor)
}

// refused begins a pause. It reports whether the pause only repeats an earlier short pause of that server.
func (s *state) refused(by refusal, failure Failure) (repeated bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := time.Now()
	s.trustedUntil = time.Time{}
	own, repeated := s.refusers[by.server]
	if now.Before(own.until) {
		return true // this login began before the pause
	}

	delete(s.failures, by.server)
	s.repeats.failures++
	own.last = by
	own.refusals++
	own.until = now.Add(backoff.after(own.refusals))
	if failure == Counted {
		own.until = now.Add(strikePause)
		s.strike(by, now)
	}

	if len(s.refusers) >= maxRefusers {
		clear(s.refusers)
	}
	s.refusers[by.server] = own
	return repeated && !now.Before(s.strikes.until)
}

// strike records a counted refusal. It needs s.mu.
func (s *state) strike(by refusal, now time.Time) {
	if now.Before(s.strikes.until) {
		return // logins that were under way together do not prolong the pause
	}
	if s.strikes.refusals == 0 {
		s.strikes.began = now
	}
	s.strikes.last = by
	s.strikes.refusals++

	isBroker := by.server != issuer
	endOfGrace := s.strikes.began.Add(grace)
	switch {
	case isBroker && s.strikes.refusals <= spareStrikes:
	case isBroker && now.Before(endOfGrace):
		s.strikes.until = endOfGrace // Each further try would count towards the directory's limit.
	default:
		s.strikes.longPauses++
		s.strikes.until = now.Add(longPauses.after(s.strikes.longPauses))
	}
}
