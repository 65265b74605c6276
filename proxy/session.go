// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"tiergate/codec"
	"tiergate/proxy/reactor"
	"tiergate/rewrite"
)

// state is where a session is in its life.
type state uint8

const (
	// stateDialing: the client is there and not read; the broker connection is being
	// opened off the loop.
	stateDialing state = iota
	// stateOpen: both sides are there. One or both may have ended their direction.
	stateOpen
	// stateClosing: nothing new is taken up; unsent bytes are flushed, and what still
	// comes is dropped, until both sides have ended or closeBy has come. Only Produce
	// requests with acks=0 may still pass: see leave.
	stateClosing
	// stateEnded: the sockets are closed. Late posts and stale events find this.
	stateEnded
)

// closingTimeout is how long peers have to close their side in stateClosing. A peer that has not
// received its last bytes gets longer: see delivering.
const closingTimeout = 2 * time.Second

// session is one client connection and one broker connection. The loop owns it.
type session struct {
	loop     *loop
	endpoint *endpoint
	count    *listenerCounts
	// peer is the client; local is the address that it connected to.
	peer, local net.Addr
	state       state
	// closing is why stateClosing was entered.
	closing reason
	client  reactor.Conn
	broker  reactor.Conn
	// requests flow from client to broker, responses the other way.
	requests  flow
	responses flow
	// served: a response for the client has begun to come, other than to ApiVersions. A
	// client reads an ordinary end before that as wrong credentials or lack of TLS, and
	// franz-go gives up on it (kgo.AlwaysRetryEOF); after a reset it tries again. So until
	// then closing resets the client, also the closing that the kernel does for a process
	// that was killed.
	served bool
	// authenticated: a response has begun to come other than to ApiVersions and SASL's
	// requests: the broker takes the client for one of its own.
	authenticated bool
	// oneWay: the client has sent a Produce request with acks=0.
	oneWay bool
	// leftFirst is the side whose direction ended first, or nil.
	leftFirst *reactor.Conn
	exchanges exchanges
	talk      rewrite.Conversation
	// refused is called if the broker refuses TLS; it may be nil.
	refused func()
	// advertised is the endpoint whose addresses responses carry: see follow.
	advertised *endpoint
	// lookup is the -6 response that is being made, or nil.
	lookup *lookup
	// handshake is what follows once the SaslHandshake under way succeeds; tokens is what
	// the client's frames are now; tokensOwed: the broker may send tokens.
	handshake, tokens tokens
	tokensOwed        bool
	// abandoned is how many of the next responses to lookup requests nobody waits for any more.
	abandoned int
	// lookupID is the correlation id of the last lookup request.
	lookupID int32
	// cancel ends work off the loop: dialing, looking statuses up.
	cancel context.CancelFunc
	ctx    context.Context
	// closeBy ends the session; zero means never. lastActive is the tick before the last
	// event.
	closeBy, lastActive time.Time
	// lastEvent is the number of the last event on the loop.
	lastEvent uint64
	// opened is when the session began, coarsely.
	opened time.Time
	// fault is why the client's bytes cannot be read on; nil while they can. faulty is the
	// reason that it is.
	fault  error
	faulty reason
	// names are what the client calls itself.
	names clientNames
	// traced: Options.Trace names the client.
	traced bool
	// moved is how many bytes had come in or were acknowledged at the last tick: see linger.
	moved uint64
	// working is what the frame takes that is worked on off the loop.
	working int64
	// buffered is what the session adds to the account.
	buffered int64
	// alert is why a peer ended TLS, where it said so.
	alert error
}

// newSession takes an accepted client in and starts to dial. It owns the arrival's
// descriptor.
func newSession(l *loop, a *arrival) {
	e := a.endpoint
	s := &session{loop: l, endpoint: e, advertised: e, peer: a.peer, local: a.local, lastActive: l.now, opened: l.now, talk: rewrite.NewConversation(e.Rules)}
	s.talk.Use(&l.scratch)
	s.client.Open(l.reactor, a.socket, s)
	s.requests = flow{
		session: s, from: &s.client, to: &s.broker, handler: requestHandler{s}, stall: stallDial, carry: a.prefix,
		limits: codec.Limits{Min: codec.RequestFixedLen - codec.SizeLen, Max: l.server.opts.Load().MaxRequestBytes},
	}
	s.responses = flow{
		session: s, from: &s.broker, to: &s.client, handler: responseHandler{s},
		limits: codec.Limits{Min: codec.ResponseFixedLen - codec.SizeLen, Max: l.server.opts.Load().MaxResponseBytes},
	}
	s.client.ResetOnClose() // until it is served
	if l.draining || l.failed.Load() {
		s.client.Close()
		l.server.admission.leave(a.peer)
		return
	}
	if err := s.client.Start(); err != nil {
		s.client.Close()
		l.server.log.Warn("client connection closed: the event loop cannot watch its socket", "listener", e.Listener, "client", a.peer.String(), "error", err)
		l.server.admission.leave(a.peer)
		return
	}
	s.ctx, s.cancel = context.WithCancel(l.server.ctx)
	l.sessions[s] = struct{}{}
	s.count = l.server.metrics.acquire(e.Listener) // a reload may have retired e since the client was accepted
	s.count.opened.Inc()
	s.count.sessions.Inc()
	s.account()
	s.dial()
}

