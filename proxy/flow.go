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

// stall says why a flow is stopped although its sockets could move bytes. Most stalls apply only to requests.
type stall uint8

const (
	stallNone stall = iota
	// stallDial: the broker connection is not open yet.
	stallDial
	// stallInflight: MaxInflight requests are waiting for their responses.
	stallInflight
	// stallLookup: the proxy is building a response from lookups. Later requests wait, as they would at the broker.
	stallLookup
	// stallHandshake: a SaslHandshake of version 0 is waiting for its response, which decides how the next bytes are
	// framed.
	stallHandshake
	// stallMemory: the memory account has no room for the next piece of a collected frame. This stall also applies to
	// responses.
	stallMemory
	// stallMachine: a -6 request is being processed off the loop, and the session must not change meanwhile. This stall
	// also applies to responses.
	stallMachine
	// stallInvalid: the client sent invalid bytes. Responses to its earlier requests are still delivered.
	stallInvalid
	// stallClosed: the session is closing, and only sends its unsent bytes.
	stallClosed
)

// part says how a flow treats the rest of its current frame.
type part uint8

const (
	// partPass streams the bytes to the other side.
	partPass part = iota
	// partHold collects the whole frame.
	partHold
	// partFront collects bytes until the handler has enough to make its changes. The rest of the frame is then
	// partPass.
	partFront
	// partWalk streams the bytes to the other side while flow.stream follows their structure. Only the end of the frame
	// is collected.
	partWalk
	// partSkim collects the first bytes of the frame, and drops the others.
	partSkim
)

// frameHandler.open returns these errors if it cannot begin the frame yet. The frame's bytes are not consumed.
var (
	// errNeedMore: the frame's head is incomplete.
	errNeedMore = errors.New("need more bytes")
	// errStalled: the flow has stalled in front of the frame.
	errStalled = errors.New("stalled")
)

// flow is one direction of a session.
type flow struct {
	session  *session
	from, to *reactor.Conn
	// handler reads the heads of frames and changes frames. Requests and responses have different handlers.
	handler frameHandler
	limits  codec.Limits
	// sender is the direction: PeerClient for requests, PeerBroker for responses.
	sender Peer
	stall  stall
	// scheduled is set if the flow will continue after the events of this round.
	scheduled bool
	// begun is set once the flow has seen a frame. done is set once it has seen the sender's close and passed it on.
	begun, done bool
	// bulk is set if the current or the previous frame is large enough to be spliced. The next frame is probably large
	// too, so at first only its head is read.
	bulk bool
	// limited is set once the limit buffers.unsent has been applied to the sending socket. Code that replaces that
	// socket must clear it.
	limited bool
	// carry holds bytes that were read but not scanned yet. If starved is set, they are an incomplete head. Otherwise
	// they were left over when the flow stalled.
	starved bool
	carry   []byte

	frame   frameState
	buffers socketBuffers
	input   input
	output  output
	wait    memoryWait
}

// frameState is a flow's position in its current frame.
type frameState struct {
	// left is the number of the frame's bytes that have not arrived yet.
	left int64
	part part
	// entered is set if the frame is a request that has already been added to the exchanges.
	entered bool
	// spliced is set once the bytes that are being streamed go through a pipe. Even a short rest then follows them.
	spliced bool
	// slow is set if the frame was incomplete at a tick. The rest of such a frame gets no low-water mark and is not
	// corked, so that the proxy's and the peer's deadlines see the progress of a slow sender.
	slow bool
	// stream parses the frame in partWalk. opaque is the number of bytes that may pass before stream must see the frame
	// again.
	stream *rewrite.Stream
	opaque int64
	// partial collects the frame, or its front. A front is parsed again once it has lookAt bytes. lookAt doubles each
	// time, which keeps the total cost linear.
	partial []byte
	lookAt  int
}

// input counts and times what a flow has received.
type input struct {
	// at is when bytes were last read or peeked: see stopwatch.
	at            time.Duration
	bytes, frames uint64
	// pace sizes the low-water marks. progress detects a collected frame that has stopped arriving.
	pace     pace
	progress progress
}

// frameHandler is what differs between requests and responses.
type frameHandler interface {
	// open reads the head of a frame, which has at least the size field, and returns how to treat the frame.
	// errNeedMore and errStalled mean that open has changed nothing and will be called again. Any other error ends the
	// session.
	open(head []byte) (part, error)
	// collected receives the collected bytes of a frame. For partHold, they are the whole frame. For partSkim, they are
	// the first bytes of a frame that has ended. For partFront, they are at least the fixed fields, and more is the
	// number of bytes that follow. In that case, collected may return errNeedMore to be called again with a longer
	// front.
	//
	// collected may change frame, but must not keep it. The flow writes the result to the other side in place of frame.
	// The result may be frame, a part of it, another slice, or empty.
	collected(frame []byte, more int64) ([]byte, error)
	// opaque reports whether the next frame, whose head is still incomplete, would pass unchanged.
	opaque() bool
}

