// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"os"

	"golang.org/x/sys/unix"
)

// Conn is one socket of a loop, plaintext or with TLS. The zero value is not open: it has no
// bytes and takes none. All methods are for the loop's goroutine. None calls the owner.
type Conn struct {
	loop  *Loop
	owner Owner
	fd    int
	// open: the descriptor is ours. It is neither before Open nor after Close.
	open bool
	// readable and writable are set by edges from the poller and cleared by EAGAIN, or
	// by a read or write that moved less than it could. A connected socket has room, so
	// writable is true from the start.
	readable, writable bool
	// interest is what the poller reports; see watch.
	interest Interest
	// hungUp: the peer has ended its direction. A short read then does not mean that
	// the socket is drained, since the end itself brings no further edge.
	hungUp bool
	// ended: read returned the end, or failed: nothing more comes from here.
	ended bool
	// shut: our direction was shut down, or writing failed: nothing more goes there.
	shut bool
	// lowWater is the mark that the socket has; see SetLowWater.
	lowWater int
	// unsent are bytes for this socket that it did not take yet. Under TLS they are
	// plaintext that is not encrypted yet, and come after tls.sealed.
	unsent backlog
	// piped is a pipe with bytes for this socket, or nil. They come before unsent.
	piped *pipe
	// taken counts the bytes that the socket took.
	taken uint64
	// tls is nil on a plaintext connection.
	tls *TLS
}

// Owner is who a connection belongs to.
type Owner interface {
	// Event is called on the loop when something has changed: for each of e that is true, the
	// owner reads or writes until the connection has no more.
	Event(c *Conn, e Edges)
}

// Open makes c the connection of a socket that the loop owns from then on. Events come after
// Start.
func (c *Conn) Open(l *Loop, s Socket, o Owner) {
	*c = Conn{loop: l, owner: o, fd: s.fd, tls: s.tls, open: true, writable: true}
}

// Start has the poller report events. The connection is open also when it fails.
func (c *Conn) Start() error {
	if err := c.loop.poller.Add(c.fd); err != nil {
		return err
	}
	c.interest = InterestRead
	c.loop.conns[c.fd] = c
	return nil
}

// Close closes the socket; bytes that it has not taken are lost. What is not open stays so.
func (c *Conn) Close() {
	if !c.open {
		return
	}
	c.open = false
	c.ended = true
	c.shut = true
	c.dropPipe()
	delete(c.loop.conns, c.fd)
	// Closing the only descriptor also takes it out of the poller.
	_ = c.loop.sys.Close(c.fd)
}

// ResetOnClose lets the close of the socket, also the one by the kernel when the process is
// killed, reset the connection (RST) instead of ending it (FIN).
func (c *Conn) ResetOnClose() { _ = c.loop.sys.Linger(c.fd, &unix.Linger{Onoff: 1}) }

// EndOnClose undoes ResetOnClose.
func (c *Conn) EndOnClose() { _ = c.loop.sys.Linger(c.fd, &unix.Linger{}) }

// CanRead reports whether reading may give bytes, or the end, now.
func (c *Conn) CanRead() bool {
	return !c.ended && (c.readable || c.tls != nil && c.tls.pending)
}

// AssumeReadable lets the owner read before the poller has reported new bytes. As after an event, the
// owner then reads until there are none.
func (c *Conn) AssumeReadable() { c.readable = true }

// Ended reports whether reading is over: nothing more comes.
func (c *Conn) Ended() bool { return c.ended }

// HungUp reports whether the peer has ended its direction; bytes before that end may still be
// there to read.
func (c *Conn) HungUp() bool { return c.hungUp }

// Shut reports whether writing is over: our direction has ended, or the peer is gone.
func (c *Conn) Shut() bool { return c.shut }

// HasUnsent reports whether bytes wait for the socket, in memory or in a pipe.
func (c *Conn) HasUnsent() bool {
	return c.unsent.len() > 0 || c.piped != nil || c.tls != nil && c.tls.sealed.len() > 0
}

// Delivering reports whether Close could lose bytes. The kernel goes on sending its queue after a
// close, but drops it if the peer sends anything. It may cost a system call.
func (c *Conn) Delivering() bool { return c.HasUnsent() || !c.ended && c.Unacknowledged() > 0 }

