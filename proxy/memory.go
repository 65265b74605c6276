// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"sync/atomic"
	"time"
)

// account tracks the memory that all sessions hold.
//
// Each session counts its collected frames and their rewritten copies, the bytes that a peer has not taken yet,
// incomplete headers, incomplete TLS records and messages, lookups, and long queues of requests that await a
// response. Two steps keep the sum within Options.MaxBufferedBytes:
//
//  1. A flow that collects a frame waits if its next piece would leave less than an eighth of the limit free. Its
//     socket is not read, so the sender waits too. A frame that fits in one read never waits and may use that
//     eighth, so small responses are served however full the account is. No new large frame begins while a partly
//     collected one waits, so that the flows cannot all block each other.
//  2. Waiting has failed if a flow has waited for memoryPatience, or if small pieces have used up the last eighth.
//     Sessions are then closed until an eighth of the limit is free again: first those that are stuck, and then those
//     that hold the most. Among sessions of similar size, the one that has been inactive the longest is closed first.
//
// What a loop has in its buffers while it works on one session is not counted: it is a
// constant per loop.
type account struct {
	limit, total atomic.Int64
	// waiting is the number of flows that wait for room. begun counts those of them that have already collected
	// more than one read of their frame.
	waiting, begun atomic.Int64
	// demanded is set when a flow has waited for memoryPatience.
	demanded atomic.Bool
	// wake wakes Server.reclaim. Its capacity is 1.
	wake chan struct{}
}

const (
	// memoryPatience is how long a flow waits for room before sessions are closed for it.
	memoryPatience = time.Second
	// minEvicted is the least that a session must keep to be closed for it.
	minEvicted = 4 << 10
)

// take counts n more bytes of frames that are collected, if there is room for them. Two loops cannot
// both take the last room.
func (a *account) take(n int64) bool {
	for {
		total := a.total.Load()
		if total+n > a.forFrames() {
			return false
		}
		if a.total.CompareAndSwap(total, total+n) {
			return true
		}
	}
}

// forFrames is the part of the limit that frames which are collected may use.
func (a *account) forFrames() int64 {
	limit := a.limit.Load()
	return limit - limit/8
}

// add changes the sum. Safe for any goroutine.
func (a *account) add(n int64) {
	if total := a.total.Add(n); total > a.limit.Load() || n < 0 && a.waiting.Load() > 0 {
		a.look()
	}
}

// countWaiting records that a flow starts (n = 1) or stops (n = -1) waiting. A waiting flow collects nothing, so
// f.wait.begun stays valid in between.
func (a *account) countWaiting(f *flow, n int64) {
	if n > 0 {
		f.wait.begun = f.large()
	}
	a.waiting.Add(n)
	if f.wait.begun {
		a.begun.Add(n)
	}
}

// look wakes the reclaimer.
func (a *account) look() { notify(a.wake) }

// reclaim lets flows that wait for room go on, and closes sessions where there is none.
func (s *Server) reclaim() {
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-s.account.wake:
			s.makeRoom()
		}
	}
}

// makeRoom is one round of reclaim.
func (s *Server) makeRoom() {
	demanded := s.account.demanded.Swap(false)
	if demanded {
		_ = s.onLoops(s.ctx, (*loop).resumeWaiting) // there may be room by now
	}
	total := s.account.total.Load()
	if total > s.account.limit.Load() || demanded && s.account.waiting.Load() > 0 {
		s.evict(max(total-s.account.forFrames(), s.account.limit.Load()/8))
	}
	_ = s.onLoops(s.ctx, (*loop).resumeWaiting) // reclaim ends with the server
}

// candidate is a session that may be closed for others.
type candidate struct {
	session *session
	bytes   int64
	// active and event order the sessions by their last event. active is the time of the tick before that event,
	// and event is its sequence number on the session's loop.
	active time.Time
	event  uint64
	idle   bool
	stuck  bool
}

// magnitude returns the size class of a candidate. The classes are powers of two, and all sizes up to two buffers
// are in the same class.
func (h candidate) magnitude() int { return bits.Len64(uint64(max(h.bytes, 2*bufferSize))) }

