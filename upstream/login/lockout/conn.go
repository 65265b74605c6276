// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package lockout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxTurn is how long a broker that does not respond to a login delays the next login.
	maxTurn = 2 * time.Second
	// maxWait bounds the wait for a turn.
	maxWait = 10 * time.Second
	// maxResponse bounds a response during a login that is examined. A refusal has about 100 bytes.
	maxResponse = 64 << 10
)

// conn applies pauses to the logins on one connection of kgo, the repeated ones of KIP-368 included.
//
// It reads the protocol because kgo does not tell a SASL mechanism that the broker has refused it.
// It relies on two habits of kgo: each write begins with a request, and no other request is in
// flight during a login.
type conn struct {
	net.Conn
	guard   *Guard
	address string
	closed  context.Context
	cancel  context.CancelFunc

	mu sync.Mutex
	// secret is that of the last SaslHandshake.
	secret Secret
	// login is nil unless a login has begun, and its outcome is not known yet.
	login *brokerLogin
	// loggedIn says that the connection is in the guard's count.
	loggedIn bool
}

type brokerLogin struct {
	endTurn func()
	// response has what was read since the login's last request, which had this key and version.
	response []byte
	key      kmsg.Key
	version  int16
}

func (c *conn) Write(request []byte) (int, error) {
	head := kbin.Reader{Src: request}
	head.Int32() // the size
	key := kmsg.Key(head.Int16())
	version := head.Int16()
	var err error
	switch key {
	case kmsg.SASLHandshake:
		err = c.handshake()
	case kmsg.SASLAuthenticate:
		err = c.authenticate(version)
	default:
		c.accepted() // kgo sends other requests only after the login has succeeded
	}
	if err != nil {
		return 0, err
	}
	return c.Conn.Write(request)
}

// handshake comes before the mechanism reads its secret, and before it requests a ticket or a token.
func (c *conn) handshake() error {
	secret := c.guard.secret()
	if err := c.withhold(secret); err != nil {
		return err
	}
	secret.state().begin(c.address)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.secret = secret
	c.login = &brokerLogin{endTurn: func() {}, key: kmsg.SASLHandshake}
	return nil
}

// withhold returns an error if the secret is paused for this broker.
func (c *conn) withhold(secret Secret) error {
	paused := secret.paused(c.address)
	if paused == nil {
		return nil
	}
	c.guard.note(paused)
	return cmp.Or(c.guard.passOver(paused), error(paused))
}

// PassOver returns an error if logins at a broker are paused, and kgo should take its request to another broker. A
// dialer calls it first, because kgo may come back to the same broker many times for one request. If no connection is
// logged in, the dial goes on: it may be the only sign that the cluster is up, which readiness depends on.
func (g *Guard) PassOver(address string) error {
	if g.loggedIn.Load() == 0 {
		return nil
	}
	paused := g.secret().paused(address)
	if paused == nil {
		return nil
	}
	g.note(paused)
	return g.passOver(paused)
}

func (g *Guard) passOver(paused *Error) error {
	if paused.secret.state().pausesAll() || !g.hasOtherBroker(paused.secret) {
		return nil
	}
	return brokerError{&net.OpError{Op: "write", Net: "tcp", Err: paused}}
}

// brokerError is about one broker. After a net.OpError, kgo sends the request to the next broker.
type brokerError struct{ op *net.OpError }

func (e brokerError) Error() string { return e.op.Err.Error() }
func (e brokerError) Unwrap() error { return e.op }

// authenticate comes before each step of a login. The first step waits for its turn.
func (c *conn) authenticate(version int16) error {
	c.mu.Lock()
	secret := c.secret
	laterStep := c.login != nil && c.login.key == kmsg.SASLAuthenticate
	if laterStep {
		c.login.response = nil
	}
	c.mu.Unlock()
	if laterStep {
		return nil
	}
	endTurn, err := c.awaitTurn(secret)
	if err != nil {
		return err
	}
	if err := c.withhold(secret); err != nil {
		endTurn()
		return err
	}
	time.AfterFunc(maxTurn, endTurn)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.login = &brokerLogin{endTurn: endTurn, key: kmsg.SASLAuthenticate, version: version}
	return nil
}

// awaitTurn makes logins wait for each other only if their failures can lock the account.
func (c *conn) awaitTurn(secret Secret) (endTurn func(), err error) {
	if !c.guard.mechanism.Lockable {
		return func() {}, nil
	}
	ctx, cancel := context.WithTimeout(c.closed, maxWait)
	defer cancel()
	return secret.state().awaitTurn(ctx)
}

func (c *conn) accepted() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.login == nil {
		return
	}

	c.secret.state().accepted(c.address)
	c.endLogin()
	if !c.loggedIn {
		c.guard.loggedIn.Add(1)
		context.AfterFunc(c.closed, func() { c.guard.loggedIn.Add(-1) })
	}
	c.loggedIn = true
}

// endLogin needs c.mu.
func (c *conn) endLogin() {
	c.login.endTurn()
	c.login = nil
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.login == nil || len(c.login.response) > maxResponse {
		return n, err
	}
	c.login.response = append(c.login.response, b[:n]...)
	switch cause := errorIn(c.login.response, c.login.key, c.login.version); {
	case errors.Is(cause, kerr.SaslAuthenticationFailed):
		c.guard.brokerRefusals.Add(1)
		c.guard.note(c.secret.refused(c.address, cause, c.guard.mechanism.failureOf(cause)))
	case cause != nil:
		c.guard.note(c.secret.failed(c.address, cause))
	case endedByPeer(err):
		c.guard.note(c.secret.failed(c.address, fmt.Errorf("the broker closed the connection during the login: %w", err)))
	default:
		return n, err
	}
	c.endLogin()
	return n, err
}

// endedByPeer reports whether a read has failed because of the broker. kgo cancels a read with a deadline.
func endedByPeer(err error) bool {
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, net.ErrClosed)
}

// errorIn returns the error of a response to SaslHandshake or SaslAuthenticate, if frame has the whole response.
func errorIn(frame []byte, key kmsg.Key, version int16) error {
	r := kbin.Reader{Src: frame}
	if size := r.Int32(); int(size) > len(r.Src) {
		return nil
	}
	r.Int32() // the correlation id
	if key == kmsg.SASLHandshake {
		return kerr.ErrorForCode(r.Int16())
	}
	resp := kmsg.SASLAuthenticateResponse{Version: version}
	if resp.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	if resp.ReadFrom(r.Src) != nil {
		return nil
	}
	err := kerr.ErrorForCode(resp.ErrorCode)
	if err == nil || resp.ErrorMessage == nil {
		return err
	}
	return fmt.Errorf("%w: %s", err, *resp.ErrorMessage)
}

func (c *conn) Close() error {
	c.cancel()
	c.mu.Lock()
	if c.login != nil {
		c.endLogin()
	}
	c.mu.Unlock()
	return c.Conn.Close()
}
