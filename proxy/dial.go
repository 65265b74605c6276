// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"tiergate/internal/tcp"
	"tiergate/proxy/identity"
	"tiergate/proxy/reactor"
	"tiergate/upstream/dialed"
)

// Dial opens the broker side of a session. It is called concurrently, off the loops, and may block
// until ctx ends. The connection must have SyscallConn and SetLinger of a *net.TCPConn: the proxy takes its
// descriptor over. It may be a NamedConn and a NodeConn. An error may have a ShortageError and a
// ReportedError in its tree.
type Dial func(ctx context.Context) (net.Conn, error)

// NamedConn is a dialed connection that knows which host name the broker's certificate must have.
type NamedConn interface{ ServerName() string }

// NodeConn is a dialed connection whose TLS failures are counted. Refused returns the function
// that counts one, or nil.
type NodeConn interface{ Refused() func() }

// ShortageError is an error of Dial that reports whether this machine, not the broker, is the cause.
type ShortageError interface{ LocalShortage() bool }

// ReportedError is an error of Dial that reports whether it was logged already.
type ReportedError interface{ Reported() bool }

// brokerLink is a broker connection that is ready for a loop, with what its dialer has said of it.
type brokerLink struct {
	socket reactor.Socket
	// conn is what Dial returned. It is closed, and kept only for its optional methods.
	conn net.Conn
	// other is set with an error, if another broker should be tried.
	other Dial
}

// dialing is the way of a session to an open broker connection. It may lead to several brokers in turn.
type dialing struct {
	// certificate is for Endpoint.Identities.
	certificate *tls.Certificate
	// left is how many further brokers may be tried.
	left int
	// requests are all that the last broker has got. The next one gets them again.
	requests []byte
	// began is the time of the session's first dial.
	began time.Time
}

// start opens a broker connection off the loop.
func (d *dialing) start(s *session, dial Dial) {
	broker := s.brokerName()
	var link brokerLink
	s.offLoop(0, func(ctx context.Context) (err error) {
		for err = errRestart; errors.Is(err, errRestart); {
			link, err = d.connect(ctx, s, broker, dial)
		}
		return err
	}, func(err error) { d.adopt(s, link, err) })
}

// dialer returns the way to the broker that the client wants.
func (s *session) dialer() Dial {
	byName := s.endpoint.DialName
	if byName == nil {
		return s.endpoint.Dial
	}
	name := s.serverName()
	return func(ctx context.Context) (net.Conn, error) { return byName(ctx, name) }
}

// replaceBroker closes the broker connection, and dials another one.
func (d *dialing) replaceBroker(s *session, other Dial) {
	s.broker.Close()
	s.state = stateDialing
	s.requests.limited = false
	s.responses.limited = false
	s.responses.begun = false
	d.start(s, other)
	s.departure.waited = true // The client's silence was not measured while the session was open.
	if s.client.HungUp() {
		s.departure.leave(s) // That event has come already, and will not come again.
	}
}

// adopt takes the result of start.
func (d *dialing) adopt(s *session, link brokerLink, err error) {
	if link.other != nil && d.left > 0 && s.state != stateEnded {
		d.left--
		d.start(s, link.other)
		return
	}

	s.health.refused = refusedOf(link.conn)
	s.health.watched, _ = link.conn.(dialed.Watched)
	s.nodeRoute.node, _ = link.conn.(dialed.Node)
	s.nodeRoute.reroute = nil
	if d.left > 0 && s.nodeRoute.doubted(s.loop.now) {
		s.nodeRoute.reroute = &dialing{certificate: d.certificate}
	}
	s.failover = &failover{dialing: *d, since: s.loop.server.sys.now()}
	if d.left > 0 {
		s.failover.conn, _ = link.conn.(dialed.Replaceable)
	}
	d.open(s, link.socket, err)
}

// refusedOf returns the function to call if the broker refuses TLS, or nil.
func refusedOf(c net.Conn) func() {
	if node, ok := c.(NodeConn); ok {
		return node.Refused()
	}
	return nil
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

// brokerName says which broker the session is for.
func (s *session) brokerName() string { return s.endpoint.brokerName(s.serverName()) }

// brokerName says which broker a client with a server name gets.
func (e *endpoint) brokerName(serverName string) string {
	switch {
	case e.DialName == nil:
		return e.Broker
	case serverName == "":
		return e.Broker + ": none"
	default:
		return e.Broker + ": " + serverName[:min(len(serverName), maxServerName)]
	}
}

// dialFailed ends a session that has no broker. A session begins with a request, so a client at a spare port is no
// health check, and does want that broker.
func (s *session) dialFailed(err error) {
	if spare, ok := errors.AsType[dialed.SparePortError](err); ok {
		spare.Requested()
	}
	s.end(reasonDial, err)
}

// open lets the bytes flow through the dialed socket, or ends the session.
func (d *dialing) open(s *session, socket reactor.Socket, err error) {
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
	case dialShortage(err):
		s.end(reasonShortage, err)
		return
	case err != nil:
		s.dialFailed(err)
		return
	}
	s.broker.Open(s.loop.reactor, socket, s)
	if err = s.broker.Start(); err != nil {
		s.end(reasonDial, err)
		return
	}
	s.state = stateOpen
	s.times.dialed = s.loop.server.sys.now()
	s.requests.input.at = s.loop.watch.time() // of what came before the broker connection was there
	if s.requests.stall == stallDial {
		s.requests.stall = stallNone
	}
	s.broker.Write(d.requests)
	s.client.AssumeReadable() // The dial may have overtaken the event for the rest of the first request.
	s.advance(&s.requests)
	if s.state != stateEnded {
		// A TLS handshake may have read ahead.
		s.advance(&s.responses)
	}
}