// closeSessions ends the sessions that pick selects from all for which eligible is true. Each loop
// picks among its own first.
func (s *Server) closeSessions(eligible func(*session) bool, pick func([]candidate) []candidate, why reason, explain func(*session) error) {
	s.moving.Lock()
	defer s.moving.Unlock()
	byLoop := make([][]candidate, len(s.loops))
	if s.onLoops(s.ctx, func(l *loop) {
		var own []candidate
		for se := range l.sessions {
			if eligible(se) {
				own = append(own, candidate{se, se.memory.buffered, se.times.lastActive, se.times.lastEvent, se.idle(), se.stuck()})
			}
		}
		byLoop[slices.Index(s.loops, l)] = pick(own)
	}) != nil {
		return
	}
	picked := pick(slices.Concat(byLoop...))
	_ = s.onLoops(s.ctx, func(l *loop) { // an error: the server is closing all of them
		for _, c := range picked {
			if l.has(c.session) {
				l.guard(c.session, func() { c.session.end(why, explain(c.session)) })
			}
		}
	})
}

// evict closes stuck sessions, and then those that keep most, until enough bytes are free.
func (s *Server) evict(enough int64) {
	s.closeSessions(func(se *session) bool { return se.memory.buffered >= minEvicted },
		func(all []candidate) []candidate { return largest(all, enough) },
		reasonBufferFull, func(se *session) error {
			return fmt.Errorf("%w: the session was stuck or one of the largest, with %d of %d bytes (max_buffered_bytes is %d)",
				errBufferFull, se.memory.buffered, s.account.total.Load(), s.account.limit.Load())
		})
}

// largest sorts all into the order of closing, and returns as many candidates as it takes to free enough bytes.
// Sizes are compared by magnitude only, so of two sessions of similar size, the more recently active one is spared.
func largest(all []candidate, enough int64) []candidate {
	slices.SortFunc(all, func(a, b candidate) int {
		switch {
		case a.stuck && !b.stuck:
			return -1
		case b.stuck && !a.stuck:
			return 1
		}
		return cmp.Or(cmp.Compare(b.magnitude(), a.magnitude()), a.active.Compare(b.active), cmp.Compare(a.event, b.event))
	})
	for i, h := range all {
		enough -= h.bytes
		if enough <= 0 {
			return all[:i+1]
		}
	}
	return all
}

// memoryWait describes a flow in stallMemory.
type memoryWait struct {
	since time.Time
	// begun is true if the flow is counted in account.begun.
	begun bool
}

// wait makes a flow wait for room in the memory account.
func (l *loop) wait(f *flow) {
	f.stall = stallMemory
	f.wait.since = l.server.sys.now()
	l.waiting = append(l.waiting, f)
	l.count.memoryWaits++
	l.server.account.countWaiting(f, 1)
}

// unwait undoes wait for a flow that stalls for another reason from now on.
func (l *loop) unwait(f *flow) {
	if i := slices.Index(l.waiting, f); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
		l.server.account.countWaiting(f, -1)
	}
}

// resumeWaiting makes the flows that wait for room try again.
func (l *loop) resumeWaiting() {
	waiting := l.waiting
	l.waiting = nil
	for _, f := range waiting {
		l.server.account.countWaiting(f, -1)
		if f.session.state != stateEnded && f.stall == stallMemory {
			l.guard(f.session, f.retry)
		}
	}
}

// retry resumes a flow that has waited for room. The flow must already be removed from its loop's waiting list.
func (f *flow) retry() {
	since, had := f.wait.since, cap(f.frame.partial)
	f.stall = stallNone
	f.session.advance(f)
	if f.stall == stallMemory && cap(f.frame.partial) == had {
		f.wait.since = since // it got nothing
	}
}

// demand asks the server to make room if a flow has waited for memoryPatience.
func (l *loop) demand(now time.Time) {
	for _, f := range l.waiting {
		if now.Sub(f.wait.since) >= memoryPatience {
			l.server.account.demanded.Store(true)
			l.server.account.look()
			return
		}
	}
}

// usage is a session's part of the account, in bytes.
type usage struct {
	// buffered is the session's total. working is the part of it for a frame that is processed off the loop.
	buffered, working int64
}

// account brings the session's part of the memory account up to date.
func (s *session) account() {
	now := int64(s.client.Memory()+s.broker.Memory()) + s.exchanges.memory() + s.memory.working + s.replica.size
	for _, f := range []*flow{&s.requests, &s.responses} {
		now += int64(cap(f.carry)) + int64(cap(f.frame.partial))*f.cost()
	}
	if s.lookup != nil {
		now += s.lookup.state().size
	}
	if now != s.memory.buffered {
		changed := now - s.memory.buffered
		s.memory.buffered = now
		s.loop.server.account.add(changed)
	}
}
