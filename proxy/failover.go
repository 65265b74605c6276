// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"crypto/tls"
	"time"

	"tiergate/codec"
	"tiergate/internal/tcp"
	"tiergate/proxy/reactor"
	"tiergate/upstream/dialed"
)

// A frozen broker still accepts connections, and so does a forwarder whose broker is down. A client that knows
// several bootstrap servers would try another one, but behind tiergate it knows only one address. So a session for
// which any broker will do keeps its first requests, and can repeat them to another broker.
const (
	// silentResponse is how long a broker may take to begin its first response before the dialer finds out whether
	// it is frozen. The next tick notices that.
	silentResponse = 500 * time.Millisecond
	// silentHandshake is the same for its TLS handshake.
	silentHandshake = 1500 * time.Millisecond
	// slowRefusal is how long a close counts as a forwarder's refusal, if the client has stopped before its first request
	// could be passed on. It is far below the idle timeouts of forwarders, such as the usual 50 s of HAProxy.
	slowRefusal = 5 * time.Second
	// maxFailovers is how often a session tries another broker.
	maxFailovers = 3
	// maxRepeated bounds the bytes of the requests that are kept.
	maxRepeated = 4 << 10
)

// failover is the state of a session whose broker has not begun a response yet.
type failover struct {
	conn        dialed.Replaceable
	certificate *tls.Certificate
	// left is how many further brokers may be tried.
	left int
	// requests are all that the broker has got, and since is when it got the first.
	requests []byte
	since    time.Time
	// queued is how long the session has waited for its turn. That counts as the broker's silence, or else the sessions
	// of a burst would find a frozen broker out one window after the other.
	queued time.Duration
	// cancel ends AwaitFrozen. It is nil until that has begun.
	cancel context.CancelFunc
}

// disarmFailover makes the session stay with its broker.
func (s *session) disarmFailover() {
	if s.failover != nil && s.failover.cancel != nil {
		s.failover.cancel()
	}
	s.failover = nil
}

// repeatable reports whether clients begin with an API. A broker responds to these requests at once, and none of them
// does harm if two brokers get it.
func repeatable(key int16) bool {
	return key == apiVersionsKey || key == codec.KeyMetadata || key == saslHandshakeKey
}

// takes reports whether a request can be repeated.
func (f *failover) takes(key int16, head []byte) bool {
	return repeatable(key) && len(f.requests)+frameLen(head) <= maxRepeated
}

// awaits reports whether a request that will be kept has not arrived whole.
func (f *failover) awaits(key int16, head []byte) bool {
	return f.takes(key, head) && len(head) < frameLen(head)
}

func frameLen(head []byte) int { return codec.SizeLen + int(codec.Size(head)) }

// keepForFailover keeps a request that is sent to the broker. After one that cannot be repeated, the
// session stays with its broker.
func (s *session) keepForFailover(key int16, head []byte) {
	f := s.failover
	if !f.takes(key, head) {
		s.disarmFailover()
		return
	}
	if len(f.requests) == 0 {
		f.since = s.loop.server.sys.now()
	}
	f.requests = append(f.requests, head[:frameLen(head)]...)
}

// reportHeard tells the dialer if the broker has sent bytes since the last call, and reports whether it has.
func (s *session) reportHeard() bool {
	if s.responses.input.bytes == s.reported {
		return false
	}
	s.reported = s.responses.input.bytes
	if s.watched != nil && s.responses.begun {
		s.watched.Responded()
	}
	return true
}

// failOverIfSilent begins to find out whether a broker that takes long is frozen. The session keeps waiting for the
// broker meanwhile.
func (s *session) failOverIfSilent() {
	f := s.failover
	if f == nil || f.cancel != nil || len(f.requests) == 0 || s.loop.now.Sub(f.since)+f.queued < silentResponse {
		return
	}

	ctx, cancel := context.WithCancel(s.ctx)
	f.cancel = cancel
	var other Dial
	s.offLoop(0, func(context.Context) error {
		defer cancel()
		other = f.conn.AwaitFrozen(ctx)
		return nil
	}, func(error) {
		if other != nil && s.failover == f && s.mayFailOver() {
			s.failOver(other)
		}
	})
}

// unanswered reports whether a close of the broker connection would now be a forwarder's refusal. A broker responds
// to every ApiVersions request, whereas it may close at other requests, for example if SASL is missing. It also closes
// a connection that has been silent for connections.max.idle.ms.
func (s *session) unanswered() bool {
	if s.watched == nil || s.responses.input.bytes > 0 || s.requests.done {
		return false
	}
	if !s.requests.begun {
		return s.loop.now.Sub(s.times.dialed) < slowRefusal
	}
	first := s.exchanges.oldest()
	return first != nil && first.key == apiVersionsKey
}

// closedAtOnce treats a forwarder's refusal like a dial that was refused.
func (s *session) closedAtOnce() {
	err := s.watched.ClosedAtOnce(tcp.ErrClosedAtOnce)
	if s.mayFailOver() {
		s.failOver(s.failover.conn.Redial)
		return
	}
	s.broker.Close()
	s.state = stateDialing
	s.dialFailed(err)
}

// mayFailOver reports whether the kept requests are all that has happened in the session.
func (s *session) mayFailOver() bool {
	ending := s.requests.done || s.responses.done || s.ending.protocolErr != nil || s.leaving()
	return s.failover != nil && s.state == stateOpen && !ending && s.responses.input.bytes == 0
}

// failOver replaces the broker connection, and repeats the requests.
func (s *session) failOver(other Dial) {
	f := s.failover
	s.disarmFailover()
	s.replaceBroker(other, failover{certificate: f.certificate, left: f.left - 1, requests: f.requests})
}

// replaceBroker closes the broker connection, and dials another one.
func (s *session) replaceBroker(other Dial, next failover) {
	s.turn.release()
	s.broker.Close()
	s.state = stateDialing
	s.requests.limited = false
	s.responses.limited = false
	s.responses.begun = false
	s.redial(other, next)
	if s.client.HungUp() {
		s.eventDuringDial(reactor.Edges{HungUp: true}) // That event has come already, and will not come again.
	}
}
