// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"net/netip"
	"time"

	"tiergate/codec"
)

// stuckFor is the time without minProgress after which a session is stuck, and counts as dormant. A broker keeps such a
// connection for 10 minutes, so it gets as much time. But it is the first to be closed when sessions or memory run out,
// and a drain does not wait for it.
const stuckFor = 30 * time.Second

// stuck reports whether a peer has occupied memory for stuckFor without making progress.
func (s *session) stuck() bool {
	for _, f := range []*flow{&s.requests, &s.responses} {
		if f.input.progress.overdue(s.loop.now, stuckFor) || f.output.progress.overdue(s.loop.now, stuckFor) {
			return true
		}
	}
	return false
}

// firstSegment is how many bytes fit in the smallest TCP segment that every host must take (RFC 9293, 3.7.1). A first
// request that stops earlier is not waiting for a slow network.
const firstSegment = 536

// lacksRequest reports whether the client has sent only a few bytes, which are no complete request. Such a session is
// dormant without any wait, because a program can open connections faster than any wait would end.
func (s *session) lacksRequest() bool {
	f := &s.requests
	switch {
	case s.state == stateDialing:
		return s.dormant && !f.begun && len(f.carry) < codec.RequestFixedLen // Other clients are not read during the dial.
	case f.input.bytes >= firstSegment || !f.flowing():
		return false
	}
	return !f.begun || f.input.frames == 1 && f.frame.left > 0
}

// endIfStuck ends a leaving session that would only use up DrainTimeout. That includes a client that has stopped within a
// streamed request, although it occupies no memory.
func (s *session) endIfStuck() {
	if s.state != stateOpen {
		return
	}
	now := s.loop.now
	for _, f := range []*flow{&s.requests, &s.responses} {
		// These calls notice the progress since the last tick.
		f.stuck(now)
		f.unread(now)
	}
	stopped := s.requests.frame.left > 0 && s.requests.flowing() && s.requests.drained() && !s.awaitsResponse() &&
		now.Sub(s.times.lastActive) >= stuckFor
	if stopped || s.stuck() {
		s.end(reasonDrained, nil)
	}
}

// noteDormancy brings s.dormant and the count in admission up to date. It runs at each tick, before a session is displaced,
// and at its end, so requests do not pay for it.
func (s *session) noteDormancy() {
	was := s.dormant
	if was && s.state == stateDialing && s.lacksRequest() {
		s.requests.readAhead() // The rest of the request may have come during the dial.
		s.account()
	}
	s.dormant = s.state == stateOpen && s.stuck() || s.lacksRequest()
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
	a.dormant.add(share, by)
}

// mostDormant returns the share with the most dormant sessions that a newcomer may displace, and how many of them to
// close. n is 0 if there is none. a.mu is locked.
func (a *admission) mostDormant(newcomer netip.Addr) (share netip.Addr, n int) {
	own := a.shares[newcomer]
	for other, count := range a.dormant {
		if count > n && mayDisplace(newcomer, own, other, a.shares[other]) {
			share, n = other, count
		}
	}
	if n > 0 && share != newcomer {
		n = min(n, a.shares[share]-own)
	}
	return share, min(n, max(1, a.max/batch))
}

// displaceDormant ends some dormant sessions for a newcomer, if there are any. They are of the share that has the most,
// so that a flood from one address displaces only itself.
func (s *Server) displaceDormant(newcomer netip.Addr) {
	s.admission.mu.Lock()
	share, n := s.admission.mostDormant(newcomer)
	s.admission.mu.Unlock()
	if n == 0 {
		return
	}
	eligible := func(se *session) bool {
		if se.dormant {
			se.noteDormancy() // It may have woken since the last tick.
		}
		return se.dormant && shareOf(se.peer) == share
	}
	s.displace(n, eligible, reasonDormant, errDormant)
}
