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
	// secondTry is the pause after a broker's first refusal. The broker may not have loaded a new user yet.
	secondTry = 10 * time.Second
	// maxRefusers bounds the brokers of one secret: their addresses can change without end.
	maxRefusers = 10_000
)

// Pauses are the waits after consecutive refusals. The last one repeats.
type Pauses []time.Duration

// Long is for refusals that count towards locking an account. The fifth one comes after eight hours.
func Long() Pauses { return Pauses{5 * time.Minute, 30 * time.Minute, 2 * time.Hour, 6 * time.Hour} }

// Short is for refusals that lock nothing, and that are often fixed at the server.
func Short() Pauses { return Pauses{2 * time.Minute, 5 * time.Minute} }

// after returns the pause after so many refusals of a server, at least one.
func (p Pauses) after(refusals int, server string) time.Duration {
	if server != issuer {
		p = append(Pauses{secondTry}, p...)
	}
	return p[min(refusals, len(p))-1]
}

// refusal is the response of a server.
type refusal struct {
	server string
	cause  error
}

// refuser is a server whose last response to the secret was a refusal.
type refuser struct {
	last     refusal
	refusals int
	until    time.Time
}

// streak is the refusals since any server last accepted the secret.
type streak struct {
	last refusal
	// refusals counts all of them, and servers the first one of each server.
	refusals, servers int
	// refusersUntil ends the pause for the servers that have refused, and allUntil that for every server.
	refusersUntil, allUntil time.Time
}

// state is what servers have responded to one secret.
//
// A broker that refuses can be at fault itself, so at first only that broker is paused. If a second one
// refuses and none has accepted in between, the secret is probably wrong, and all brokers are paused.
// A broker that keeps refusing does not prolong the pause of the brokers that have not refused.
type state struct {
	// turn is full while a login is under way whose outcome the others wait for.
	turn chan struct{}

	mu           sync.Mutex
	refusers     map[string]refuser
	streak       streak
	trustedUntil time.Time
}

func newState() *state {
	return &state{turn: make(chan struct{}, 1), refusers: map[string]refuser{}}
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
	r, hasRefused := s.refusers[server]
	switch {
	case !hasRefused:
		return s.streak.last, s.streak.allUntil
	case s.streak.refusersUntil.After(r.until):
		return r.last, s.streak.refusersUntil
	}
	return r.last, r.until
}

// isIdle reports whether no login is under way, and no refusal has followed the last success.
func (s *state) isIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.turn) == 0 && s.streak.refusals == 0
}

// pausesAll reports whether even the brokers that have not refused are paused.
func (s *state) pausesAll() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.streak.allUntil)
}

func (s *state) accepted(server string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.refusers, server)
	s.streak = streak{}
	s.trustedUntil = time.Now().Add(trustedFor)
}

func (s *state) refused(by refusal, pauses Pauses) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.trustedUntil = time.Time{}
	r := s.refusers[by.server]
	if now.Before(r.until) {
		return // this login began before the pause
	}
	if len(s.refusers) >= maxRefusers {
		clear(s.refusers)
	}
	// This pause remains when another broker accepts the secret. The secret is right then, so the pause is short.
	r.refusals++
	r.until = now.Add(Short().after(r.refusals, by.server))
	r.last = by
	s.refusers[by.server] = r

	// Brokers that refuse logins which were under way together count as one refusal.
	if now.Before(s.streak.allUntil) {
		return
	}
	s.streak.last = by
	s.streak.refusals++
	s.streak.refusersUntil = now.Add(pauses.after(s.streak.refusals, by.server))
	if r.refusals > 1 {
		return
	}
	s.streak.servers++
	if s.streak.servers > 1 {
		s.streak.allUntil = now.Add(pauses.after(s.streak.servers, by.server))
	}
}
