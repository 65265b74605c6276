// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
)

// Encrypted reports whether the connection has TLS.
func (c *Conn) Encrypted() bool { return c.tls != nil }

// UpdatesKeys reports whether the connection has TLS 1.3, in which a peer can update its keys.
func (c *Conn) UpdatesKeys() bool {
	return c.tls != nil && c.tls.conn.ConnectionState().Version == tls.VersionTLS13
}

// ServerName returns the name that the client of a TLS handshake wanted (SNI); empty without one.
func (c *Conn) ServerName() string {
	if c.tls == nil {
		return ""
	}
	return c.tls.conn.ConnectionState().ServerName
}

// Cost returns how many bytes of ciphertext the last Read has consumed, which can be far more than the plaintext that
// it returned. Without TLS, Cost returns 0.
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
			w.in = nil // crypto/tls has consumed all ciphertext.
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
			w.in = in[:m:m] // The rest of the array belongs to the loop.
		case n > 0:
			// Keep the error for the next call, because crypto/tls does not repeat every error.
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
	// Another session uses the loop's buffer next, so copy the remaining ciphertext. Some remains only if p is small,
	// or if the peer sends mostly key updates.
	w.in = bytes.Clone(w.in)
	c.tls.pending = true
	return n, nil
}

// maxRecord exceeds the plaintext of one TLS record (2^14 bytes, RFC 8446, 5.1), and so also what crypto/tls can hold
// back of an incomplete record. readTLS leaves this much room in p when it reads ciphertext. All plaintext then fits
// into p, and no ciphertext has to be kept.
const maxRecord = 17 << 10

// A peer may send key updates without end, 16 for each byte of data (maxUselessRecords in crypto/tls), and request a
// response to each. Two limits contain that. One call of readTLS consumes little more than maxTaken bytes, and Cost
// reports them, so that other connections get their turn. And if the peer does not read the responses, reading fails
// once maxKeyUpdates bytes are waiting for it.
const (
	// maxTaken exceeds what a read of ordinary records consumes.
	maxTaken      = 4 * ReadSize
	maxKeyUpdates = 64 << 10
)

// ErrTLS is returned by a read if the peer's records cannot be decrypted or parsed. An alert from the peer is returned
// as an error of crypto/tls instead: see IsAlert.
var ErrTLS = errors.New("TLS is broken")

var errKeyUpdates = fmt.Errorf("%w: the peer requests key updates and does not read them", ErrTLS)

// sendKeyUpdates sends the records that crypto/tls has written during a read. They are responses to key updates, or an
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

// encrypt returns the ciphertext of p. The result points into a buffer of the loop, and is valid only until the next
// call.
func (c *Conn) encrypt(p []byte) []byte {
	l, w := c.loop, c.tls.wire
	w.out = l.cipherOut[:0]
	// This fails only after an alert, which the next read reports.
	_, _ = c.tls.conn.Write(p)
	out := w.out
	w.out = nil
	if cap(out) <= maxCipherOut {
		l.cipherOut = out
	}
	return out
}

// maxCipherOut is the largest buffer for ciphertext that a loop keeps.
const maxCipherOut = 2 * sealedPiece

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

// sealedPiece is how much plaintext is encrypted at a time. If the socket does not take a whole piece, the rest of the
// piece waits as records, and all later bytes wait as plaintext. So a large response is in memory only once.
const sealedPiece = LongReadSize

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
