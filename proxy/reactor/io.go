// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// ErrClosed is how reading says that the peer has ended its direction.
var ErrClosed = errors.New("closed by the peer")

// Read fills p from the connection. n is 0 with a nil error when there is nothing now;
// after ErrClosed or another error nothing more will come.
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
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if n, err = c.received("read", n, err); n > 0 {
			c.loop.counts.Bytes += uint64(n)
			if n < len(p) && !c.hungUp {
				c.readable = false
			}
		}
		return n, err
	}
}

// Peek shows the next bytes of a plaintext connection, and leaves them for a read or a splice.
// The results are those of Read.
func (c *Conn) Peek(p []byte) (int, error) {
	for {
		c.loop.counts.Reads++
		n, err := c.loop.sys.Peek(c.fd, p)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		n, err = c.received("read", n, err)
		// The kernel reports a failure once: a later read would mistake it for an ordinary end.
		c.ended = err != nil
		return n, err
	}
}

// PeekAhead is Peek that does not take the end: a later read finds that. After a failure nothing can be
// sent any more.
func (c *Conn) PeekAhead(p []byte) int {
	n, err := c.Peek(p)
	c.ended = false
	if err != nil && !errors.Is(err, ErrClosed) {
		c.Abandon()
	}
	return n
}

// received turns the result of a system call that takes bytes from the socket into that of
// Read. call names it in errors.
func (c *Conn) received(call string, n int, err error) (int, error) {
	switch {
	case err == nil && n == 0:
		return 0, ErrClosed
	case err == nil:
		return n, nil
	case errors.Is(err, unix.EAGAIN):
		c.readable = false
		return 0, nil
	default:
		return 0, fmt.Errorf("%s: %w", call, err)
	}
}

// Write gives p to the socket, and keeps a copy of what it does not take: p is the
// caller's again on return. When writing fails the peer is gone; that is no error
// here, since what the peer sent before may still be there to read. Bytes for a peer
// that is gone are dropped.
func (c *Conn) Write(p []byte) { c.unsent.add(c.offer(p, c.loop.sys.Send)) }

// WriteOwned is Write for bytes that become the connection's: what it does not take at once is
// kept without a copy.
func (c *Conn) WriteOwned(p []byte) {
	if rest := len(c.offer(p, c.loop.sys.Send)); rest > 0 {
		c.unsent.give(p)
		c.unsent.drop(len(p) - rest)
	}
}

// WriteMore is Write for bytes that are of no use without those that follow: the socket may keep a
// short segment until then, or for about 200 ms (MSG_MORE).
func (c *Conn) WriteMore(p []byte) { c.unsent.add(c.offer(p, c.loop.sys.SendMore)) }

// offer writes as much of p as the socket takes now, and returns the rest: all of p while
// other bytes wait, nothing when the peer is gone.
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
	c.unsent = backlog{} // what offer writes does not wait behind itself
	rest := c.offer(unsent.front(), c.loop.sys.Send)
	if !c.shut {
		unsent.drop(unsent.len() - len(rest))
		c.unsent = unsent
	}
}

// push writes until all is written or the socket takes no more, and returns how much
// was written. A failed write shuts our direction.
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
				// A short write means that the socket's buffer is full; the edge that says
				// it has room again comes after that.
				c.writable = false
				return done
			}
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EAGAIN):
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

// Shutdown ends our direction once there are no unsent bytes.
func (c *Conn) Shutdown() {
	if !c.shut && !c.HasUnsent() {
		c.notifyClose()
	}
	if !c.shut && !c.HasUnsent() {
		c.shut = true
		// It fails only when the peer is gone, which reading will show.
		_ = c.loop.sys.Shutdown(c.fd, unix.SHUT_WR)
	}
}