// pump moves bytes until one side would block, the flow stalls, or at least limit bytes have moved. In the last case,
// the caller must call pump again if the flow is still flowing. An error is a protocol error, and must end the session.
func (f *flow) pump(limit int) (moved int, err error) {
	for {
		f.to.Flush()
		switch {
		case f.to.HasUnsent():
			return moved, nil
		case f.done:
			f.passClose()
			return moved, nil
		case f.stall == stallClosed:
			// When a broker reads the close, it may drop its TLS connection together with unsent responses. So the
			// close is passed on only after the responses have arrived.
			if f.session.state == stateClosing || f.session.responses.done {
				f.passClose()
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
		window, err := f.fill(limit - moved)
		if err != nil && f.resetEarly(err) {
			return moved, errBrokerReset
		}
		if err != nil {
			f.finish(err)
			continue
		}
		if len(window) == 0 {
			if f.from.CanRead() {
				// The read has found only TLS records without data, and more may follow.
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

// drained reports whether the flow has nothing to do until the poller reports new bytes.
func (f *flow) drained() bool { return len(f.carry) == 0 && !f.from.CanRead() && !f.from.Ended() }

// schedule continues the flow after the other events of this round.
func (f *flow) schedule() {
	if !f.scheduled {
		f.scheduled = true
		f.session.loop.reactor.Schedule(f)
	}
}

// Run implements reactor.Task. The loop calls it after schedule.
func (f *flow) Run() {
	f.scheduled = false
	if s := f.session; s.state != stateEnded {
		s.loop.guard(s, func() { s.advance(f) })
	}
}

// encrypted reports whether either side uses TLS.
func (f *flow) encrypted() bool { return f.from.Encrypted() || f.to.Encrypted() }

// watch tells the reactor to report new bytes, unless the flow cannot use them now.
func (f *flow) watch() error {
	blocked := f.blocked()
	if blocked && f.frame.spliced && f.frame.left > 0 {
		f.from.AssumeReadable() // The rest of the frame is on its way, and its event would be useless.
	}
	if err := f.from.SetLowWater(f.lowWater()); err != nil {
		return err
	}
	if blocked {
		f.limitBuffersForPause()
		return f.from.Pause()
	}
	return f.from.Watch()
}

// blocked reports whether the flow would leave new bytes unread. A scheduled flow is not blocked, because it is about
// to continue.
func (f *flow) blocked() bool {
	return !f.scheduled && (f.to.HasUnsent() || f.stall != stallNone && f.stall != stallClosed)
}

// fill returns the bytes to scan next. These are the bytes that were carried over and, if more are needed, the bytes of
// one read. The result points into the loop's buffer, and is empty if there is nothing to do. A long read takes at most
// budget bytes.
func (f *flow) fill(budget int) ([]byte, error) {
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
	end := min(n+reactor.ReadSize, bufferSize)
	rest := f.streams()
	switch long := int(min(rest, int64(budget), reactor.LongReadSize)); {
	case n == 0 && long > reactor.ReadSize && f.to.Takes(long):
		end = long // These bytes are neither scanned nor kept.
	case f.bulk && rest > 0:
		end = int(min(int64(n)+rest, int64(end))) // Read no further than the end of the large frame.
	case f.bulk:
		end = min(n+spliceReadSize, end) // Read only the next frame's head, so that its body can be spliced.
	}
	m, err := f.from.Read(buf[n:end])
	if err != nil || m == 0 {
		return nil, err
	}
	f.received(m)
	return buf[:n+m], nil
}

// keep copies the bytes that a scan left over, because the loop's buffer is about to be reused.
func (f *flow) keep(rest []byte) {
	if len(rest) == 0 {
		f.carry, f.starved = nil, false
		return
	}
	f.carry = append(f.carry[:0], rest...)
}

// readAhead adds the bytes of one read to those that are carried over, without scanning them.
func (f *flow) readAhead() {
	f.from.AssumeReadable()
	f.starved = true
	// After an error, the next call of fill reports the end.
	if window, _ := f.fill(0); len(window) > 0 {
		f.keep(window)
	}
	f.starved = false
}

// passClose closes the direction to the flow's receiver. Like Conn.Shutdown, it must be repeated after unsent bytes.
func (f *flow) passClose() {
	if f.sender == PeerClient {
		f.session.shutBroker()
		return
	}
	f.to.Shutdown()
}

// finish passes the sender's close on to the other side, after all bytes that came before it.
func (f *flow) finish(err error) {
	if !errors.Is(err, reactor.ErrClosed) {
		f.noteTLS(err)
		// After a reset or a TLS error, nothing can be sent to this peer either.
		f.from.Abandon()
	}
	// If the last frame is incomplete, the other side gets its first bytes, as it would without a proxy. The exception
	// is a frame that the proxy would have changed.
	if f.frame.left > 0 || f.handler.opaque() {
		f.to.Write(f.carry)
	}
	f.carry = nil
	f.frame.partial = nil
	f.done = true
	f.passClose()
}

// discard reads and drops the bytes that still arrive in a closing session. Closing a socket with unread bytes would
// reset the connection, and the reset could overtake the last response.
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
		// Events are edge-triggered, so the remaining bytes will cause no further event.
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