// dial opens the broker connection off the loop.
func (s *session) dial() {
	ctx, cancel := context.WithTimeout(s.ctx, s.loop.server.opts.Load().DialTimeout)
	name := s.serverName()
	s.loop.server.background(func() {
		defer cancel()
		var socket reactor.Socket
		var refused func()
		err := s.loop.server.recovered(func() (err error) {
			socket, refused, err = s.endpoint.dialBroker(ctx, s.peer, s.local, name)
			return err
		})
		s.loop.post(func() { s.loop.guard(s, func() { s.refused = refused; s.dialed(socket, err) }) })
	})
}

// serverName is the name that decides about the broker; empty where none does.
func (s *session) serverName() string {
	if s.endpoint.DialName == nil {
		return ""
	}
	return s.client.ServerName()
}

// maxServerName is the longest host name, in bytes. A client may send a longer text.
const maxServerName = 255

// behind says which broker the session is for.
func (s *session) behind() string {
	switch name := s.serverName(); {
	case s.endpoint.DialName == nil:
		return s.endpoint.Broker
	case name == "":
		return s.endpoint.Broker + ": none"
	default:
		return s.endpoint.Broker + ": " + name[:min(len(name), maxServerName)]
	}
}

// dialed is the end of dial.
func (s *session) dialed(socket reactor.Socket, err error) {
	switch {
	case s.state == stateEnded:
		if err == nil {
			s.broker.Open(s.loop.reactor, socket, s)
			s.broker.Close()
		}
		return
	case err != nil && s.ctx.Err() != nil:
		s.end(reasonShutdown, nil)
		return
	case errors.Is(err, errPanic):
		s.end(reasonPanic, err)
		return
	case err != nil:
		s.end(reasonOfDial(err), err)
		return
	}
	s.broker.Open(s.loop.reactor, socket, s)
	if err = s.broker.Start(); err != nil {
		s.end(reasonDial, err)
		return
	}
	s.state = stateOpen
	s.requests.came = s.loop.watch.time() // of what came before the broker connection was there
	s.requests.stall = goes
	s.advance(&s.requests)
	if s.state != stateEnded {
		// A TLS handshake may have read ahead.
		s.advance(&s.responses)
	}
}

// Event is called by the reactor when something has changed on one of the connections.
func (s *session) Event(c *reactor.Conn, e reactor.Edges) {
	s.loop.guard(s, func() { s.event(c, e) })
}

func (s *session) event(c *reactor.Conn, e reactor.Edges) {
	s.loop.events++
	s.loop.count.events++
	s.lastActive, s.lastEvent = s.loop.now, s.loop.events
	from, to := &s.requests, &s.responses
	if c == &s.broker {
		from, to = to, from
	}
	if e.Urgent {
		s.end(reasonMalformed, fmt.Errorf("from the %s: TCP urgent data, which Kafka does not use", to.reader()))
		return
	}
	if s.state == stateDialing {
		if e.Failed {
			s.end(reasonClientClosed, nil)
		}
		return
	}
	moved := s.loop.reactor.Moved()
	if e.Readable {
		s.advance(from)
	}
	if e.Writable && s.state != stateEnded {
		s.advance(to)
	}
	if s.loop.reactor.Moved() == moved && s.state != stateEnded && !e.HungUp {
		s.loop.count.useless++
	}
}

// advance moves the bytes of a flow, up to its budget. After each stride it serves the opposite flow:
// a peer that waits for a small frame there would otherwise run out of work.
func (s *session) advance(f *flow) {
	if s.state == stateDialing {
		return
	}
	for budget := f.budget(); budget > 0; {
		limit := min(budget, s.loop.stride)
		moved := s.step(f, limit)
		if moved < limit || !f.flowing() {
			return
		}
		budget -= moved + s.interleave(f.opposite())
		if s.state == stateEnded {
			return
		}
	}
	f.goOnLater()
}

