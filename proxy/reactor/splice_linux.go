// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"errors"

	"golang.org/x/sys/unix"
)

// Splice moves up to limit bytes from one plaintext connection to c inside the kernel, like a
// Read and a Write; c must have no unsent bytes. What c does not take stays in a pipe, unsent. ok
// is false, and nothing was done, when there is no pipe or the system refuses to splice.
func (c *Conn) Splice(from *Conn, limit int64) (n int, ok bool, err error) {
	p := c.loop.pipes.take()
	if p == nil {
		return 0, false, nil
	}
	n, refused, err := from.spliceTo(p, int(min(limit, int64(p.size))))
	if refused {
		c.loop.pipes.give(p)
		c.loop.pipes.disable("splice", err)
		return 0, false, nil
	}
	c.piped = p
	c.Flush()
	return n, true, err
}

// spliceTo fills an empty pipe from the socket, like Read. Since the pipe is empty,
// EAGAIN can only mean that the socket has nothing.
func (c *Conn) spliceTo(p *pipe, limit int) (n int, refused bool, err error) {
	for {
		c.loop.counts.Splices++
		n, err = c.loop.sys.Splice(c.fd, p.write, limit)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil && c.loop.pipes.spliceRefused(err) {
			return 0, true, err
		}
		n, err = c.received("splice", n, err)
		c.ended = err != nil
		p.filled += n
		c.loop.counts.Bytes += uint64(n)
		return n, false, err
	}
}

// flushPipe empties the pipe into the socket as far as it takes it, and gives the pipe
// back when it is empty.
func (c *Conn) flushPipe() {
	p := c.piped
	for p.filled > 0 && c.writable && !c.shut {
		c.loop.counts.Splices++
		n, err := c.loop.sys.Splice(p.read, c.fd, p.filled)
		switch {
		case err == nil && n > 0:
			p.filled -= n
			c.loop.counts.Bytes += uint64(n)
			c.taken += uint64(n)
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EAGAIN):
			c.writable = false
		case c.loop.pipes.spliceRefused(err):
			c.unpipe()
			c.loop.pipes.disable("splice", err)
			return
		default:
			c.Abandon()
			return
		}
	}
	if p.filled == 0 {
		c.dropPipe()
	}
}

// unpipe moves the bytes of the pipe in front of the unsent ones, and gives the pipe back.
func (c *Conn) unpipe() {
	p := c.piped
	bytes := make([]byte, p.filled, p.filled+c.unsent.len())
	for p.filled > 0 {
		n, err := c.loop.sys.ReadPipe(p.read, bytes[len(bytes)-p.filled:])
		switch {
		case err == nil && n > 0:
			p.filled -= n
		case !errors.Is(err, unix.EINTR):
			c.Abandon()
			return
		}
	}
	c.unsent = backlog{bytes: append(bytes, c.unsent.front()...)}
	c.dropPipe()
}

// dropPipe ends the use of the pipe; bytes in it are lost.
func (c *Conn) dropPipe() {
	if c.piped != nil {
		c.loop.pipes.give(c.piped)
		c.piped = nil
	}
}
