// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"fmt"
	"net/netip"
	"time"
)

// A session is dormant if its client has sent no request yet, or if it is stuck in the middle of a frame. A broker keeps
// such a connection for 10 minutes, and some clients rely on that: Sarama connects long before its first request, and
// never replaces that connection. So dormant sessions get as much time, but they are the first to be closed when
// sessions or memory run out.
const (
	// silentFor is how long a client may take for its first request before the next tick finds its session dormant. It
	// is short, because a flood that takes all sessions in less time keeps the other clients of its address out.
	silentFor = 500 * time.Millisecond
	// stuckFor is the time without minProgress after which a session is stuck.
	stuckFor = 30 * time.Second
)

// silent reports whether the client could have sent its first request, and has not.
func (s *session) silent() bool {
	return !s.requests.begun && s.requests.stall == stallNone && s.loop.now.Sub(s.times.dialed) >= silentFor
}

// stuck reports whether a peer has occupied memory for stuckFor without making progress.
func (s *session) stuck() bool {
	for _, f := range []*flow{&s.requests, &s.responses} {
		if f.input.progress.overdue(s.loop.now, stuckFor) || f.output.progress.overdue(s.loop.now, stuckFor) {
			return true
		}
	}
	return false
}

// noteDormancy brings s.dormant and the count in admission up to date.
func (s *session) noteDormancy() {
	was := s.dormant
	s.dormant = s.state == stateOpen && (s.silent() || s.stuck())
	switch {
	case s.dormant && !was:
		s.loop.server.admission.countDormant(shareOf(s.peer), 1)
	case was && !s.dormant:
		s.loop.server.admission.countDormant(shareOf(s.peer), -1)
	}
}

// countDormant changes the number of dormant sessions of a share.
func (a *admission) countDormant(share netip.Addr, by int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.dormant[share] += by
	if a.dormant[share] == 0 {
		delete(a.dormant, share)
	}
}

// mostDormant returns the share with the most dormant sessions, and how many of them to close. n is 0 if no session is
// dormant.
func (a *admission) mostDormant() (share netip.Addr, n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for other, count := range a.dormant {
		if count > n {
			share, n = other, count
		}
	}
	return share, min(n, max(1, a.max/batch))
}

// displaceDormant ends some dormant sessions, if there are any. They are of the share that has the most, so that a flood
// from one address displaces only itself.
func (s *Server) displaceDormant() {
	share, n := s.admission.mostDormant()
	if n == 0 {
		return
	}
	eligible := func(se *session) bool {
		if se.dormant {
			se.noteDormancy() // It may have woken since the last tick.
		}
		return se.dormant && shareOf(se.peer) == share
	}
	s.closeSessions(eligible, func(all []candidate) []candidate { return idlest(all, n) }, reasonDormant, func(*session) error {
		return fmt.Errorf("the session has had no request, or is stuck in a frame: the limit is %d (max_sessions, or what ulimit -n allows)",
			s.admission.limit())
	})
}
