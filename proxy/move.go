// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import "slices"

// move is a session on its way to the loop with the index to.
type move struct {
	session *session
	to      int
}

// moveSessions moves sessions of a loop to other loops, sessionsAtOnce at a time: others are served in
// between. It does not give up when the server closes, since a session that is on no loop would not be
// closed. Close waits for its goroutine.
func (s *Server) moveSessions(from *loop, moves []move) {
	for some := range slices.Chunk(moves, sessionsAtOnce) {
		s.moving.Lock()
		left := map[*loop][]*session{}
		from.await(func() {
			for _, m := range some {
				to := s.loops[m.to]
				if from.has(m.session) && m.session.leaveLoop() {
					left[to] = append(left[to], m.session)
				}
			}
		})
		for to, sessions := range left {
			to.await(func() {
				for _, se := range sessions {
					se.joinLoop(to)
				}
			})
			s.metrics.moves.Add(float64(len(sessions)))
		}
		s.moving.Unlock()
	}
}

// leaveLoop takes the session off its loop, at any point of its frames, and reports whether it did.
// Work off the loop posts its result to that loop, so a session that has any stays.
func (s *session) leaveLoop() bool {
	if s.offLoops > 0 {
		return false
	}
	l := s.loop
	if err := s.client.Leave(); err != nil {
		s.end(reasonShortage, err)
		return false
	}
	if err := s.broker.Leave(); err != nil {
		s.client.Join(l.reactor)
		s.end(reasonShortage, err)
		return false
	}
	for _, f := range []*flow{&s.requests, &s.responses} {
		l.unwait(f)
		if f.scheduled {
			l.reactor.Unschedule(f)
			f.scheduled = false
		}
	}
	delete(l.sessions, s)
	return true
}

// joinLoop puts a session that has left its loop on l, and is for l's goroutine.
func (s *session) joinLoop(l *loop) {
	s.loop = l
	l.sessions[s] = struct{}{}
	s.client.Join(l.reactor)
	s.broker.Join(l.reactor)
	s.conversation.Use(&l.scratch)
	if stream := s.responses.frame.stream; stream != nil {
		stream.Use(&l.scratch)
	}
	l.guard(s, s.restart)
}

// restart resumes a session after a move. The session may have missed a drain or a reload while it was between
// loops.
func (s *session) restart() {
	err := errLoopFailed
	if !s.loop.failed.Load() {
		if err = s.client.Start(); err == nil {
			err = s.broker.Start()
		}
	}
	if err != nil {
		s.end(reasonShortage, err)
		return
	}
	s.endIfRevoked()
	for _, f := range []*flow{&s.requests, &s.responses} {
		switch {
		case s.state == stateEnded:
		case f.stall == stallMemory:
			s.loop.unwait(f) // the other flow may have moved it on
			f.retry()
		default:
			s.advance(f)
		}
	}
}
