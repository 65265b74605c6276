// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"tiergate/internal/identity"
	"tiergate/proxy/reactor"
)

// closeState is why and when a session ends. The zero value is a session that goes on.
type closeState struct {
	// reason is why stateClosing was entered.
	reason reason
	// first is the side that closed its direction first, or nil.
	first *reactor.Conn
	// protocolErr is why a peer's bytes are invalid; tlsErr is why its TLS ended.
	protocolErr, tlsErr error
	// deadline ends the session; zero means never.
	deadline time.Time
	// moved is how many bytes had been received or acknowledged at the last tick: see linger.
	moved uint64
}

// closingTimeout is how long peers have to close their side in stateClosing. A peer that has not
// received its last bytes gets longer: see delivering.
const closingTimeout = 2 * time.Second

// errBrokerReset ends a session whose client must get a reset too.
var errBrokerReset = errors.New("connection reset")

// resetEarly reports whether a failed read is the broker's reset before the session was served, as when
// a broker is killed. The client would mistake an ordinary end for missing TLS or SASL.
func (f *flow) resetEarly(err error) bool {
	s := f.session
	return f.sender == PeerBroker && !s.seen.served && s.state == stateOpen && errors.Is(err, syscall.ECONNRESET)
}

// fail ends the session after a protocol error in a flow. As at a broker, the requests in front of
// the invalid bytes are still served.
func (s *session) fail(f *flow, err error) {
	s.ending.protocolErr = err
	switch why := reasonOf(err); {
	case f.sender == PeerBroker && s.seen.served, s.state == stateClosing:
		s.close(why)
	case f.sender == PeerClient && (s.seen.served || !s.delivered()):
		f.stall = stallInvalid
		f.carry = nil
		f.frame.partial = nil
		s.ending.deadline = s.loop.now.Add(s.opts().LingerTimeout)
		s.settle()
	default:
		s.end(why, err)
	}
}

// settle ends or closes the session when it has nothing left to do.
func (s *session) settle() {
	if s.ending.first == nil && (s.requests.done || s.responses.done) {
		s.ending.first = &s.broker
		if s.requests.done {
			s.ending.first = &s.client
		}
	}
	if s.ending.protocolErr != nil && s.client.HungUp() {
		// The client is not read after its invalid bytes, so its flow cannot pass the close on.
		s.broker.Shutdown()
	}
	switch {
	case s.requests.done && s.responses.done && !s.client.HasUnsent() && !s.broker.HasUnsent():
		s.end(s.endReason(), nil)
	case s.ending.protocolErr != nil && s.state == stateOpen && (s.responses.done || s.delivered()):
		s.close(reasonOf(s.ending.protocolErr))
	case s.loop.draining && s.state == stateOpen && s.idle() && !s.seen.served && !s.seen.oneWay:
		s.end(reasonDrained, nil)
	case s.leaving() && s.state == stateOpen && (s.idle() || s.onlyProduces()):
		s.leave()
	case s.state == stateOpen && gone(&s.broker):
		s.close(reasonBrokerClosed)
	case s.state == stateOpen && gone(&s.client):
		s.close(reasonClientClosed)
	}
}

// endIfRevoked ends the session if a reload has removed its subject, or has turned Identities on: then
// its broker connection has tiergate's own certificate.
func (s *session) endIfRevoked() bool {
	now := s.endpoint.socket.endpoint.Load()
	if now == s.endpoint || now.Identities == nil || now.Identities.Allows(s.subject) {
		return false
	}
	s.end(reasonRevoked, identity.ErrDenied)
	return true
}

// gone reports whether neither direction of a connection is left, as after a reset.
func gone(c *reactor.Conn) bool { return c.Ended() && c.Shut() }

// leaving reports whether the session ends as soon as nothing is under way: the server drains,
// or the session's route has ended and the client has had a response, or expects none. Then an
// ordinary end makes it connect again.
func (s *session) leaving() bool {
	return s.loop.draining || (s.seen.authenticated || s.seen.oneWay) && s.endpoint.route.over()
}

// endReason says which side left first.
func (s *session) endReason() reason {
	if s.state == stateClosing {
		return s.ending.reason
	}
	if s.ending.first == &s.broker {
		return reasonBrokerClosed
	}
	return reasonClientClosed
}

// idle reports whether no exchange is under way in either direction.
func (s *session) idle() bool { return s.requests.frame.left == 0 && s.delivered() }

// onlyProduces reports whether nothing is under way but requests without a response. A busy
// producer with acks=0 may never be idle.
func (s *session) onlyProduces() bool {
	return s.seen.oneWay && s.requests.stall == stallNone && s.requests.frame.part != partHold && s.responded()
}

