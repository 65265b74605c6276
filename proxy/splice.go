// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"errors"

	"tiergate/codec"
	"tiergate/proxy/reactor"
)

const (
	// spliceMin is how much of an opaque frame must be left for its bytes to go through a
	// pipe. Below it two more system calls cost more than the copy that they save, by the CPU
	// time of all processes involved (docs/performance-detail.md has the table).
	spliceMin = 48 << 10
	// spliceTail is the same for a frame of which a part was spliced: a shorter rest is read
	// and written.
	spliceTail = 4 << 10
	// spliceReadSize is what is read, or looked at, at the front of the frame after a large
	// one: enough for most heads, and little to copy.
	spliceReadSize = 256
)

// piped reports whether large frames of the flow go through pipes, if there are any.
func (f *flow) piped() bool { return reactor.CanSplice && !f.encrypted() }

// splicable reports whether n bytes that pass are enough to be spliced.
func (f *flow) splicable(n int64) bool { return n >= spliceMin && f.piped() }

// splices reports whether the next bytes of the flow can go through a pipe.
func (f *flow) splices() bool {
	least := int64(spliceMin)
	if f.frame.spliced {
		least = spliceTail
	}
	return f.streams() >= least && len(f.carry) == 0 && f.from.CanRead() && !f.to.Shut() && f.piped()
}

// splice moves bytes from socket to pipe to socket: of the present frame, and of the large frames behind
// it that are there already and fit. Sent one by one, each would cost a system call and a short segment. ok is
// false when there is no pipe. An error is a protocol error.
func (f *flow) splice() (moved int, ok bool, err error) {
	defer f.to.Flush()
	for {
		n, ok, err := f.to.Gather(f.from, f.streams())
		if !ok {
			f.bulk = false
			return moved, moved > 0, nil
		}
		if err != nil {
			f.finish(err)
		}
		if n == 0 {
			return moved, true, nil
		}
		f.frame.left -= int64(n)
		if f.frame.part == partWalk {
			f.frame.opaque -= int64(n)
		}
		f.frame.spliced = true
		f.received(n)
		moved += n
		if !f.peeks() {
			return moved, true, nil
		}
		// The end of the direction is not taken here: the session would close before the pipe is empty.
		if _, err := f.beginPeeked(f.from.PeekAhead(f.head())); err != nil || !f.splices() {
			return moved, true, err
		}
	}
}

// peeks reports whether the next frame follows a large one, and may be begun without reading its head, which
// is then spliced with the rest. A frame that will be changed must be read: its size field may change.
func (f *flow) peeks() bool {
	return f.bulk && f.frame.left == 0 && len(f.carry) == 0 && f.from.CanRead() && f.piped() && f.handler.opaque()
}

// head is the buffer for a peek.
func (f *flow) head() []byte { return f.session.loop.buf[:spliceReadSize] }

// peek begins the next frame if peeks allows it. It reports whether there is something to do for the caller
// but to read.
func (f *flow) peek() (bool, error) {
	if !f.peeks() {
		return false, nil
	}
	n, err := f.from.Peek(f.head())
	if err != nil {
		f.finish(err)
		return true, nil
	}
	return f.beginPeeked(n)
}

// beginPeeked is the rest of peek, with n bytes in head.
func (f *flow) beginPeeked(n int) (bool, error) {
	if n == 0 {
		return false, nil
	}
	if f.sender == PeerClient && n >= codec.RequestFixedLen && codec.RequestKey(f.head()) == saslHandshakeKey {
		return false, nil // it may stall the flow, and must be sent before
	}
	f.input.at = f.session.loop.watch.time()
	err := f.begin(f.head()[:n])
	switch {
	case errors.Is(err, errNeedMore):
		return false, nil // it is read, and carried over until more has come
	case errors.Is(err, errStalled):
		return true, nil
	}
	return err == nil, err
}
