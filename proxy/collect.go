// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"errors"
	"fmt"

	"tiergate/proxy/reactor"
	"tiergate/proxy/replica"
	"tiergate/rewrite"
)

// These factors say how many times its own size a collected frame takes in memory until it is handled. A response
// is copied when it is rewritten. A ListOffsets request becomes a pendingupload.Machine and its lookups.
const (
	responseCost = 2
	requestCost  = 4
)

// cost is how many bytes of memory a byte of a collected frame takes.
func (f *flow) cost() int64 {
	if f.sender == PeerClient {
		return requestCost
	}
	return responseCost
}

// mayCollect returns an error if collecting n bytes of the current frame would exceed a limit.
func (f *flow) mayCollect(n int64) error {
	s, opts := f.session, f.session.opts()
	switch limit := int64(opts.MaxUnauthenticatedBytes); {
	case n > int64(opts.MaxHeldBytes):
		return fmt.Errorf("%w: %d bytes must be collected to be changed, max_held_bytes is %d", errHeldTooLarge, n, opts.MaxHeldBytes)
	case f.sender == PeerClient && !s.seen.authenticated && n > limit:
		return fmt.Errorf("%w: %d bytes from a client that is not authenticated yet; max_unauthenticated_bytes is %d",
			errHeldTooLarge, n, limit)
	case n > reactor.ReadSize && n*f.cost() > s.loop.server.account.forFrames():
		return fmt.Errorf("%w: a frame of %d bytes needs up to %d bytes of memory, and 7/8 of max_buffered_bytes are %d",
			errBufferFull, n, n*f.cost(), s.loop.server.account.forFrames())
	}
	return nil
}

// grow makes room for the next n bytes of a collected frame, and reports whether it could. Memory grows with the
// bytes that have arrived, never with the size that the frame announces. A frame that fits in one read always gets
// room.
func (f *flow) grow(n int) bool {
	need := len(f.frame.partial) + n
	if need <= cap(f.frame.partial) || f.frame.part == partSkim ||
		len(f.frame.partial) == 0 && (int64(n) == f.frame.left || f.frame.part == partFront) {
		return true // a front that is there with the first read is not collected
	}
	size := int(min(int64(max(need, 2*cap(f.frame.partial))), int64(len(f.frame.partial))+f.frame.left))
	if size > reactor.ReadSize && !f.takeRoom(size) {
		return false
	}
	f.frame.partial = append(make([]byte, 0, size), f.frame.partial...)
	f.session.account()
	return true
}

// takeRoom reserves in the memory account what the collected frame needs to grow to size bytes, and reports whether
// there was room. The caller then allocates the memory.
func (f *flow) takeRoom(size int) bool {
	a := &f.session.loop.server.account
	if !f.large() && a.begun.Load() > 0 {
		return false
	}
	n := int64(size-cap(f.frame.partial)) * f.cost()
	if !a.take(n) {
		return false
	}
	f.session.memory.buffered += n
	return true
}

// large reports whether more than one read of a frame has been collected.
func (f *flow) large() bool { return cap(f.frame.partial) > reactor.ReadSize }

// minFront is the number of bytes with which the first attempt to rewrite the front of a response is made.
const minFront = 512

// collect takes the next piece of a frame that is collected, either completely or up to the end of its front. Once
// enough has arrived, collect passes the frame to the handler. It returns the number of bytes that it took from
// piece. A frame that arrives in one piece is not copied.
func (f *flow) collect(piece []byte) (int, error) {
	if f.frame.part == partSkim {
		return len(piece), f.skim(piece)
	}
	if f.frame.part == partFront && len(f.frame.partial) == 0 {
		// What follows the front is not to be copied with it.
		for n := minFront; n < len(piece); n *= 2 {
			out, err := f.handler.collected(piece[:n], f.frame.left-int64(n))
			if errors.Is(err, errNeedMore) {
				continue
			}
			f.frame.part = partPass
			if err != nil {
				return 0, err
			}
			f.frame.left -= int64(n)
			f.join(out)
			return n, nil
		}
	}
	f.frame.left -= int64(len(piece))
	frame := piece
	if len(f.frame.partial) > 0 {
		f.frame.partial = append(f.frame.partial, piece...)
		frame = f.frame.partial
	}
	out, err := f.look(frame)
	if errors.Is(err, errNeedMore) {
		if len(f.frame.partial) == 0 {
			f.frame.partial = append(f.frame.partial, piece...)
		}
		if f.frame.part == partFront {
			return len(piece), f.mayCollect(int64(len(f.frame.partial)))
		}
		return len(piece), nil
	}
	collected := f.frame.partial != nil
	f.frame.partial, f.frame.part = nil, partPass
	if err != nil {
		return 0, err
	}
	if collected && len(out) > rewrite.SharedResult {
		f.emit(nil)
		f.to.WriteOwned(out)
	} else {
		f.join(out)
	}
	return len(piece), nil
}

// skim takes the next piece of a frame of which only the first bytes are kept: less than one read.
func (f *flow) skim(piece []byte) error {
	f.frame.left -= int64(len(piece))
	f.frame.partial = append(f.frame.partial, piece[:min(len(piece), replica.FetchFront-len(f.frame.partial))]...)
	if f.frame.left > 0 {
		return nil
	}
	front := f.frame.partial
	f.frame.partial, f.frame.part = nil, partPass
	out, err := f.handler.collected(front, 0)
	f.join(out)
	return err
}

// look gives the handler what was collected of a frame, or returns errNeedMore.
func (f *flow) look(frame []byte) ([]byte, error) {
	// A front above MaxHeldBytes gets one last attempt before it is refused, because it may be complete by now.
	tooSoon := len(frame) < f.frame.lookAt && len(frame) <= f.session.opts().MaxHeldBytes
	if f.frame.left > 0 && (f.frame.part == partHold || tooSoon) {
		return nil, errNeedMore
	}
	f.frame.lookAt = 2 * len(frame)
	return f.handler.collected(frame, f.frame.left)
}