// delivered reports whether every request has its response and no output is pending.
func (s *session) delivered() bool { return s.responded() && !s.broker.HasUnsent() }

// responded reports whether the client's socket has taken every response that is due.
func (s *session) responded() bool {
	return s.exchanges.len() == 0 && s.lookup == nil && s.memory.working == 0 && s.responses.frame.left == 0 && !s.client.HasUnsent()
}

// leave closes a session that is leaving. The client gets the end first, and the broker after the
// client's own end: requests with acks=0 that are on their way would be lost without an error.
func (s *session) leave() {
	if s.requests.stall != stallNone {
		s.close(reasonDrained)
		return
	}
	s.state, s.ending.reason = stateClosing, reasonDrained
	s.ending.deadline = s.loop.now.Add(closingTimeout)
	s.responses.stall = stallClosed
	s.client.Shutdown()
	s.responses.discard()
	s.settle()
}

// close ends the session without losing what was sent to either side.
func (s *session) close(why reason) {
	s.state, s.ending.reason = stateClosing, why
	s.ending.deadline = s.loop.now.Add(closingTimeout)
	s.requests.stall, s.responses.stall = stallClosed, stallClosed
	s.client.Shutdown()
	s.broker.Shutdown()
	s.requests.discard()
	s.responses.discard()
	s.settle()
}

// delivering reports whether a closing session stays after its deadline, because a peer has not received
// its last bytes. It stays until no byte has moved for LingerTimeout.
func (s *session) delivering() bool {
	now := s.loop.now
	if s.state != stateClosing || now.Sub(s.ending.deadline) >= s.opts().LingerTimeout || s.endpoint.route.expired(now) {
		return false
	}
	unread := s.requests.stall == stallNone && s.client.HungUp() && !s.requests.done
	return unread || s.client.Delivering() || s.broker.Delivering()
}

// linger moves ending.deadline. A session one side of which has ended its direction lives on
// for LingerTimeout after bytes have moved the last time: the other side may take long
// to read what it was sent. An end that is not read yet, since output to the other side is pending,
// counts.
func (s *session) linger() {
	ended := s.requests.done || s.responses.done || s.client.HungUp() || s.broker.HungUp()
	if !ended && s.state != stateClosing {
		return
	}
	moved := s.requests.input.bytes + s.responses.input.bytes + s.client.Taken() + s.broker.Taken()
	moved -= uint64(s.client.Unacknowledged() + s.broker.Unacknowledged())
	switch now := s.loop.now; {
	case s.state == stateOpen && (moved != s.ending.moved || s.ending.deadline.IsZero()):
		s.ending.deadline = now.Add(s.opts().LingerTimeout)
	case s.state == stateClosing && moved != s.ending.moved && now.After(s.ending.deadline):
		s.ending.deadline = now // delivering counts from here
	}
	s.ending.moved = moved
}

// end closes both sockets at once. It may be called in any state.
func (s *session) end(why reason, err error) {
	if s.state == stateEnded {
		return
	}
	if s.ending.tlsErr != nil && !why.isError() {
		why, err = reasonTLS, s.ending.tlsErr
		if errors.Is(err, reactor.ErrTLS) {
			why = reasonMalformed
		}
	}
	if s.ending.protocolErr != nil && err == nil {
		why, err = reasonOf(s.ending.protocolErr), s.ending.protocolErr
	}
	s.state = stateEnded
	s.cancel()
	s.leaveNode()
	if !s.seen.served && !why.refusal() && !errors.Is(err, errBrokerReset) {
		// Only refusals reset the client, as a broker that is down does: it then tries again.
		s.client.EndOnClose()
	}
	s.client.Close()
	s.broker.Close()
	delete(s.loop.sessions, s)
	s.loop.server.admission.leave(s.peer)
	s.loop.server.account.add(-s.memory.buffered)
	s.memory.buffered = 0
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
	s, with := f.session, f.sender
	switch {
	case s.ending.tlsErr != nil:
	case reactor.IsAlert(err):
		s.ending.tlsErr = ExplainTLS(with, err)
		if with == PeerBroker {
			s.ending.tlsErr = s.endpoint.explainStandIn(s.ending.tlsErr)
		}
		if with == PeerBroker && !f.begun && s.brokerRefused != nil {
			s.brokerRefused()
		}
	case errors.Is(err, reactor.ErrTLS):
		s.ending.tlsErr = fmt.Errorf("from the %s: %w", with, err)
	}
}
