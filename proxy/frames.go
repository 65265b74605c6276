// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"tiergate/codec"
	"tiergate/proxy/reactor"
)

// scan parses the frames in window, forwards the bytes that pass, and returns how many bytes it consumed. It stops
// early if a header is incomplete (f.starved), if the flow stalls, or if the other side takes no more. The bytes
// before an invalid frame are still forwarded.
func (f *flow) scan(window []byte) (int, error) {
	// run is the start of the bytes that pass but are not written yet. Everything before run is written or joined.
	// head is the start of the current frame, or 0 if that frame began in an earlier window.
	run, head, at := 0, 0, 0
	f.starved = false
	f.session.loop.joined = f.session.loop.joined[:0] // a panic may have left something
	for at < len(window) && f.stall == stallNone && !f.to.HasUnsent() && !f.starved {
		rest := window[at:]
		if f.frame.left == 0 {
			err := f.begin(rest)
			if errors.Is(err, errNeedMore) || errors.Is(err, errStalled) {
				f.starved = errors.Is(err, errNeedMore)
				break
			}
			if err != nil {
				f.emit(window[run:at])
				return at, err
			}
			head = at
		}
		if f.frame.part == partPass || f.frame.part == partWalk {
			n, err := f.pass(rest)
			if err != nil {
				f.emit(window[run:at])
				return at, err
			}
			at += n
			continue
		}
		n := int(min(f.frame.left, int64(len(rest))))
		if !f.grow(n) {
			f.session.loop.wait(f)
			break
		}
		f.join(window[run:at])
		run = at
		n, err := f.collect(rest[:n])
		if err != nil {
			f.emit(nil)
			return at, err
		}
		at += n
		run = at
	}
	// Complete frames must not wait for the rest of the current frame. They get a separate write only before a
	// splice.
	head = max(run, head)
	if alone := run == head && len(f.session.loop.joined) == 0; alone && f.corks() || f.splicable(f.streams()) {
		f.emit(window[run:head])
		f.to.WriteMore(window[head:at])
	} else {
		f.emit(window[run:at])
	}
	return at, nil
}

// corks reports whether the socket may keep the last bytes of the present frame until more of it comes.
// No peer can use half a frame, and a short segment costs both kernels nearly as much as a full one.
func (f *flow) corks() bool {
	return f.frame.left > 0 && (f.frame.part == partPass || f.frame.part == partWalk) && !f.frame.slow
}

// maxJoined is the largest piece that is copied so that it can share a write with other pieces. Copying that much
// costs less than a system call.
const maxJoined = 8 << 10

// join buffers small pieces for the client, so that changed responses and the bytes between them go out in one
// write, as unchanged responses do. Pieces for the broker are written at once, because the next request may cause
// lookups, which must not overtake earlier requests.
func (f *flow) join(p []byte) {
	l := f.session.loop
	if f.sender == PeerClient || len(p) > maxJoined || len(l.joined)+len(p) > bufferSize {
		f.emit(p)
		return
	}
	l.joined = append(l.joined, p...)
}

// emit writes what was joined and then p.
func (f *flow) emit(p []byte) {
	l := f.session.loop
	switch {
	case len(l.joined) == 0:
	case len(p) > maxJoined:
		f.to.WriteMore(l.joined)
	default:
		l.joined = append(l.joined, p...)
		p = l.joined
	}
	l.joined = l.joined[:0]
	f.to.Write(p)
}

// pass returns how many bytes of rest pass unchanged, and subtracts them from what remains of the frame.
func (f *flow) pass(rest []byte) (int, error) {
	if f.frame.part == partWalk && f.frame.opaque == 0 {
		n, skip, tail, err := f.frame.stream.Next(rest, f.frame.left)
		if err != nil {
			return 0, err
		}
		f.frame.opaque = skip
		f.frame.spliced = false
		f.bulk = f.bulk && skip == 0 || f.splicable(skip)
		f.frame.left -= int64(n)
		if tail {
			f.frame.part = partHold
			return n, f.mayCollect(f.frame.left)
		}
		// Each piece of structure is small. If one does not end within a full read, the response is invalid.
		f.starved = n == 0 && skip == 0
		if f.starved && len(rest) >= reactor.ReadSize {
			return 0, fmt.Errorf("structure of a response does not end within %d bytes", len(rest))
		}
		return n, nil
	}
	n := min(f.streams(), int64(len(rest)))
	f.frame.left -= n
	if f.frame.part == partWalk {
		f.frame.opaque -= n
	}
	return int(n), nil
}

// streams returns how many bytes of the frame pass next without being looked at.
func (f *flow) streams() int64 {
	switch f.frame.part {
	case partPass:
		return f.frame.left
	case partWalk:
		return f.frame.opaque
	case partHold, partFront, partSkim:
	}
	return 0
}

// begin starts the frame at the front of rest.
func (f *flow) begin(rest []byte) error {
	if len(rest) < codec.SizeLen {
		return errNeedMore
	}
	if err := f.check(rest); err != nil {
		return err
	}
	before := f.session.exchanges.len()
	part, err := f.handler.open(rest)
	if err != nil {
		return err
	}
	f.frame.part = part
	f.frame.left = codec.SizeLen + int64(codec.Size(rest))
	f.begun = true
	f.frame.lookAt = 0
	f.input.frames++
	f.frame.entered = f.session.exchanges.len() > before
	f.frame.spliced, f.frame.slow = false, false
	switch part {
	case partHold:
		f.bulk = false
		return f.mayCollect(f.frame.left)
	case partWalk:
		// Announce a longer frame, because rewriting may lengthen its end. See rewrite.Stream.
		longer := f.frame.left - codec.SizeLen + int64(f.frame.stream.Growth())
		if longer > math.MaxInt32 {
			return fmt.Errorf("%w: %d bytes, and no room to rewrite its addresses", codec.ErrFrameTooLarge, f.frame.left)
		}
		binary.BigEndian.PutUint32(rest, uint32(longer))
	case partPass:
		f.bulk = f.frame.left >= bulkMin && f.piped()
	case partFront, partSkim:
		f.bulk = false
	}
	return nil
}

// check refuses impossible sizes, and says so when a first frame looks like another
// protocol.
func (f *flow) check(size []byte) error {
	if !f.begun {
		if err := codec.ForeignBytes(size); err != nil {
			return err
		}
	}
	return f.limits.Check(size)
}

// least returns errNeedMore until head has n bytes, which is the smallest valid size. It refuses a frame that
// announces fewer.
func (f *flow) least(head []byte, n int) error {
	if size := codec.SizeLen + int(codec.Size(head)); size < n {
		return fmt.Errorf("%w: %d bytes, at least %d are needed", codec.ErrFrameImpossible, size-codec.SizeLen, n-codec.SizeLen)
	}
	if len(head) < n {
		return errNeedMore
	}
	return nil
}