// connect opens a broker connection: PROXY protocol header and TLS included. It runs off the loop.
func (d *dialing) connect(ctx context.Context, s *session, broker string, dial Dial) (link brokerLink, err error) {
	e := s.endpoint
	c, deadline, err := e.overflow.dial(ctx, broker, e.server.opts.Load().DialTimeout, dial)
	if err != nil {
		return link, err
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	link.conn = c
	if e.SendProxy != SendProxyOff {
		if err = sendHeader(ctx, c, e.SendProxy, s.peer, s.local); err != nil {
			_ = c.Close()
			return link, fmt.Errorf("send PROXY protocol header: %w", link.noteClose(err))
		}
	}
	if e.BrokerTLS == nil {
		link.socket, err = reactor.Detach(c, nil)
		return link, err
	}
	name := ""
	if named, ok := c.(NamedConn); ok {
		name = named.ServerName()
	}
	ctx, cancel = context.WithTimeout(ctx, e.server.opts.Load().HandshakeTimeout)
	defer cancel()
	other := make(chan Dial, 1)
	if replaceable, ok := c.(dialed.Replaceable); ok {
		watch := time.AfterFunc(silentHandshake, func() {
			other <- replaceable.AwaitFrozen(ctx)
			cancel()
		})
		defer watch.Stop()
	}

	at := c.RemoteAddr()
	handshakes := acceptance{broker: broker, handshake: true}
	hello := &helloConn{
		ctx:           ctx,
		mayRestart:    func() bool { return d.mayRestart(s) },
		othersSucceed: func() bool { return e.overflow.accepts(handshakes) },
	}
	wire := c
	if socket, ok := c.(tcpConn); ok {
		hello.tcpConn = socket
		wire = hello
	}
	s.departure.handshaking.Store(true)
	link.socket, err = e.brokerHandshake(ctx, wire, name, d.certificate)
	s.departure.handshaking.Store(false)
	if err == nil {
		e.overflow.noteAccepted(handshakes)
		return link, nil
	}
	if hello.restart {
		return brokerLink{}, errRestart
	}

	if len(other) > 0 {
		link.other = <-other
	}
	// A client that has left says nothing about the broker.
	left := errors.Is(ctx.Err(), context.Canceled)
	if refused := refusedOf(c); refused != nil && !left && !link.closedAtOnce(err) {
		refused()
	}
	return link, fmt.Errorf("%v: %w", at, link.noteClose(err))
}

// closedAtOnce reports whether err is a forwarder's refusal that the dialer wants to know of.
func (l *brokerLink) closedAtOnce(err error) bool {
	_, watched := l.conn.(dialed.Watched)
	return watched && tcp.ClosedByPeer(err)
}

// noteClose tells the dialer if err is a forwarder's refusal. It returns err with what the dialer has added.
func (l *brokerLink) noteClose(err error) error {
	if !l.closedAtOnce(err) {
		return err
	}
	if replaceable, ok := l.conn.(dialed.Replaceable); ok {
		l.other = replaceable.Redial
	}
	return l.conn.(dialed.Watched).ClosedAtOnce(err)
}

// brokerHandshake runs the TLS handshake with a broker, as the client where identities are passed on.
func (e *endpoint) brokerHandshake(ctx context.Context, c net.Conn, name string, certificate *tls.Certificate) (reactor.Socket, error) {
	if e.Identities == nil {
		return handshakeAndDetach(ctx, c, PeerBroker, e.BrokerTLS(name))
	}
	config, presented := identity.Present(e.BrokerTLS(name), certificate)
	socket, err := handshakeAndDetach(ctx, c, PeerBroker, config)
	if err != nil {
		return socket, e.explainStandIn(err)
	}
	if err = presented(); err != nil {
		socket.Reset()
	}
	return socket, err
}

// dialShortage reports whether this machine is why a dial failed. An error of several attempts knows that itself.
func dialShortage(err error) bool {
	var shortage ShortageError
	if errors.As(err, &shortage) {
		return shortage.LocalShortage()
	}
	return tcp.LocalShortage(err)
}

// reported reports whether the cause of a failed dial is in the log already.
func reported(err error) bool {
	var r ReportedError
	return errors.As(err, &r) && r.Reported()
}
