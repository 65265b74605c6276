// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tcp

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"syscall"
)

// ErrClosedAtOnce is how a forwarder refuses a connection. Docker's ports, load balancers and service meshes accept
// first, and find out only then that the broker is down. A broker at a connection limit does the same, so the text
// names no cause.
var ErrClosedAtOnce = errors.New("the connection was accepted and then closed without a response")

// ClosedByPeer reports whether a read or write failed because the peer has closed or reset the connection.
func ClosedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// Unconfirmed is a connection that counts as dialed only when its first byte arrives. If the peer closes it earlier,
// reads and writes fail as a refused dial does. kgo then tries another broker, whereas io.EOF would make it give up.
type Unconfirmed struct {
	net.Conn
	// Confirmed is called whenever bytes of Kafka frames arrive. It may be nil.
	Confirmed func()
	// Refused gets an error that wraps ErrClosedAtOnce, and returns the error of the dial.
	Refused func(error) error

	begun, kafka atomic.Bool
}

func (c *Unconfirmed) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && !c.begun.Swap(true) {
		// The first response is small, so its size field begins with 0. Neither TLS nor HTTP does.
		c.kafka.Store(b[0] == 0)
	}
	if n > 0 && c.kafka.Load() && c.Confirmed != nil {
		c.Confirmed()
	}
	return n, c.explain(err)
}

func (c *Unconfirmed) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	return n, c.explain(err)
}

func (c *Unconfirmed) explain(err error) error {
	if c.begun.Load() || !ClosedByPeer(err) {
		return err
	}

	cause := ErrClosedAtOnce
	if errors.Is(err, syscall.ECONNRESET) {
		// After a reset, kgo tries an older ApiVersions request, which some brokers need. The text stays the same.
		cause = fmt.Errorf("%w%.0w", cause, syscall.ECONNRESET)
	}
	return &net.OpError{Op: "dial", Net: "tcp", Err: c.Refused(cause)}
}