// interleave moves one stride of a flow without waiting for its event, and returns the bytes moved.
func (s *session) interleave(f *flow) int {
	// Frames must not be measured with the time of the strides around their own.
	s.loop.watch.end()
	defer s.loop.watch.end()
	if !f.flowing() {
		return 0
	}
	f.from.AssumeReadable()
	moved := s.step(f, s.loop.stride)
	if moved >= s.loop.stride {
		f.goOnLater()
	}
	return moved
}

// step pumps a flow and does what follows from it. limit and the result are those of flow.pump.
func (s *session) step(f *flow, limit int) int {
	moved, ok := s.pump(f, limit)
	if !ok {
		return moved
	}
	// What is read when one stall is over may bring the next, and that may be over too.
	for next := s.nextStall(); next != s.requests.stall; next = s.nextStall() {
		s.requests.stall = next
		resumed, ok := s.pump(&s.requests, limit)
		if !ok {
			return moved
		}
		if resumed >= limit {
			s.requests.goOnLater()
		}
	}
	if s.requests.stall == stallLookup && s.lookup.machine != nil {
		s.sendLookups()
	}
	s.settle()
	return moved
}

// rest brings up to date what others know of the session, after each piece of work for it.
func (s *session) rest() {
	if s.state == stateEnded {
		return
	}
	s.account()
	if err := s.watch(); err != nil {
		s.end(reasonShortage, err)
	}
}

// watch has the reactor report what the session waits for, and nothing else.
func (s *session) watch() error {
	if s.state == stateDialing {
		return nil // nothing is known of the client's bytes yet
	}
	if err := s.requests.watch(); err != nil {
		return err
	}
	return s.responses.watch()
}

// account keeps the session's part of the account right.
func (s *session) account() {
	now := int64(s.client.Memory()+s.broker.Memory()) + s.exchanges.memory() + s.working
	for _, f := range []*flow{&s.requests, &s.responses} {
		now += int64(cap(f.carry)) + int64(cap(f.partial))*f.cost()
	}
	if s.lookup != nil {
		now += s.lookup.size
	}
	if now != s.buffered {
		changed := now - s.buffered
		s.buffered = now
		s.loop.server.account.add(changed)
	}
}

// serve marks the session as served.
func (s *session) serve() {
	if !s.served {
		s.served = true
		s.client.EndOnClose()
	}
}

// pump pumps a flow; a fault of the protocol ends the session.
func (s *session) pump(f *flow, limit int) (moved int, ok bool) {
	moved, err := f.pump(limit)
	if err != nil {
		s.fail(f, reasonOf(err), fmt.Errorf("from the %s: %w", f.opposite().reader(), err))
	}
	return moved, err == nil
}

// fail ends the session for bytes of one side that cannot be read on. What was sent before
// them is delivered first, as a broker does: requests reach the broker and its responses
// to them the client.
func (s *session) fail(f *flow, why reason, err error) {
	s.fault, s.faulty = err, why
	switch {
	case f == &s.responses && s.served, s.state == stateClosing:
		s.close(why)
	case f == &s.requests && (s.served || !s.delivered()):
		f.stall, f.carry, f.partial = stallFault, nil, nil
		s.closeBy = s.loop.now.Add(s.loop.server.opts.Load().LingerTimeout)
		s.settle()
	default:
		s.end(why, err)
	}
}

// nextStall says what stalls the requests from now on. Half of the exchanges must be
// done before more are taken up, so that the client is not read frame by frame. What
// waits for a broker that has left waits for ever: the session only finishes then.
func (s *session) nextStall() stall {
	now, over := s.requests.stall, false
	switch now {
	case stallInflight:
		over = s.exchanges.len() <= s.loop.server.opts.Load().MaxInflight/2
	case stallLookup:
		over = s.lookup == nil
	case stallHandshake:
		over = s.handshake == tokensNone
	case stallMemory:
	case goes:
		// A request that is collected waits for the broker too.
		if s.requests.part != partHold || s.requests.left == 0 {
			return now
		}
	case stallDial, stallMachine, stallFault, stallClosed:
		return now
	}
	switch {
	case over:
		return goes
	case s.responses.done:
		s.lookup = nil
		return stallClosed
	}
	return now
}

