// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"errors"
	"time"

	"tiergate/codec"
	"tiergate/proxy/reactor"
	"tiergate/rewrite"
)

// stall says why a flow of requests does not go on although the sockets would.
type stall uint8

const (
	stallNone stall = iota
	// stallDial: the broker connection is not open yet.
	stallDial
	// stallInflight: MaxInflight requests have no response.
	stallInflight
	// stallLookup: a response is being made from lookups; requests after it wait, as they
	// would at the broker.
	stallLookup
	// stallHandshake: a SaslHandshake of version 0 has no response yet, and that says how
	// the next bytes are framed.
	stallHandshake
	// stallMemory: the account of memory has no room for the next piece of a frame that is
	// collected. Responses wait like this too.
	stallMemory
	// stallMachine: a -6 lookup is worked on off the loop, and nothing of its session may
	// change. Responses wait like this too.
	stallMachine
	// stallInvalid: the client sent invalid bytes. Responses to its earlier requests are still delivered.
	stallInvalid
	// stallClosed: the session only sends what is unsent.
	stallClosed
)

// part says what becomes of the rest of the frame that a flow is in.
type part uint8

const (
	// partPass streams to the other side.
	partPass part = iota
	// partHold is collected.
	partHold
	// partFront is collected until the handler can change what it wants to; the rest of the
	// frame is then partPass.
	partFront
	// partWalk streams to the other side while flow.stream follows its structure; its end
	// is then collected.
	partWalk
	// partSkim is dropped, but for its first bytes, which are collected.
	partSkim
)

// Signals of frameHandler.open: the frame is left where it is.
var (
	// errNeedMore: the head is not there whole.
	errNeedMore = errors.New("need more bytes")
	// errStalled: the flow has stalled, and the frame is not begun.
	errStalled = errors.New("stalled")
)

// flow is one direction of a session.
type flow struct {
	session  *session
	from, to *reactor.Conn
	// handler reads heads and changes frames: those of requests or of responses.
	handler frameHandler
	limits  codec.Limits
	// sender is the direction: PeerClient for requests, PeerBroker for responses.
	sender Peer
	stall  stall
	// scheduled: the flow continues after the events of this round.
	scheduled bool
	// begun: a frame was seen. done: the sender's close was seen and passed on.
	begun, done bool
	// bulk: the present frame, or the one before, is large enough to be spliced. The next may be
	// too, so only its head is read at first.
	bulk bool
	// limited: the sending socket has the limit buffers.unsent. Whoever replaces that socket clears it.
	limited bool
	// carry are bytes that were read and not scanned: an incomplete head (then starved is set), or
	// what was read when the flow stalled.
	starved bool
	carry   []byte

	frame   frameState
	buffers socketBuffers
	input   input
	output  output
	wait    memoryWait
}

// frameState is a flow's position in its present frame.
type frameState struct {
	// left is how many of its bytes have not come yet.
	left int64
	part part
	// entered: it is a request that is in the exchanges already.
	entered bool
	// spliced: some of the bytes that stream now went through a pipe.
	spliced bool
	// slow: it was incomplete at a tick. Its rest gets no low-water mark and is not corked, so that
	// deadlines here and at the peer see the progress of a slow sender.
	slow bool
	// stream parses it in partWalk; opaque is how many bytes pass before stream must look again.
	stream *rewrite.Stream
	opaque int64
	// partial collects it, or its front. A front is parsed again when lookAt bytes are there: twice
	// as many as the last time, which keeps the cost linear.
	partial []byte
	lookAt  int
}

// input is what a flow has received.
type input struct {
	// at is when bytes were last read or peeked: see stopwatch.
	at            time.Duration
	bytes, frames uint64
	// pace sizes the low-water marks; progress watches a frame that is collected.
	pace     pace
	progress progress
}

// frameHandler is what differs between requests and responses.
type frameHandler interface {
	// open reads the head of a frame (at least its size field) and says what becomes of
	// the frame. errNeedMore and errStalled mean that nothing was
	// done and the call will come again; any other error ends the session.
	open(head []byte) (part, error)
	// collected is called with a whole frame of partHold, with the first bytes of one of partSkim
	// that has ended, or with the first bytes, at least
	// the fixed fields, of a frame of partFront, of which more bytes follow; there errNeedMore
	// wants a call with a longer front. It may change frame, which is the flow's again
	// afterwards. What it returns takes the place of frame on the flow's other side and may
	// be frame, a part of it, another slice, or nothing.
	collected(frame []byte, more int64) ([]byte, error)
	// opaque reports whether the frame whose head has begun to come, but is not there
	// whole, would pass as it is.
	opaque() bool
}

