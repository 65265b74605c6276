// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package upstream

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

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

// Conn is a dialed connection. It embeds a *net.TCPConn with TCP_NODELAY and keepalive on.
type Conn interface {
	net.Conn
	// ServerName is the host that was dialed, as configured or as the broker advertises it.
	ServerName() string
	// Refused returns what to call if TLS with the broker fails: it counts the node as one that cannot be
	// reached. It is nil where no node was dialed.
	Refused() func()
}

var _ Conn = (*brokerConn)(nil)

type brokerConn struct {
	*net.TCPConn
	serverName string
	refused    func()
	route
}

func (c *brokerConn) ServerName() string { return c.serverName }
func (c *brokerConn) Refused() func()    { return c.refused }

// secure makes a dialed connection one that the service client can speak Kafka on. It
// closes conn when it fails.
func (d *dialer) secure(ctx context.Context, conn net.Conn, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.opts.HandshakeTimeout)
	defer cancel()
	broker := conn.(*brokerConn)
	conn = d.unconfirmed(broker)
	if err := sendPreamble(ctx, conn, d.opts.Preamble); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	if d.opts.TLS == nil {
		return conn, nil
	}
	secured := tls.Client(conn, d.opts.TLS(broker.serverName))
	// The successful dial has just cleared the failures of this address. So a TLS failure is recorded under a
	// separate key, where it shows in error messages but blocks no dial.
	note := address + " TLS"
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		if refused, ok := errors.AsType[brokerDialError](err); ok {
			return nil, refused.Err
		}
		err = fmt.Errorf("%s: TLS handshake: %w", address, d.opts.Explain(err))
		d.failed.remember(note, err)
		return nil, err
	}
	d.failed.forget(note)
	d.reached()
	return secured, nil
}

// unconfirmed makes a connection that is closed without a response count like one that was refused.
func (d *dialer) unconfirmed(conn *brokerConn) net.Conn {
	note := conn.address + " closed" // Like a TLS failure, it blocks no dial.
	confirmed := func() {
		d.failed.forget(note)
		if d.opts.TLS == nil {
			d.reached()
		}
	}
	refused := func(err error) error {
		err = fmt.Errorf("%s: %w", conn.address, err)
		switch {
		case d.reachedAt.Load() != nil: // The settings have worked.
		case d.opts.TLS == nil:
			err = fmt.Errorf("%w; if the broker is running, it may require TLS (%s)", err, d.opts.Names.TLS)
		default:
			err = fmt.Errorf("%w; if the broker is running, it may have no TLS on this port", err)
		}
		d.failed.remember(note, err)
		d.prefer.avoid(conn.route)
		return brokerDialError{&net.OpError{Op: "dial", Net: "tcp", Err: err}}
	}
	return &tcp.Unconfirmed{Conn: conn, Confirmed: confirmed, Refused: refused}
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
func (c *Cluster) explainer() login.Explainer {
	return login.Explainer{Names: c.opts.Names, Plaintext: c.opts.TLS == nil, SASL: c.opts.SASL, TLS: c.opts.Explain}
}

// Principal says who the service client is to brokers, and where that is set.
func (c *Cluster) Principal() string { return c.explainer().Principal() }
