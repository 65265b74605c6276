// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"tiergate/internal/identity"
	"tiergate/internal/tcp"
	"tiergate/proxy/reactor"
)

// ProxyProtocol says whether connections to an endpoint begin with a header that tells
// the client's address (the PROXY protocol, versions 1 and 2, of HAProxy).
type ProxyProtocol uint8

const (
	// ProxyProtocolOff treats such a header as an invalid frame.
	ProxyProtocolOff ProxyProtocol = iota
	// ProxyProtocolOptional reads a header if there is one. Use it only on ports that clients cannot reach except
	// through the load balancer, because any peer can claim any address.
	ProxyProtocolOptional
	// ProxyProtocolRequired refuses connections without a header.
	ProxyProtocolRequired
)

// SendProxy is the version of the PROXY protocol header that brokers are sent, before
// anything else.
type SendProxy uint8

const (
	// SendProxyOff sends none.
	SendProxyOff SendProxy = 0
	// SendProxyV1 sends the readable form.
	SendProxyV1 SendProxy = 1
	// SendProxyV2 sends the binary form.
	SendProxyV2 SendProxy = 2
)

// arrival is a connection between accept and its session.
type arrival struct {
	endpoint *endpoint
	conn     net.Conn
	// peer is the client's address, as the PROXY protocol tells it where it is used;
	// local is the address that the client connected to.
	peer, local net.Addr
	// prefix are bytes that were read behind a PROXY protocol header.
	prefix []byte
	// socket is what the session gets.
	socket reactor.Socket
	// subject is the client's, and certificate what the broker gets, where the endpoint has Identities.
	subject     identity.Subject
	certificate *tls.Certificate
}

// admit gives an accepted connection to a loop, after its PROXY protocol header and its
// TLS handshake where the endpoint has those.
func (e *endpoint) admit(a *arrival) {
	if e.ProxyProtocol == ProxyProtocolOff { // else the client is not known yet
		if err := e.server.admission.precheck(a.peer); err != nil {
			resetConn(a.conn)
			e.refuse(a, err)
			return
		}
	}
	if conn, ok := a.conn.(*net.TCPConn); ok {
		// NoDelay is Go's default. A peer that left already makes this fail; its session
		// will find out.
		_ = conn.SetKeepAliveConfig(tcp.ClientKeepAlive())
	}
	if e.TLS == nil && e.ProxyProtocol == ProxyProtocolOff {
		var err error
		a.socket, err = reactor.Detach(a.conn, nil)
		e.assign(a, err)
		return
	}
	ctx, cancel := context.WithCancelCause(e.server.ctx)
	receive := func() {
		e.receive(ctx, a)
		cancel(nil)
	}
	if !e.server.pending.enter(ctx, a, cancel) || !e.server.receiving(receive) {
		cancel(nil)
		e.server.pending.leave(a)
		resetConn(a.conn)
	}
}

// receive prepares an arrival for its session, off the loops. All steps together may take ClientHandshakeTimeout.
func (e *endpoint) receive(ctx context.Context, a *arrival) {
	ctx, cancel := context.WithTimeout(ctx, e.server.opts.Load().ClientHandshakeTimeout)
	defer cancel()
	conn := a.conn
	stop := context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	err := e.server.recovered(func() error { return a.negotiate(ctx) })
	e.server.pending.leave(a)
	if err != nil {
		if cause := context.Cause(ctx); errors.Is(cause, errManyPending) || errors.Is(cause, errLargePending) {
			err = cause
		}
		if ctx.Err() != nil {
			resetOn(conn)
		}
		_ = conn.Close()
	}
	e.assign(a, err)
}

// negotiate reads the PROXY protocol header and runs the TLS handshake. On success a.socket has
// the descriptor, and a.conn is closed.
func (a *arrival) negotiate(ctx context.Context) (err error) {
	if a.endpoint.ProxyProtocol != ProxyProtocolOff {
		if err := a.readHeader(); err != nil {
			return fmt.Errorf("PROXY protocol: %w", err)
		}
	}
	if a.endpoint.TLS == nil {
		a.socket, err = reactor.Detach(a.conn, nil)
		return err
	}
	if err := a.awaitFirstByte(); err != nil {
		return err
	}
	a.followReload()
	c := &handshakeConn{Conn: a.conn, a: a, ctx: ctx}
	defer c.releaseSlot()
	if err := c.takeSlot(); err != nil {
		return err
	}
	config, identities := a.endpoint.TLS(), a.endpoint.Identities
	if identities != nil {
		config = identities.Guard(config, &a.subject)
	}
	a.socket, err = handshake(ctx, c, a.prefix, PeerClient, config)
	a.prefix = nil
	if err != nil || identities == nil {
		return err
	}
	// The slot is still taken, so MaxHandshakes bounds the issuing too.
	if a.certificate, err = identities.Certificate(a.subject); err != nil {
		a.socket.Reset()
	}
	return err
}

// awaitFirstByte waits for the client's first byte and keeps it: a client that has sent nothing yet
// costs no more than a goroutine.
func (a *arrival) awaitFirstByte() error {
	if len(a.prefix) > 0 {
		return nil
	}
	first, err := a.more(make([]byte, 0, 1), 1)
	switch {
	case err == nil:
		a.prefix = first
		return nil
	case peerClosed(err):
		return errSilent
	}
	return fmt.Errorf("waiting for the client's first bytes: %w", err)
}