// settle ends or closes the session when it has nothing left to do.
func (s *session) settle() {
	if s.leftFirst == nil && (s.requests.done || s.responses.done) {
		s.leftFirst = &s.broker
		if s.requests.done {
			s.leftFirst = &s.client
		}
	}
	if s.fault != nil && s.client.HungUp() {
		// Its end is not read any more behind what cannot be, and is passed on all the same.
		s.broker.Shutdown()
	}
	switch {
	case s.requests.done && s.responses.done && !s.client.HasUnsent() && !s.broker.HasUnsent():
		s.end(s.endReason(), nil)
	case s.fault != nil && s.state == stateOpen && (s.responses.done || s.delivered()):
		s.close(s.faulty)
	case s.loop.draining && s.state == stateOpen && s.idle() && !s.served && !s.oneWay:
		s.end(reasonDrained, nil)
	case s.leaving() && s.state == stateOpen && (s.idle() || s.onlyProduces()):
		s.leave()
	case s.state == stateOpen && gone(&s.broker):
		s.close(reasonBrokerClosed)
	case s.state == stateOpen && gone(&s.client):
		s.close(reasonClientClosed)
	}
}

// gone reports whether neither direction of a connection is left, as after a reset.
func gone(c *reactor.Conn) bool { return c.Ended() && c.Shut() }

// follow has the next response carry the addresses that the last reload has given to the listener,
// and replicas get its mode, as long as the session's own address leads to the same broker.
func (s *session) follow() {
	if now := s.endpoint.socket.endpoint.Load(); now != s.advertised && now.tenure == s.endpoint.tenure {
		s.advertised = now
		s.talk.Advertise(now.Rules)
	}
}

// leaving reports whether the session ends as soon as nothing is under way: the server drains,
// or the session's tenure is over and the client has had a response, or expects none. Then an
// ordinary end makes it connect again.
func (s *session) leaving() bool {
	return s.loop.draining || (s.authenticated || s.oneWay) && s.endpoint.tenure.over()
}

// endReason says which side left first.
func (s *session) endReason() reason {
	if s.state == stateClosing {
		return s.closing
	}
	if s.leftFirst == &s.broker {
		return reasonBrokerClosed
	}
	return reasonClientClosed
}

// idle reports whether no exchange is under way in either direction.
func (s *session) idle() bool { return s.requests.left == 0 && s.delivered() }

// onlyProduces reports whether nothing is under way but requests without a response. A busy
// producer with acks=0 may never be idle.
func (s *session) onlyProduces() bool {
	return s.oneWay && s.requests.stall == goes && s.requests.part != partHold && s.responded()
}

// delivered reports whether no request is unresponded and nothing waits to be written.
func (s *session) delivered() bool { return s.responded() && !s.broker.HasUnsent() }

// responded reports whether the client's socket has taken every response that is due.
func (s *session) responded() bool {
	return s.exchanges.len() == 0 && s.lookup == nil && s.working == 0 && s.responses.left == 0 && !s.client.HasUnsent()
}

// leave closes a session that is leaving. The client gets the end first, and the broker after the
// client's own end: requests with acks=0 that are on their way would be lost without an error.
func (s *session) leave() {
	if s.requests.stall != goes {
		s.close(reasonDrained)
		return
	}
	s.state, s.closing = stateClosing, reasonDrained
	s.closeBy = s.loop.now.Add(closingTimeout)
	s.responses.stall = stallClosed
	s.client.Shutdown()
	s.responses.discard()
	s.settle()
}

// close ends the session without losing what was sent to either side.
func (s *session) close(why reason) {
	s.state, s.closing = stateClosing, why
	s.closeBy = s.loop.now.Add(closingTimeout)
	s.requests.stall, s.responses.stall = stallClosed, stallClosed
	s.client.Shutdown()
	s.broker.Shutdown()
	s.requests.discard()
	s.responses.discard()
	s.settle()
}

// delivering reports whether a closing session stays after closeBy, because a peer has not received
// its last bytes. It stays until no byte has moved for LingerTimeout.
func (s *session) delivering() bool {
	now := s.loop.now
	if s.state != stateClosing || now.Sub(s.closeBy) >= s.loop.server.opts.Load().LingerTimeout || s.endpoint.tenure.expired(now) {
		return false
	}
	unread := s.requests.stall == goes && s.client.HungUp() && !s.requests.done
	return unread || s.client.Delivering() || s.broker.Delivering()
}

// linger keeps closeBy. A session one side of which has ended its direction lives on
// for LingerTimeout after bytes have moved the last time: the other side may take long
// to read what it was sent. An end that is not read yet, since output to the other side is pending,
// counts.
func (s *session) linger() {
	ended := s.requests.done || s.responses.done || s.client.HungUp() || s.broker.HungUp()
	if !ended && s.state != stateClosing {
		return
	}
	moved := s.requests.received + s.responses.received + s.client.Taken() + s.broker.Taken()
	moved -= uint64(s.client.Unacknowledged() + s.broker.Unacknowledged())
	switch now := s.loop.now; {
	case s.state == stateOpen && (moved != s.moved || s.closeBy.IsZero()):
		s.closeBy = now.Add(s.loop.server.opts.Load().LingerTimeout)
	case s.state == stateClosing && moved != s.moved && now.After(s.closeBy):
		s.closeBy = now // delivering counts from here
	}
	s.moved = moved
}

