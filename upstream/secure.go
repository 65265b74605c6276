// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"tiergate/internal/input/tlsgroup"
	"tiergate/internal/tcp"
	"tiergate/upstream/login"
)

// Security is how brokers are spoken to. The zero value is plaintext without SASL.
type Security struct {
	// TLS gives the configuration for the next handshake of the service client with the
	// host that was dialed; nil is plaintext. Sessions do their own handshakes. It is
	// called concurrently, and may give a new configuration after a reload.
	TLS func(serverName string) *tls.Config
	// Explain puts the error of a handshake into plain words. Default: it stays as it is.
	Explain func(err error) error
	// Names are what errors call these settings. Default: the keys of a configuration.
	Names login.Names
	// HandshakeTimeout bounds one handshake of the service client.
	HandshakeTimeout time.Duration
	// SASL is how the service client authenticates; nil: not at all.
	SASL *login.SASL
	// Preamble is what each connection of the service client begins with, before TLS: a
	// header of the PROXY protocol, for what is in front of the brokers.
	Preamble []byte
}

// Conn is a dialed connection. It is a syscall.Conn of a TCP socket with TCP_NODELAY and keepalive on.
type Conn interface {
	net.Conn
	// ServerName is the host that was dialed, as configured or as the broker advertises it.
	ServerName() string
	// Refused returns what to call if TLS with the broker fails: it counts the node as one that cannot be
	// reached. It is nil where no node was dialed.
	Refused() func()
}

var _ Conn = (*brokerConn)(nil)

// socket has the methods of a *net.TCPConn that the proxy needs.
type socket interface {
	net.Conn
	syscall.Conn
	SetLinger(seconds int) error
}

type brokerConn struct {
	socket
	serverName string
	route
	// begun is set once a Kafka frame has arrived.
	begun atomic.Bool
}

func (c *brokerConn) ServerName() string { return c.serverName }
func (*brokerConn) Refused() func()      { return nil }

// secure makes a dialed connection one that the service client can speak Kafka on. It
// closes conn when it fails.
func (d *dialer) secure(ctx context.Context, conn net.Conn) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.opts.HandshakeTimeout)
	defer cancel()
	broker := conn.(*brokerConn)
	mistake := fmt.Sprintf("it may require TLS (%s)", d.opts.Names.TLS)
	if d.opts.TLS != nil {
		mistake = "it may have no TLS on this port" + tlsgroup.Hint(d.opts.Names.Groups)
	}
	conn = d.unconfirmed(conn, broker, mistake)
	if err := sendPreamble(ctx, conn, d.opts.Preamble); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("%s: %w", broker.address, err)
	}
	if d.opts.TLS == nil {
		return conn, nil
	}

	secured := tls.Client(conn, d.opts.TLS(broker.serverName))
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		if refused, ok := errors.AsType[brokerDialError](err); ok {
			return nil, refused.Err
		}
		if isTLSAlert(err) {
			d.contacts.Add(1)
		}
		err = fmt.Errorf("%s: TLS handshake: %w", broker.address, d.opts.Explain(err))
		d.health.unanswered(broker.route, err)
		return nil, err
	}
	// A forwarder that ends TLS finds out only now that its broker is down.
	return d.unconfirmed(alertedConn{secured, func() { d.responded(broker) }}, broker, ""), nil
}

// responded notes a response on a connection of tiergate's own.
func (d *dialer) responded(conn *brokerConn) {
	d.contacts.Add(1)
	d.health.responded(conn)
}

// unconfirmed reports the frames on a connection, and makes a close without a response count like a refused dial.
// mistake is the wrong setting that would cause such a close too, if there is one.
func (d *dialer) unconfirmed(conn net.Conn, broker *brokerConn, mistake string) net.Conn {
	refused := func(err error) error {
		causes := closeCauses
		if mistake != "" && d.health.reachedAt.Load() == nil {
			causes = "if the broker is running, " + mistake
		}
		err = fmt.Errorf("%s: %w; %s", broker.address, err, causes)
		d.health.unanswered(broker.route, err)
		return brokerDialError{&net.OpError{Op: "dial", Net: "tcp", Err: err}}
	}
	return &tcp.Unconfirmed{Conn: conn, Confirmed: func() { d.responded(broker) }, Refused: refused}
}

// closeCauses is for a connection that was closed without a response. Other connections cannot tell the two causes
// apart, because they have worked until the moment at which a broker dies.
const closeCauses = "a load balancer or port forward may have no broker behind it, or the broker may be at max.connections.per.ip"

// alertedConn reports the alert with which a broker refuses a certificate after a handshake of TLS 1.3. With client
// identities, sessions need no certificate of tiergate's, but its own client can then get no frame. So this alert is the
// one thing that stands in for a response.
type alertedConn struct {
	net.Conn
	alerted func()
}

func (c alertedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if isTLSAlert(err) {
		c.alerted()
	}
	return n, err
}

// isTLSAlert reports whether the peer has ended TLS with an alert.
func isTLSAlert(err error) bool {
	remote, ok := errors.AsType[*net.OpError](err)
	return ok && remote.Op == "remote error"
}

func sendPreamble(ctx context.Context, conn net.Conn, preamble []byte) error {
	if len(preamble) == 0 {
		return nil
	}
	deadline, _ := ctx.Deadline()
	if err := conn.SetWriteDeadline(deadline); err != nil {
		return err
	}
	if _, err := conn.Write(preamble); err != nil {
		return err
	}
	return conn.SetWriteDeadline(time.Time{})
}

// explainer puts the errors of brokers that refuse the service client into plain words.
func (c *connector) explainer() login.Explainer {
	return login.Explainer{Names: c.opts.Names, Plaintext: c.opts.TLS == nil, SASL: c.opts.SASL, TLS: c.opts.Explain}
}

// Security returns how the service client connects to brokers.
func (c *connector) Security() Security { return c.opts.Security }

// Principal says who the service client is to brokers, and where that is set.
func (c *connector) Principal() string { return c.explainer().Principal() }