// followReload gives a client that has been silent during a reload the new certificates and the new broker.
func (a *arrival) followReload() {
	now := a.endpoint.socket.endpoint.Load()
	if now.TLS != nil && now.ProxyProtocol == a.endpoint.ProxyProtocol {
		a.endpoint = now
	}
}

// read waits for bytes of the client.
func (a *arrival) read(b []byte) (int, error) {
	return a.endpoint.server.pending.awaiting(a, a.conn.Read, b)
}

// handshakeConn is the connection of an arrival during its TLS handshake. It holds a handshake slot while it
// computes, and releases the slot while it waits for the client. Otherwise a few clients that stop in mid-handshake
// would lock all others out.
type handshakeConn struct {
	net.Conn
	a     *arrival
	ctx   context.Context
	slots *handshakeSlots // not nil while it has a slot
	// signed is true once the client was sent something. Most of the computation is then done.
	signed bool
}

// Write is called by crypto/tls once the certificate's signature is computed.
func (c *handshakeConn) Write(b []byte) (int, error) {
	c.signed = true
	return c.Conn.Write(b)
}

// Close is called by crypto/tls. If the handshake timed out or tiergate is stopping, Close resets the connection,
// so that the client tries again.
func (c *handshakeConn) Close() error {
	if c.ctx.Err() != nil {
		resetOn(c.Conn)
	}
	return c.Conn.Close()
}

// Read gives the slot back until bytes are there.
func (c *handshakeConn) Read(b []byte) (int, error) {
	c.releaseSlot()
	n, err := c.a.read(b)
	if slotErr := c.takeSlot(); slotErr != nil {
		return n, slotErr
	}
	return n, err
}

// SyscallConn is for reactor.Detach.
func (c *handshakeConn) SyscallConn() (syscall.RawConn, error) {
	raw, ok := c.Conn.(syscall.Conn)
	if !ok {
		return nil, fmt.Errorf("connection of type %T has no descriptor", c.Conn)
	}
	return raw.SyscallConn()
}

func (c *handshakeConn) takeSlot() error {
	slots := &c.a.endpoint.server.pending.slots
	queue := &slots.beginning
	if c.signed {
		queue = &slots.signed
	}
	if err := slots.take(c.ctx, queue, shareOf(c.a.peer)); err != nil {
		return err
	}
	c.slots = slots
	return nil
}

func (c *handshakeConn) releaseSlot() {
	if c.slots != nil {
		c.slots.give()
		c.slots = nil
	}
}

// assign gives the socket to the next loop, or refuses the client for err.
func (e *endpoint) assign(a *arrival, err error) {
	if err == nil {
		err = e.server.admit(a.peer)
		if err != nil {
			a.socket.Reset()
		}
	}
	if err != nil {
		e.refuse(a, err)
		return
	}
	a.conn = nil
	l := e.server.pick()
	l.post(func() { newSession(l, a) })
}

// resetConn resets a connection that gets no session. A client mistakes an ordinary close before the first response
// for missing TLS or wrong credentials, and franz-go then gives up.
func resetConn(c net.Conn) {
	resetOn(c)
	_ = c.Close()
}

// resetOn makes a later Close of the connection send a TCP reset.
func resetOn(c net.Conn) {
	if conn, ok := c.(*net.TCPConn); ok {
		_ = conn.SetLinger(0)
	}
}

// refuse counts a connection that got no session, and logs the reason at a limited rate.
func (e *endpoint) refuse(a *arrival, err error) {
	why := refusalHandshake
	switch {
	case e.server.ctx.Err() != nil:
		return
	case errors.Is(err, errSilent):
		e.server.log.Debug("connection closed before sending any data", "listener", e.Listener, "client", a.peer.String())
		return
	case errors.Is(err, errTooManySessions):
		why = refusalSessions
	case errors.Is(err, errTooManyOfClient):
		why = refusalClient
	case errors.Is(err, errManyPending), errors.Is(err, errLargePending):
		why = refusalPending
	case tcp.LocalShortage(err):
		why = refusalShortage
	case errors.Is(err, identity.ErrDenied):
		why = refusalIdentityDenied
	case errors.Is(err, identity.ErrUnavailable):
		why = refusalIdentityUnavailable
	}
	e.server.metrics.refused.WithLabelValues(why).Inc()
	if n, ok := e.warnings.allow(); ok {
		e.server.log.Warn("client connection refused", "listener", e.Listener, "client", a.peer.String(), "error", err, "suppressed", n)
	}
}

// errSilent is nearly always a health check.
var errSilent = errors.New("connection closed before sending any data")

// handshake runs a TLS handshake over c, off the loops, and detaches the socket from c. It always closes c. prefix
// holds the bytes that were already read from c.
func handshake(ctx context.Context, c net.Conn, prefix []byte, with Peer, config *tls.Config) (reactor.Socket, error) {
	side := tls.Server
	if with == PeerBroker {
		side = tls.Client
	}
	layer, err := reactor.Handshake(ctx, c, prefix, side, config)
	if err != nil {
		return reactor.Socket{}, fmt.Errorf("TLS handshake: %w", ExplainTLS(with, err))
	}
	return reactor.Detach(c, layer)
}
