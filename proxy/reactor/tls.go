// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"context"
	"crypto/tls"
	"net"
	"time"
)

// TLS is the TLS side of a connection: crypto/tls over memory instead of a socket. The
// loop puts ciphertext that it read into wire.in and takes ciphertext to send out of
// wire.out. So it encrypts and decrypts without a goroutine for each connection.
type TLS struct {
	conn *tls.Conn
	wire *wire
	// sealed holds encrypted records that the socket has not taken yet.
	sealed backlog
	// pending is set if ciphertext was read ahead, so that a read may return plaintext although the socket is empty.
	pending bool
	// notified is set once close_notify was sent.
	notified bool
	// notice is the length of the close_notify record.
	notice int
	// broken is the error that a read returns after the data in front of it has been read.
	broken error
	// hidden counts the bytes of ciphertext that crypto/tls has taken since it last returned plaintext. They belong to
	// an incomplete record or handshake message, which crypto/tls buffers.
	hidden int
	// updates counts the bytes of responses to key updates that were written since the connection last had no unsent
	// bytes.
	updates int
}

// wire is the net.Conn under crypto/tls. During the handshake, which runs on its own goroutine, wire uses the real
// connection. Afterwards it reads and writes memory.
type wire struct {
	net net.Conn
	in  []byte
	out []byte
	// err is the error that Read returns once in is empty.
	err error
	// taken is how many bytes the last call of readTLS has taken from in.
	taken int
}

// againError says that there is no more ciphertext now. Because it is temporary,
// crypto/tls does not mistake it for the end of the connection (tls.Conn, readFromUntil
// and readRecordOrCCS).
type againError struct{}

func (againError) Error() string   { return "no ciphertext now" }
func (againError) Timeout() bool   { return false }
func (againError) Temporary() bool { return true }

func (w *wire) Read(p []byte) (int, error) {
	switch {
	case len(w.in) > 0:
		n := copy(p, w.in)
		w.in = w.in[n:]
		w.taken += n
		return n, nil
	case w.net != nil:
		return w.net.Read(p)
	case w.err != nil:
		return 0, w.err
	default:
		return 0, againError{}
	}
}

// Write always takes all bytes, because crypto/tls cannot continue after a failed write. sealedPiece bounds how much is
// written at a time.
func (w *wire) Write(p []byte) (int, error) {
	if w.net != nil {
		return w.net.Write(p)
	}
	w.out = append(w.out, p...)
	return len(p), nil
}

// Close is called by crypto/tls when a handshake's context ends.
func (w *wire) Close() error {
	if w.net != nil {
		return w.net.Close()
	}
	return nil
}

func (w *wire) LocalAddr() net.Addr              { return nil }
func (w *wire) RemoteAddr() net.Addr             { return nil }
func (w *wire) SetDeadline(time.Time) error      { return nil }
func (w *wire) SetReadDeadline(time.Time) error  { return nil }
func (w *wire) SetWriteDeadline(time.Time) error { return nil }

// Handshake runs a TLS handshake over c. side is tls.Server or tls.Client, and prefix holds bytes that were already
// read from c. Handshake blocks, at most until ctx ends, so a loop must not call it. Pass the result to Detach: it
// keeps the bytes that the handshake has read ahead. If the handshake fails, c is closed, and the error of crypto/tls
// is returned.
func Handshake(ctx context.Context, c net.Conn, prefix []byte, side func(net.Conn, *tls.Config) *tls.Conn, config *tls.Config) (*TLS, error) {
	w := &wire{net: c, in: prefix}
	if !config.DynamicRecordSizingDisabled {
		// Always send large records, because small ones only cost more CPU time in bulk transfers.
		config = config.Clone()
		config.DynamicRecordSizingDisabled = true
	}
	t := &TLS{conn: side(w, config), wire: w, pending: true}
	if err := t.conn.HandshakeContext(ctx); err != nil {
		_ = c.Close()
		return nil, err
	}
	return t, nil
}
