// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"crypto/tls"
	"errors"
	"net"
	"time"

	"tiergate/codec"
)

// A frozen broker still accepts connections. A client that knows several bootstrap servers would try
// another one, but behind tiergate it knows only one address. So a session for which any broker will do
// keeps its first requests, and repeats them to another broker if no response begins.
const (
	// silentResponse is how long a broker may take to begin its first response. The next tick notices that.
	silentResponse = 500 * time.Millisecond
	// silentHandshake is how long its TLS handshake may take.
	silentHandshake = 1500 * time.Millisecond
	// maxFailovers is how often a session tries another broker. Then it waits for the last one.
	maxFailovers = 2
	// maxRepeated bounds the bytes of the requests that are kept.
	maxRepeated = 4 << 10
)

var errSilentBroker = errors.New("the broker does not respond")

// replaceableConn is a dialed connection for which any broker may do. Silent returns the function that
// makes the next dial prefer other brokers, or nil if there is no other.
type replaceableConn interface{ Silent() func() }

func silentOf(c net.Conn) func() {
	if replaceable, ok := c.(replaceableConn); ok {
		return replaceable.Silent()
	}
	return nil
}

// failover is the state of a session whose broker has not begun a response yet.
type failover struct {
	// silent is the result of replaceableConn.Silent.
	silent      func()
	certificate *tls.Certificate
	// broker is the address that the session is connected to.
	broker string
	// requests are all that the broker has got, and since is when it got the first.
	requests []byte
	since    time.Time
	// dials counts the dials for another broker, and dialing is true during one.
	dials   int
	dialing bool
}

// armFailover lets the session change its broker, if the dialer allows that.
func (s *session) armFailover(c net.Conn, certificate *tls.Certificate) {
	if silent := silentOf(c); silent != nil {
		s.failover = &failover{silent: silent, certificate: certificate, broker: c.RemoteAddr().String()}
	}
}

// takes reports whether a request can be repeated. Clients begin with these APIs, and none of them
// does harm if two brokers get it.
func (f *failover) takes(key int16, head []byte) bool {
	repeatable := key == apiVersionsKey || key == codec.KeyMetadata || key == saslHandshakeKey
	return repeatable && len(f.requests)+frameLen(head) <= maxRepeated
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
		s.failover = nil
		return
	}
	if len(f.requests) == 0 {
		f.since = s.loop.server.sys.now()
	}
	f.requests = append(f.requests, head[:frameLen(head)]...)
}

// failOverIfSilent dials another broker if this one has taken too long. The first connection stays
// open meanwhile, so a broker that is only slow can still win.
func (s *session) failOverIfSilent() {
	f := s.failover
	if !s.mayFailOver() || f.dialing || f.dials == maxFailovers || s.loop.now.Sub(f.since) < silentResponse {
		return
	}
	f.silent()
	f.dials++
	f.dialing = true
	s.dialOffLoop(f.certificate, func(link brokerLink, err error) {
		f.dialing = false
		switch {
		case err != nil: // the next tick tries again
		case s.mayFailOver() && link.conn.RemoteAddr().String() != f.broker:
			s.failOver(link)
		default:
			link.socket.Reset()
		}
	})
}

// mayFailOver reports whether the kept requests are all that has happened in the session.
func (s *session) mayFailOver() bool {
	if s.failover == nil || len(s.failover.requests) == 0 || s.state != stateOpen {
		return false
	}
	ending := s.requests.done || s.responses.done || s.ending.protocolErr != nil || s.leaving()
	return !ending && s.responses.input.bytes == 0 && !s.broker.HasUnsent()
}

// failOver replaces the broker connection, and repeats the requests.
func (s *session) failOver(link brokerLink) {
	f := s.failover
	s.broker.Close()
	s.broker.Open(s.loop.reactor, link.socket, s)
	if err := s.broker.Start(); err != nil {
		s.end(reasonDial, err)
		return
	}
	s.requests.limited = false
	s.responses.limited = false
	s.broker.Write(f.requests)
	f.since = s.loop.server.sys.now()
	f.broker = link.conn.RemoteAddr().String()
	f.silent = silentOf(link.conn)
	if f.silent == nil {
		s.failover = nil
	}
	s.advance(&s.responses) // a TLS handshake may have read ahead
}
