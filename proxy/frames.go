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

// scan reads the frames in window, writes on what passes, and returns how far it got.
// It stops early at a head that is not whole (starved), and when the flow stalls or
// the other side takes no more. What is in front of invalid bytes is written on.
func (f *flow) scan(window []byte) (int, error) {
	// run is the start of the bytes that pass and are not written yet, head that of the
	// present frame or, when it began earlier, of window. What comes before run is written, or
	// joined.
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
	// Frames that are complete do not wait for the rest of this one. They get a write of their own only
	// before a splice.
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

// maxJoined is how many bytes are copied to be written with others: less than a system call
// costs.
const maxJoined = 8 << 10

// join writes bytes, but those for a client only with what follows them: small responses that
// are changed go out together, and with the bytes between them, as those do that pass. A
// request may have lookup requests sent, which must not overtake what is in front of it.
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

// pass says how many bytes of rest go on as they are, and takes them off the frame.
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
		// A piece of structure is small. One that does not end in a whole buffer is none.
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
	f.frame.part, f.frame.left, f.begun, f.frame.lookAt = part, codec.SizeLen+int64(codec.Size(rest)), true, 0
	f.input.frames++
	f.frame.entered = f.session.exchanges.len() > before
	f.frame.spliced, f.frame.slow = false, false
	switch part {
	case partHold:
		f.bulk = false
		return f.mayCollect(f.frame.left)
	case partWalk:
		// The end will be longer than it comes; see rewrite.Stream.
		longer := f.frame.left - codec.SizeLen + int64(f.frame.stream.Growth())
		if longer > math.MaxInt32 {
			return fmt.Errorf("%w: %d bytes, and no room to rewrite its addresses", codec.ErrFrameTooLarge, f.frame.left)
		}
		binary.BigEndian.PutUint32(rest, uint32(longer))
	case partPass:
		f.bulk = f.splicable(f.frame.left)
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

// least returns errNeedMore until head has n bytes, the least that a Kafka message has.
func (f *flow) least(head []byte, n int) error {
	if size := codec.SizeLen + int(codec.Size(head)); size < n {
		return fmt.Errorf("%w: %d bytes, at least %d are needed", codec.ErrFrameImpossible, size-codec.SizeLen, n-codec.SizeLen)
	}
	if len(head) < n {
		return errNeedMore
	}
	return nil
}
