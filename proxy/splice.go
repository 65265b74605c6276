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

// splice moves bytes of the present frame from socket to pipe to socket, never past the
// frame's end. ok is false when there is no pipe.
func (f *flow) splice() (n int, ok bool, err error) {
	n, ok, err = f.to.Splice(f.from, f.streams())
	if !ok {
		f.bulk = false
		return 0, false, nil
	}
	if n > 0 {
		f.frame.left -= int64(n)
		if f.frame.part == partWalk {
			f.frame.opaque -= int64(n)
		}
		f.frame.spliced = true
		f.received(n)
	}
	return n, true, err
}

// peek begins the next frame of a run of large ones without reading its head, which is then
// spliced with the rest. It reports whether there is something to do for the caller but to
// read. A frame that will be changed must be read: its size field may change.
func (f *flow) peek() (bool, error) {
	if !f.bulk || f.frame.left > 0 || len(f.carry) > 0 || !f.from.CanRead() || !f.piped() || !f.handler.opaque() {
		return false, nil
	}
	n, err := f.from.Peek(f.session.loop.buf[:spliceReadSize])
	if err != nil {
		f.finish(err)
		return true, nil
	}
	if n == 0 {
		return false, nil
	}
	if f.sender == PeerClient && n >= codec.RequestFixedLen && codec.RequestKey(f.session.loop.buf) == saslHandshakeKey {
		return false, nil // it may stall the flow, and must be sent before
	}
	f.input.at = f.session.loop.watch.time()
	err = f.begin(f.session.loop.buf[:n])
	switch {
	case errors.Is(err, errNeedMore):
		return false, nil // it is read, and carried over until more has come
	case errors.Is(err, errStalled):
		return true, nil
	}
	return err == nil, err
}