// pump moves bytes until one side would block, the flow stalls, or it has moved limit bytes or more.
// In the last case the caller must call it again, if the flow is still flowing.
// An error is a protocol error, and must end the session.
func (f *flow) pump(limit int) (moved int, err error) {
	for {
		f.to.Flush()
		switch {
		case f.to.HasUnsent():
			return moved, nil
		case f.done:
			f.to.Shutdown()
			return moved, nil
		case f.stall == stallClosed:
			// A broker may drop its TLS connection, and responses with it, once it has read our end: it
			// comes after them.
			if f.session.state == stateClosing || f.session.responses.done {
				f.to.Shutdown()
			}
			f.discard()
			return moved, nil
		case f.stall != stallNone, moved >= limit:
			return moved, nil
		}
		if f.splices() {
			n, ok, err := f.splice()
			moved += n
			if err != nil {
				return moved, err
			}
			if ok {
				continue
			}
		}
		begun, err := f.peek()
		if err != nil {
			return moved, err
		}
		if begun {
			continue
		}
		window, err := f.fill()
		if err != nil && f.resetEarly(err) {
			return moved, errBrokerReset
		}
		if err != nil {
			f.finish(err)
			continue
		}
		if len(window) == 0 {
			if f.from.CanRead() {
				// TLS records without data in them.
				f.schedule()
			}
			return moved, nil
		}
		used, err := f.scan(window)
		if err != nil {
			return moved, err
		}
		moved += max(used, f.from.Cost())
		f.keep(window[used:])
	}
}

// budget returns how many bytes session.advance may move before other sessions are served.
func (f *flow) budget() int {
	if f.encrypted() {
		return min(f.session.loop.budget, tlsBudget)
	}
	return f.session.loop.budget
}

// opposite returns the session's other flow.
func (f *flow) opposite() *flow {
	if f.sender == PeerClient {
		return &f.session.responses
	}
	return &f.session.requests
}

// flowing reports whether the flow would move bytes if its sender had any.
func (f *flow) flowing() bool {
	return f.session.state != stateEnded && f.stall == stallNone && !f.done && !f.to.HasUnsent()
}

// schedule continues the flow after the other events of this round.
func (f *flow) schedule() {
	if !f.scheduled {
		f.scheduled = true
		f.session.loop.reactor.Schedule(f)
	}
}

// Run is for schedule.
func (f *flow) Run() {
	f.scheduled = false
	if s := f.session; s.state != stateEnded {
		s.loop.guard(s, func() { s.advance(f) })
	}
}

// encrypted reports whether one side has TLS.
func (f *flow) encrypted() bool { return f.from.Encrypted() || f.to.Encrypted() }

// watch has the reactor report new bytes if the flow can use them.
func (f *flow) watch() error {
	if err := f.from.SetLowWater(f.lowWater()); err != nil {
		return err
	}
	if f.blocked() {
		f.limitBuffersForPause()
		return f.from.Pause()
	}
	return f.from.Watch()
}

// blocked reports whether the flow would not read now, although there were bytes. One that
// is scheduled to go on would.
func (f *flow) blocked() bool {
	return !f.scheduled && (f.to.HasUnsent() || f.stall != stallNone && f.stall != stallClosed)
}

// fill returns the bytes to scan next: what was carried over, and what one read adds
// where that is needed. The result points into the loop's buffer; it is empty when
// there is nothing to do.
func (f *flow) fill() ([]byte, error) {
	buf := f.session.loop.buf
	n := copy(buf, f.carry)
	if n > 0 && !f.starved {
		return buf[:n], nil
	}
	if f.from.Ended() {
		return nil, reactor.ErrClosed
	}
	if !f.from.CanRead() {
		return nil, nil
	}
	size := reactor.ReadSize
	switch rest := f.streams(); {
	case f.bulk && rest > 0:
		size = int(min(rest, reactor.ReadSize)) // of a spliced frame
	case f.bulk:
		size = spliceReadSize // the head of the next
	}
	m, err := f.from.Read(buf[n:min(n+size, len(buf))])
	if err != nil || m == 0 {
		return nil, err
	}
	f.received(m)
	return buf[:n+m], nil
}

// keep carries over what a scan left.
func (f *flow) keep(rest []byte) {
	if len(rest) == 0 {
		f.carry, f.starved = nil, false
		return
	}
	f.carry = append(f.carry[:0], rest...)
}

// finish passes the end of the direction on, after everything that came before it.
func (f *flow) finish(err error) {
	if !errors.Is(err, reactor.ErrClosed) {
		f.noteTLS(err)
		// Reset: nothing can be sent there either.
		f.from.Abandon()
	}
	// The start of a frame that never came whole: the other side is to see what it
	// would have seen without us, unless the frame was one that we change.
	if f.frame.left > 0 || f.handler.opaque() {
		f.to.Write(f.carry)
	}
	f.carry = nil
	f.frame.partial = nil
	f.done = true
	f.to.Shutdown()
}

// discard reads and drops what still comes in a session that only finishes what is
// unsent. Closing a socket with unread bytes would reset it, and a reset may overtake
// the last response.
func (f *flow) discard() {
	f.carry, f.frame.partial = nil, nil
	for budget := f.session.loop.budget; f.from.CanRead() && budget > 0; {
		n, err := f.from.Read(f.session.loop.buf)
		if err != nil {
			f.done = true
			f.noteTLS(err)
		}
		if n == 0 {
			break
		}
		budget -= n
	}
	if f.from.CanRead() {
		// What is left brings no further edge.
		f.schedule()
	}
}

// received counts bytes that came in.
func (f *flow) received(n int) {
	l := f.session.loop
	f.input.at = l.watch.time()
	f.input.bytes += uint64(n)
	l.count.bytes[f.sender] += uint64(n)
	f.limitBuffersAfterRead(n)
}
