// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"tiergate/internal/identity"
	"tiergate/internal/tcp"
	"tiergate/proxy/reactor"
)

// Dial opens the broker side of a session. It is called concurrently, off the loops, and may block
// until ctx ends. The connection must be a *net.TCPConn, or embed one: the proxy takes its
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

// dial opens the broker connection off the loop. certificate is for Endpoint.Identities.
func (s *session) dial(certificate *tls.Certificate) {
	name := s.serverName()
	var socket reactor.Socket
	var refused func()
	s.offLoop(s.opts().DialTimeout, func(ctx context.Context) (err error) {
		socket, refused, err = s.endpoint.dialBroker(ctx, s.peer, s.local, name, certificate)
		return err
	}, func(err error) {
		s.brokerRefused = refused
		s.dialed(socket, err)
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

// brokerName says which broker the session is for.
func (s *session) brokerName() string {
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
	case dialShortage(err):
		s.end(reasonShortage, err)
		return
	case err != nil:
		s.end(reasonDial, err)
		return
	}
	s.broker.Open(s.loop.reactor, socket, s)
	if err = s.broker.Start(); err != nil {
		s.end(reasonDial, err)
		return
	}
	s.state = stateOpen
	s.requests.input.at = s.loop.watch.time() // of what came before the broker connection was there
	s.requests.stall = stallNone
	s.advance(&s.requests)
	if s.state != stateEnded {
		// A TLS handshake may have read ahead.
		s.advance(&s.responses)
	}
}

// dialBroker opens a broker connection: PROXY protocol header and TLS included. refused is what to
// call if the broker refuses TLS later; it may be nil.
func (e *endpoint) dialBroker(ctx context.Context, peer, local net.Addr, serverName string, certificate *tls.Certificate) (
	socket reactor.Socket, refused func(), err error,
) {
	dial := e.Dial
	if e.DialName != nil {
		dial = func(ctx context.Context) (net.Conn, error) { return e.DialName(ctx, serverName) }
	}
	c, err := dial(ctx)
	if err != nil {
		return socket, nil, err
	}
	if e.SendProxy != SendProxyOff {
		if err = sendHeader(ctx, c, e.SendProxy, peer, local); err != nil {
			_ = c.Close()
			return socket, nil, fmt.Errorf("send PROXY protocol header: %w", err)
		}
	}
	if e.BrokerTLS == nil {
		socket, err = reactor.Detach(c, nil)
		return socket, nil, err
	}
	if node, ok := c.(NodeConn); ok {
		refused = node.Refused()
	}
	name := ""
	if named, ok := c.(NamedConn); ok {
		name = named.ServerName()
	}
	ctx, cancel := context.WithTimeout(ctx, e.server.opts.Load().HandshakeTimeout)
	defer cancel()
	at := c.RemoteAddr()
	if socket, err = e.brokerHandshake(ctx, c, name, certificate); err != nil {
		// A client that has left says nothing about the broker.
		if refused != nil && !errors.Is(ctx.Err(), context.Canceled) {
			refused()
		}
		return socket, nil, fmt.Errorf("%v: %w", at, err)
	}
	return socket, refused, nil
}

// brokerHandshake runs the TLS handshake with a broker, as the client where identities are passed on.
func (e *endpoint) brokerHandshake(ctx context.Context, c net.Conn, name string, certificate *tls.Certificate) (reactor.Socket, error) {
	if e.Identities == nil {
		return handshake(ctx, c, nil, PeerBroker, e.BrokerTLS(name))
	}
	config, presented := identity.Present(e.BrokerTLS(name), certificate)
	socket, err := handshake(ctx, c, nil, PeerBroker, config)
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
