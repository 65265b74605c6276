// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
)

// Encrypted reports whether the connection has TLS.
func (c *Conn) Encrypted() bool { return c.tls != nil }

// ServerName returns the name that the client of a TLS handshake wanted (SNI); empty without one.
func (c *Conn) ServerName() string {
	if c.tls == nil {
		return ""
	}
	return c.tls.conn.ConnectionState().ServerName
}

// Cost returns how many bytes the last Read has taken from the socket, where that may be far
// more than it gave: with TLS. It is 0 without.
func (c *Conn) Cost() int {
	if c.tls == nil {
		return 0
	}
	return c.tls.wire.taken
}

// readTLS fills p with plaintext, like Read.
func (c *Conn) readTLS(p []byte) (n int, err error) {
	w := c.tls.wire
	w.taken = 0
	for n < len(p) && w.taken <= maxTaken {
		before := w.taken
		m, err := 0, c.tls.broken
		if err == nil {
			m, err = c.tls.conn.Read(p[n:])
		}
		n += m
		c.tls.hidden += w.taken - before
		if m > 0 {
			c.tls.hidden = 0
		}
		if err := c.sendKeyUpdates(); err != nil {
			c.ended, c.tls.pending = true, false
			return 0, err
		}
		switch {
		case err == nil:
		case errors.Is(err, againError{}):
			w.in = nil // all was taken
			if !c.readable {
				c.tls.pending = false
				return n, nil
			}
			room := len(p) - n - maxRecord
			if n > 0 && room < maxRecord {
				// The rest of the socket's bytes are for the next call.
				return n, nil
			}
			in := c.loop.cipherIn
			m, err := c.readRaw(in[:min(max(room, maxRecord), len(in))])
			if err != nil {
				w.err = io.EOF
				if !errors.Is(err, ErrClosed) {
					w.err = err
				}
			}
			w.in = in[:m:m] // the rest of the array is the loop's
		case n > 0:
			// It is for the next call: crypto/tls does not return every error again.
			c.tls.broken = err
			w.in = nil
			c.tls.pending = true
			return n, nil
		default:
			c.ended, c.tls.pending = true, false
			if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
				return 0, ErrClosed
			}
			if w.err == nil && !IsAlert(err) {
				return 0, fmt.Errorf("%w: %w", ErrTLS, err)
			}
			return 0, fmt.Errorf("TLS: %w", err)
		}
	}
	// The loop's buffer is another session's next. Only a small p, or a peer that sends
	// little but key updates, leaves something.
	w.in = bytes.Clone(w.in)
	c.tls.pending = true
	return n, nil
}

// maxRecord is more than the plaintext of a TLS record has (RFC 8446, 5.1: 2^14 bytes): what
// crypto/tls may hold back of an unfinished record. So much room is left in p when
// ciphertext is read: then all of it goes into p, and nothing is left to be kept.
const maxRecord = 17 << 10

// A peer may send key updates without end, 16 for each byte of data (crypto/tls,
// maxUselessRecords), and request a response to each. So one call of readTLS takes little more
// than maxTaken bytes, which Cost returns, for the sake of other connections; and reading fails
// when the peer does not read the responses and maxKeyUpdates bytes wait for it.
const (
	// maxTaken is more than a read takes that gives what it can.
	maxTaken      = 4 * ReadSize
	maxKeyUpdates = 64 << 10
)

// ErrTLS is what reading ends in when the peer's records cannot be read on. An alert is an
// error of crypto/tls instead; see IsAlert.
var ErrTLS = errors.New("TLS is broken")

var errKeyUpdates = fmt.Errorf("%w: the peer requests key updates and does not read them", ErrTLS)

// sendKeyUpdates sends what reading has made crypto/tls write: responses to key updates, or an
// alert.
func (c *Conn) sendKeyUpdates() error {
	w := c.tls.wire
	if len(w.out) == 0 {
		return nil
	}
	if !c.HasUnsent() {
		c.tls.updates = 0
	}
	c.tls.updates += len(w.out)
	c.writeSealed(w.out, c.loop.sys.Send)
	w.out = nil
	if c.HasUnsent() && c.tls.updates > maxKeyUpdates {
		return errKeyUpdates
	}
	return nil
}

// IsAlert reports whether reading or a handshake failed because the peer ended TLS with an alert.
func IsAlert(err error) bool {
	var remote *net.OpError
	return errors.As(err, &remote) && remote.Op == "remote error"
}

// encrypt returns the ciphertext of p, in a buffer of the loop that the next call uses
// again.
func (c *Conn) encrypt(p []byte) []byte {
	l, w := c.loop, c.tls.wire
	w.out = l.cipherOut[:0]
	// It fails only after an alert, which reading reports.
	_, _ = c.tls.conn.Write(p)
	out := w.out
	w.out = nil
	if cap(out) <= maxCipherOut {
		l.cipherOut = out
	}
	return out
}

// maxCipherOut is the largest buffer for ciphertext that a loop keeps.
const maxCipherOut = 256 << 10

// notifyClose sends close_notify once.
func (c *Conn) notifyClose() {
	if c.tls == nil || c.tls.notified {
		return
	}
	c.tls.notified = true
	_ = c.tls.conn.CloseWrite()
	c.tls.notice = len(c.tls.wire.out)
	c.writeSealed(c.tls.wire.out, c.loop.sys.Send)
	c.tls.wire.out = nil
}

// sealedPiece is how much plaintext is encrypted at a time. What the socket does not take
// of it waits as records; what comes after waits as plaintext, so that a large response
// is in memory once.
const sealedPiece = 64 << 10

// writeSealed gives records to the socket, after those that wait.
func (c *Conn) writeSealed(p []byte, send func(fd int, p []byte) (int, error)) {
	if c.shut {
		return
	}
	n := 0
	if c.tls.sealed.len() == 0 && c.writable {
		n = c.push(p, send)
	}
	if n < len(p) && !c.shut {
		c.tls.sealed.add(p[n:])
	}
}

// flushSealed writes the records that wait.
func (c *Conn) flushSealed() {
	sealed := &c.tls.sealed
	if sealed.len() == 0 || !c.writable {
		return
	}
	n := c.push(sealed.front(), c.loop.sys.Send)
	if !c.shut {
		sealed.drop(n)
	}
}
