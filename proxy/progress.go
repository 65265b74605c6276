// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"fmt"
	"time"
)

// minProgress is how many bytes must move within Options.ProgressTimeout where a peer keeps
// memory of the proxy occupied: 64 KiB, one read. Less counts as none, or a peer could
// keep a frame for days, byte by byte.
const minProgress = 64 << 10

// progress watches bytes that must move. The zero value watches nothing yet.
type progress struct {
	// moved and frame are what the counters were at the time at.
	moved, frame uint64
	at           time.Time
}

// stuck reports whether too little has moved for limit: of the same frame, by counters
// that only grow.
func (p *progress) stuck(moved, frame uint64, now time.Time, limit time.Duration) bool {
	if p.at.IsZero() || moved-p.moved >= minProgress || frame != p.frame {
		*p = progress{moved: moved, frame: frame, at: now}
		return false
	}
	return now.Sub(p.at) >= limit
}

// stop forgets what was watched.
func (p *progress) stop() { *p = progress{} }

// deadline says which deadline of an open session has passed, if one has. A stream that
// waits with no more than one read has none: a consumer may not poll for minutes.
func (s *session) deadline() (why reason, err error) {
	now, opts := s.loop.now, s.loop.server.opts.Load()
	switch {
	case !s.requests.begun && now.Sub(s.opened) >= opts.FirstRequestTimeout:
		return reasonNoRequest, fmt.Errorf("no request within %v", opts.FirstRequestTimeout)
	case s.lookupSilent(now):
		return reasonLookupTimeout, fmt.Errorf("no response to a lookup request within %v", opts.LookupTimeout)
	}
	for _, side := range []struct {
		name string
		from *flow
		to   *flow
	}{{"client", &s.requests, &s.responses}, {"broker", &s.responses, &s.requests}} {
		switch {
		case side.from.stuck(now):
			return reasonNoProgress, fmt.Errorf("the %s sent less than %d bytes of an incomplete frame within %v", side.name, minProgress, opts.ProgressTimeout)
		case side.to.unread(now):
			return reasonNoProgress, fmt.Errorf("the %s read less than %d of %d bytes within %v", side.name, minProgress, side.to.to.Unsent(), opts.ProgressTimeout)
		}
	}
	return 0, nil
}

// stuck reports whether a frame that the proxy keeps until it is complete has stopped to
// come, although nothing keeps the flow from reading.
func (f *flow) stuck(now time.Time) bool {
	incomplete := f.left > 0 && (f.part == partHold || f.part == partFront || f.part == partSkim) || f.starved && len(f.carry) > 0
	if !incomplete || f.stall != goes || f.to.HasUnsent() || f.from.Ended() {
		f.coming.stop()
		return false
	}
	return f.coming.stuck(f.received, f.frames, now, f.session.loop.server.opts.Load().ProgressTimeout)
}

// unread reports whether the other side has stopped to take what the proxy keeps for it: more
// than one read brings, so a response that was collected whole.
func (f *flow) unread(now time.Time) bool {
	if f.to.Unsent() <= bufferSize {
		f.going.stop()
		return false
	}
	return f.going.stuck(f.to.Taken(), 0, now, f.session.loop.server.opts.Load().ProgressTimeout)
}

// lookupSilent reports whether the broker is silent while it works on a lookup request.
// What it does for earlier requests of the client, or for a patient lookup, may take as long as the
// client likes.
func (s *session) lookupSilent(now time.Time) bool {
	if s.lookup == nil {
		return false
	}
	// Nor is a broker silent while its bytes come, or while it is not read.
	came := s.responses.received != s.lookup.received
	s.lookup.received = s.responses.received
	if e := s.exchanges.due(); came || s.responses.blocked() || e == nil || e.handling != handleLookup || e.patient || s.lookup.heard.IsZero() {
		s.lookup.heard = now
		return false
	}
	return now.Sub(s.lookup.heard) >= s.loop.server.opts.Load().LookupTimeout
}

// reader is the side that the flow's bytes are for.
func (f *flow) reader() Peer {
	if f == &f.session.requests {
		return PeerBroker
	}
	return PeerClient
}

// noteStall finds out once a tick whether the flow's reader is stalled: bytes have waited for
// it since the last tick, and it has taken none.
func (f *flow) noteStall() {
	mark := uint64(0)
	if f.to.HasUnsent() {
		mark = f.to.Taken() + 1
	}
	stalled, l := mark != 0 && mark == f.waited, f.session.loop
	switch {
	case stalled && !f.stalled:
		l.count.stalls[f.reader()]++
		l.count.stalled[f.reader()]++
		f.stalled, f.stalledAt = true, l.now
	case stalled && !f.long && l.now.Sub(f.stalledAt) >= longStall:
		f.long = true
		l.count.long[f.reader()]++
		f.session.endpoint.logStall(f.session, f.reader())
	case !stalled:
		f.noteEnd()
	}
	f.waited = mark
}

// longStall is how long a side may read nothing before that is logged and counted: the time in
// which a Java consumer has to poll again (max.poll.interval.ms).
const longStall = 5 * time.Minute

// noteEnd is called when the flow's reader has read, and at the end of the session.
func (f *flow) noteEnd() {
	count := &f.session.loop.count
	if f.stalled {
		count.stalled[f.reader()]--
	}
	if f.long {
		count.long[f.reader()]--
	}
	f.stalled, f.long = false, false
}