// Unacknowledged returns how many of the bytes that the socket took have not reached the peer's host,
// or 0 if that is unknown. FIN and close_notify do not count. It costs a system call.
func (c *Conn) Unacknowledged() int {
	if !c.open {
		return 0
	}
	n := c.loop.sys.Unacknowledged(c.fd)
	if c.shut {
		n--
	}
	if c.tls != nil {
		n -= c.tls.notice
	}
	return max(n, 0)
}

// Unsent returns how many bytes in memory wait for the socket.
func (c *Conn) Unsent() int {
	if c.tls == nil {
		return c.unsent.len()
	}
	return c.unsent.len() + c.tls.sealed.len()
}

// Taken returns how many bytes the socket has taken since Open.
func (c *Conn) Taken() uint64 { return c.taken }

// Memory returns how many bytes the connection keeps allocated for either direction. With TLS,
// the buffer for one record is not in it: it stays as long as the connection.
func (c *Conn) Memory() int {
	if c.tls == nil {
		return c.unsent.memory()
	}
	return c.unsent.memory() + c.tls.sealed.memory() + cap(c.tls.wire.in) + 2*max(0, c.tls.hidden-maxRecord) // a buffer that doubles
}

// State is what a connection knows of its socket, for tests and other diagnostics.
type State struct {
	Descriptor         int
	Readable, Writable bool
	Interest           Interest
	// Piped: bytes wait in a pipe.
	Piped bool
	// ReadAhead is how many bytes of ciphertext were read and not decrypted.
	ReadAhead int
}

// State returns a copy of the present state.
func (c *Conn) State() State {
	s := State{Descriptor: c.fd, Readable: c.readable, Writable: c.writable, Interest: c.interest, Piped: c.piped != nil}
	if c.tls != nil {
		s.ReadAhead = len(c.tls.wire.in)
	}
	return s
}

// Watch has the poller report what an owner waits for that reads all there is, and nothing else:
// an event that changes nothing wakes the loop in vain. The owner calls Watch or Pause after each
// piece of work with the connection. Interest changes only when it must, since each change costs
// a system call.
func (c *Conn) Watch() error {
	if c.ended || !c.readable {
		return c.watch(c.interest | InterestRead)
	}
	return c.watch(c.interest)
}

// Pause is Watch for an owner that cannot use more bytes now: of a socket that is known to have
// some, no more are reported.
func (c *Conn) Pause() error {
	if c.ended || !c.readable {
		return c.watch(c.interest | InterestRead)
	}
	return c.watch(c.interest &^ InterestRead)
}

// SetLowWater has the socket reported as readable only when it has so many bytes; 0 means any. Its end,
// a failure and a full receive buffer are reported too. An owner that uses marks calls it with each
// Watch and Pause, because it does nothing until the socket is drained. Not every system has marks.
func (c *Conn) SetLowWater(bytes int) error {
	if bytes == c.lowWater || c.readable || c.ended || c.loop.sys.LowWater == nil {
		return nil
	}
	if c.lowWater == 0 && c.loop.noLowWater {
		return nil
	}
	const call = "setsockopt SO_RCVLOWAT"
	c.loop.counts.Controls++
	err := c.loop.sys.LowWater(c.fd, bytes)
	// A mark that cannot be lowered is an error: it would hide the last bytes of a frame.
	if err != nil && c.lowWater == 0 && isRefusal(err) {
		c.loop.noLowWater = true
		c.loop.refusals.report(call, err)
		return nil
	}
	c.lowWater = bytes
	return os.NewSyscallError(call, err)
}

// TrimReceiveBuffer reduces the socket's receive buffer to about limit bytes, as far as that loses no packet.
// The next read may let the kernel enlarge the buffer again. It costs a system call.
func (c *Conn) TrimReceiveBuffer(limit int) {
	if c.loop.sys.TrimReceiveBuffer != nil && !c.ended {
		c.loop.sys.TrimReceiveBuffer(c.fd, limit)
	}
}

// LimitUnsent bounds what the socket takes beyond the bytes that are in flight.
func (c *Conn) LimitUnsent(bytes int) {
	if c.loop.sys.LimitUnsent != nil && !c.shut {
		c.loop.sys.LimitUnsent(c.fd, bytes)
	}
}

// watch sets the interest: as given in reading, and in writing where unsent bytes wait for room.
func (c *Conn) watch(want Interest) error {
	want &^= InterestWrite
	if c.HasUnsent() && !c.writable {
		want |= InterestWrite
	}
	if want == c.interest {
		return nil
	}
	from := c.interest
	c.interest = want
	return c.loop.poller.Modify(c.fd, from, want)
}
