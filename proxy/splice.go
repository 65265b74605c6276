// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"errors"

	"tiergate/codec"
	"tiergate/proxy/reactor"
)

const (
	// bulkMin is the smallest frame that is spliced as a whole, after a peek at its head. At this size, copying costs
	// the same. At 16 KiB it is cheaper, and at 32 KiB it costs up to half as much again.
	bulkMin = 24 << 10
	// spliceMin is how many opaque bytes must be left to splice them after earlier bytes of the frame were copied. The
	// switch costs two system calls and a short segment. Below this size, the peers lose what the proxy saves.
	spliceMin = 48 << 10
	// spliceReadSize is how many bytes are read or peeked from the frame that follows a large frame. It is enough for
	// most heads, and cheap to copy.
	spliceReadSize = 256
)

// piped reports whether the flow can use pipes for its large frames.
func (f *flow) piped() bool { return reactor.CanSplice && !f.encrypted() }

// splicable reports whether n unchanged bytes are worth splicing in this flow.
func (f *flow) splicable(n int64) bool { return n >= spliceMin && f.piped() }

// splices reports whether the next bytes of the flow can go through a pipe.
func (f *flow) splices() bool {
	worthwhile := f.streams() >= spliceMin || f.frame.spliced && f.streams() > 0
	return worthwhile && len(f.carry) == 0 && f.from.CanRead() && !f.to.Shut() && f.piped()
}

// splice moves bytes from one socket through a pipe to the other socket. After the current frame, it adds the large
// frames that have already arrived and fit into the pipe. Sent one by one, each of them would cost a system call and a
// short segment. ok is false if no pipe is available. An error is a protocol error.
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
		// PeekAhead leaves the sender's close for a later read. Otherwise the session would close before the pipe is
		// empty.
		if _, err := f.beginPeeked(f.from.PeekAhead(f.head())); err != nil || !f.splices() {
			return moved, true, err
		}
	}
}

// peeks reports whether the next frame may be begun by peeking at its head, so that the head is spliced with the rest.
// This is done only after a large frame. A frame that will be changed must be read, because its size field may change.
func (f *flow) peeks() bool {
	return f.bulk && f.frame.left == 0 && len(f.carry) == 0 && f.from.CanRead() && f.piped() && f.handler.opaque()
}

// head is the buffer for a peek.
func (f *flow) head() []byte { return f.session.loop.buf[:spliceReadSize] }

// peek begins the next frame if peeks allows it. It reports whether the state of the flow has changed. If it has not,
// the caller goes on to read.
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

// beginPeeked begins the frame whose first n bytes are in head. Its results are those of peek.
func (f *flow) beginPeeked(n int) (bool, error) {
	if n == 0 {
		return false, nil
	}
	if f.sender == PeerClient && n >= codec.RequestFixedLen && codec.RequestKey(f.head()) == saslHandshakeKey {
		return false, nil // A handshake may stall the flow, so it must be read and sent first.
	}
	f.input.at = f.session.loop.watch.time()
	err := f.begin(f.head()[:n])
	switch {
	case err == nil:
		f.frame.spliced = f.bulk && f.frame.part == partPass
		f.from.Expect(f.frame.left)
	case errors.Is(err, errNeedMore):
		return false, nil // The caller reads the incomplete head, and carries it over.
	case errors.Is(err, errStalled):
		return true, nil
	}
	return err == nil, err
}
