// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import "golang.org/x/sys/unix"

// Splice moves up to limit bytes from a plaintext connection to c inside the kernel. It has the effect of a Read and a
// Write. c must have no unsent bytes. Bytes that c does not take stay in a pipe, and count as unsent. If no pipe is
// available or the system refuses to splice, Splice does nothing and ok is false.
func (c *Conn) Splice(from *Conn, limit int64) (n int, ok bool, err error) {
	n, ok, err = c.Gather(from, limit)
	c.Flush()
	return n, ok, err
}

// Gather is like Splice, but leaves the bytes in the pipe until Flush. Further calls add to them, so that all are sent
// with one system call, in full segments. n is also 0 if the pipe is full.
func (c *Conn) Gather(from *Conn, limit int64) (n int, ok bool, err error) {
	if c.piped == nil {
		if c.piped = c.loop.pipes.take(); c.piped == nil {
			return 0, false, nil
		}
	}
	p := c.piped
	if p.filled == p.size {
		return 0, true, nil
	}
	n, refused, err := from.spliceTo(p, int(min(limit, int64(p.size-p.filled))))
	if refused {
		c.unpipe()
		c.loop.pipes.disable("splice", err)
		return 0, false, nil
	}
	return n, true, err
}

// spliceTo fills a pipe from the socket, like Read.
func (c *Conn) spliceTo(p *pipe, limit int) (n int, refused bool, err error) {
	for {
		c.loop.counts.Splices++
		n, err = c.loop.sys.Splice(c.fd, p.write, limit)
		if isErrno(err, unix.EINTR) {
			continue
		}
		if isErrno(err, unix.EAGAIN) && p.filled > 0 {
			return 0, false, nil // The pipe may be full, so the socket may still be readable.
		}
		if err != nil && c.loop.pipes.spliceRefused(err) {
			return 0, true, err
		}
		n, err = c.received("splice", n, err)
		c.ended = err != nil
		p.filled += n
		c.consumed(n)
		return n, false, err
	}
}

// flushPipe moves as many bytes from the pipe to the socket as the socket takes. It gives the pipe back once it is
// empty.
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
			// A short splice has probably filled the socket, but a signal may have ended it instead. A new interest in
			// writing tells the two apart, because the poller then reports any room.
			if p.filled > 0 && c.interest&InterestWrite == 0 {
				c.writable = false
			}
		case isErrno(err, unix.EINTR):
		case isErrno(err, unix.EAGAIN):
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
		case !isErrno(err, unix.EINTR):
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
