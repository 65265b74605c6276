// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// ErrClosed is returned by a read after the peer has closed its direction.
var ErrClosed = errors.New("closed by the peer")

// isErrno is errors.Is for EAGAIN and EINTR. Many reads find nothing, and errors.Is would compare their errors by
// reflection.
func isErrno(err error, want unix.Errno) bool {
	if errno, ok := err.(unix.Errno); ok { //nolint:errorlint // Wrapped errors follow below.
		return errno == want
	}
	return err != nil && errors.Is(err, want)
}

// Read fills p from the connection. It returns 0 and a nil error if no bytes are available now. After ErrClosed or any
// other error, nothing more can be read.
func (c *Conn) Read(p []byte) (int, error) {
	if c.tls != nil {
		return c.readTLS(p)
	}
	n, err := c.readRaw(p)
	c.ended = err != nil
	return n, err
}

// readRaw reads from the socket.
func (c *Conn) readRaw(p []byte) (int, error) {
	for {
		c.loop.counts.Reads++
		n, err := c.loop.sys.Receive(c.fd, p)
		if isErrno(err, unix.EINTR) {
			continue
		}
		if n, err = c.received("read", n, err); n > 0 {
			c.consumed(n)
			if n < len(p) {
				c.awaitEvent()
			}
		}
		return n, err
	}
}

// consumed counts n bytes that have left the socket. Once the bytes that a peek has counted are gone, no further call
// is needed to find the socket empty: any other bytes arrived after the peek, and so have an event of their own.
func (c *Conn) consumed(n int) {
	c.loop.counts.Bytes += uint64(n)
	if c.queued > 0 && n >= c.queued && c.reportsBytes() {
		c.awaitEvent()
	}
	c.queued = max(0, c.queued-n)
}

// Expect says that the owner needs n bytes from the place of the last peek on. If the peek has counted fewer, the
// socket stays readable until a call finds it empty. Linux can delay the ACK of new bytes until they are read. A
// low-water mark that is set after their arrival prevents that read, so a sender with a full buffer would wait 40 ms.
// Source: __tcp_ack_snd_check.
func (c *Conn) Expect(n int64) {
	if int64(c.queued) < n {
		c.queued = 0
	}
}

// reportsBytes reports whether new bytes cause an event. If they do not, waiting for one costs more than a read that
// finds nothing.
func (c *Conn) reportsBytes() bool { return c.interest&InterestRead != 0 }

// awaitEvent stops reading until the next event, unless the peer's close must still be read.
func (c *Conn) awaitEvent() {
	if !c.hungUp {
		c.readable = false
	}
}

// Peek shows the next bytes of a plaintext connection, and leaves them for a read or a splice.
// The results are those of Read.
func (c *Conn) Peek(p []byte) (int, error) {
	for {
		c.loop.counts.Reads++
		n, err := c.peekOnce(p)
		if isErrno(err, unix.EINTR) {
			continue
		}
		n, err = c.received("read", n, err)
		// The kernel reports a failure once: a later read would mistake it for an ordinary end.
		c.ended = err != nil
		return n, err
	}
}

// peekOnce makes the system call of Peek, and keeps the number of bytes in the socket.
func (c *Conn) peekOnce(p []byte) (n int, err error) {
	if c.loop.sys.PeekQueued == nil {
		return c.loop.sys.Peek(c.fd, p)
	}
	n, c.queued, err = c.loop.sys.PeekQueued(c.fd, p)
	return n, err
}

// PeekAhead is like Peek, but leaves the peer's close for a later read to find. If the connection has failed, PeekAhead
// abandons it, so nothing more can be sent.
func (c *Conn) PeekAhead(p []byte) int {
	n, err := c.Peek(p)
	c.ended = false
	if err != nil && !errors.Is(err, ErrClosed) {
		c.Abandon()
	}
	return n
}