// tick runs about once a second.
func (s *session) tick() {
	s.requests.slow, s.responses.slow = true, true // until their next frames begin
	s.linger()
	s.requests.noteStall()
	s.responses.noteStall()
	if !s.closeBy.IsZero() && !s.loop.now.Before(s.closeBy) && !s.delivering() {
		why := reasonLinger
		if s.state == stateClosing {
			why = s.closing
		}
		s.end(why, nil)
		return
	}
	s.expireReplica()
	if s.state != stateOpen {
		return
	}
	if s.endpoint.tenure.expired(s.loop.now) {
		s.end(reasonDrained, nil)
		return
	}
	if s.leaving() {
		s.settle()
		if s.state != stateOpen {
			return
		}
	}
	if why, err := s.deadline(); err != nil {
		s.end(why, err)
		return
	}
	idle := s.loop.server.opts.Load().IdleTimeout
	if idle > 0 && !s.awaitsResponse() && s.loop.now.Sub(s.lastActive) >= idle {
		s.close(reasonIdle)
	}
}

// awaitsResponse reports whether a complete request has no response yet. The broker may take as
// long for it as the client likes.
func (s *session) awaitsResponse() bool {
	complete := s.exchanges.len()
	if s.requests.left > 0 && s.requests.entered {
		complete--
	}
	return complete > 0 || s.lookup != nil
}

// end closes both sockets at once. It may be called in any state.
func (s *session) end(why reason, err error) {
	if s.state == stateEnded {
		return
	}
	if s.alert != nil && !why.fault() {
		why, err = reasonTLS, s.alert
		if errors.Is(err, reactor.ErrTLS) {
			why = reasonMalformed
		}
	}
	if s.fault != nil && err == nil {
		why, err = s.faulty, s.fault
	}
	s.state = stateEnded
	s.cancel()
	if !s.served && !why.refusal() {
		// A reset is as near as can be to the refusal that a broker that is down gives. Else the
		// client is to learn that its broker, or its own bytes, ended it.
		s.client.EndOnClose()
	}
	s.client.Close()
	s.broker.Close()
	delete(s.loop.sessions, s)
	s.loop.server.admission.leave(s.peer)
	s.loop.server.account.add(-s.buffered)
	s.buffered = 0
	s.count.sessions.Dec()
	s.loop.server.metrics.release(s.count)
	s.loop.count.reasons[why]++
	s.requests.noteEnd()
	s.responses.noteEnd()
	s.endpoint.logEnd(s, why, err)
}

// noteTLS keeps why TLS ended, where the peer said so or its records cannot be read. In TLS 1.3
// a broker says only after the handshake what it thinks of our certificate.
func (f *flow) noteTLS(err error) {
	s, with := f.session, PeerClient
	if f == &s.responses {
		with = PeerBroker
	}
	switch {
	case s.alert != nil:
	case reactor.IsAlert(err):
		s.alert = ExplainTLS(with, err)
		if with == PeerBroker && !f.begun && s.refused != nil {
			s.refused()
		}
	case errors.Is(err, reactor.ErrTLS):
		s.alert = fmt.Errorf("from the %s: %w", with, err)
	}
}

// received counts bytes that came in.
func (s *session) received(f *flow, n int) {
	f.came = s.loop.watch.time()
	f.received += uint64(n)
	if f == &s.requests {
		s.loop.count.requestBytes += uint64(n)
	} else {
		s.loop.count.responseBytes += uint64(n)
	}
}

// reasonOf tells which close reason a fault of the protocol is.
func reasonOf(err error) reason {
	switch {
	case errors.Is(err, codec.ErrTLSBytes), errors.Is(err, codec.ErrHTTPBytes), errors.Is(err, codec.ErrProxyHeader):
		return reasonForeign
	case errors.Is(err, codec.ErrFrameTooLarge):
		return reasonFrameTooLarge
	case errors.Is(err, errBufferFull):
		return reasonBufferFull
	case errors.Is(err, errHeldTooLarge):
		return reasonHeldTooLarge
	case errors.Is(err, rewrite.ErrUnrewritable):
		return reasonUnrewritable
	case errors.Is(err, errPanic):
		return reasonPanic
	case errors.Is(err, errOrder):
		return reasonOrder
	default:
		return reasonMalformed
	}
}