// received converts the result of a system call that takes bytes from the socket into the result of Read. call is the
// system call's name, for errors.
func (c *Conn) received(call string, n int, err error) (int, error) {
	switch {
	case err == nil && n == 0:
		return 0, ErrClosed
	case err == nil:
		return n, nil
	case isErrno(err, unix.EAGAIN):
		c.readable = false
		return 0, nil
	default:
		return 0, fmt.Errorf("%s: %w", call, err)
	}
}

// Write gives p to the socket, and keeps a copy of the bytes that the socket does not take. The caller may reuse p
// afterwards. If the write fails, the peer is gone, and the bytes are dropped. That is not reported as an error,
// because bytes that the peer sent earlier may still be unread.
func (c *Conn) Write(p []byte) { c.unsent.add(c.offer(p, c.loop.sys.Send)) }

// WriteOwned is like Write, but takes ownership of p. It keeps the bytes that the socket does not take without copying
// them.
func (c *Conn) WriteOwned(p []byte) {
	if rest := len(c.offer(p, c.loop.sys.Send)); rest > 0 {
		c.unsent.give(p)
		c.unsent.drop(len(p) - rest)
	}
}

// WriteMore is like Write, for bytes that the peer cannot use without those that follow. The socket may hold back a
// short segment until the next write, or for about 200 ms (MSG_MORE).
func (c *Conn) WriteMore(p []byte) { c.unsent.add(c.offer(p, c.loop.sys.SendMore)) }

// offer writes as much of p as the socket takes now, and returns the rest. It returns all of p if earlier bytes are
// still waiting, and nothing if the peer is gone.
func (c *Conn) offer(p []byte, send func(fd int, p []byte) (int, error)) []byte {
	for len(p) > 0 && !c.HasUnsent() && c.writable && !c.shut {
		if c.tls == nil {
			p = p[c.push(p, send):]
			continue
		}
		n := min(len(p), sealedPiece)
		c.writeSealed(c.encrypt(p[:n]), send)
		p = p[n:]
	}
	if c.shut {
		return nil
	}
	return p
}

// Flush writes unsent bytes as far as the socket takes them.
func (c *Conn) Flush() {
	if c.piped != nil {
		c.flushPipe()
	}
	if c.tls != nil {
		c.flushSealed()
	}
	if c.unsent.len() == 0 || !c.writable || c.piped != nil {
		return
	}
	unsent := c.unsent
	c.unsent = backlog{} // offer writes nothing while there are unsent bytes.
	rest := c.offer(unsent.front(), c.loop.sys.Send)
	if !c.shut {
		unsent.drop(unsent.len() - len(rest))
		c.unsent = unsent
	}
}

// push writes until all of p is written or the socket is full, and returns the number of bytes written. After a failed
// write, it abandons the connection.
func (c *Conn) push(p []byte, send func(fd int, p []byte) (int, error)) (done int) {
	for done < len(p) {
		c.loop.counts.Writes++
		n, err := send(c.fd, p[done:])
		switch {
		case err == nil:
			done += n
			c.loop.counts.Bytes += uint64(n)
			c.taken += uint64(n)
			if done < len(p) {
				// A short write means that the socket's buffer is full. The poller will report when it has room again.
				c.writable = false
				return done
			}
		case isErrno(err, unix.EINTR):
		case isErrno(err, unix.EAGAIN):
			c.writable = false
			return done
		default:
			c.Abandon()
			return done
		}
	}
	return done
}

// Abandon marks that nothing can be sent any more, as after a reset: unsent bytes are dropped.
func (c *Conn) Abandon() {
	c.shut, c.unsent = true, backlog{}
	if c.tls != nil {
		c.tls.sealed = backlog{}
	}
	c.dropPipe()
}

// Shutdown closes the sending direction. It does nothing while there are unsent bytes, so the owner must call it again
// after they are sent.
func (c *Conn) Shutdown() {
	if !c.shut && !c.HasUnsent() {
		c.notifyClose()
	}
	if !c.shut && !c.HasUnsent() {
		c.shut = true
		// This fails only if the peer is gone, which the next read will show.
		_ = c.loop.sys.Shutdown(c.fd, unix.SHUT_WR)
	}
}
