// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import "math/bits"

// While the reader of a flow pauses, the kernel keeps bytes in both sockets. Autotuning mistakes one large splice for
// the rate of a fast link, and lets the receiving socket hold tens of megabytes. A few hundred such sessions exhaust
// the memory that TCP has for the whole machine.
//
// Linux can stop autotuning only by locking the buffer, and a locked buffer drops packets when it is full. So
// autotuning stays on, and the flow takes back what it adds beyond Options.MaxSocketBufferBytes. Autotuning acts only
// during a read, so the flow checks the buffer after reading.
//
// A sender that meets the limit waits for the window. Each read must then announce a new one, and on loopback it also
// does the sender's work of transmitting. That doubles the CPU time. So busy flows share a reserve, from which their
// buffers may exceed the limit. The reserve counts the size of a buffer and not the bytes in it, because an advertised
// window cannot be taken back when all readers pause at once.

const (
	// bufferCheckBytes is how many bytes a flow receives at least between two checks of its receive buffer. The window
	// opens by windowGrowth times the bytes that arrive, so it cannot get far beyond the limit meanwhile.
	bufferCheckBytes = 256 << 10
	windowGrowth     = 2
	// A socket may hold a share of the limit unsent: 1/64 at first, then a quarter of what it has taken, and at most half.
	// The less a new flow reads for a peer that does not read, the less autotuning enlarges its receive buffer.
	// The growth is steep: with 256 KiB unsent, the buffer reaches about 5 MiB, and with 128 KiB about 1 MiB.
	// A peer that keeps up gets the room that saves wake-ups.
	firstUnsentShare, takenShare, laterUnsentShare = 64, 4, 2
	// reserveFactor times the limit is the reserve. By default, that is enough for five buffers of Linux's largest size.
	reserveFactor = 16
)

// socketBuffers is how far a flow has limited the buffers of its sockets.
type socketBuffers struct {
	// limit is Options.MaxSocketBufferBytes, or 0 until the flow has received bufferCheckBytes. Most flows never
	// do, and save the system calls.
	limit int
	// unsent is the limit that the sending socket has.
	unsent int
	// unchecked is how many bytes were received since the last check.
	unchecked int
	// harmless is how many bytes can arrive after the last check before the window can outgrow the limit.
	harmless int
	// excess is by how much the receive buffer was above the limit at the last check. Server.excessBuffers is the sum.
	excess int
	// recent is how many bytes were received since the last tick. light is set if that was less than the limit between the
	// last two ticks. Such a flow leaves the reserve to others.
	recent int
	light  bool
}

// limitBuffersAfterRead is called after n bytes were received.
func (f *flow) limitBuffersAfterRead(n int) {
	f.buffers.unchecked += n
	f.buffers.recent += n
	if f.buffers.unchecked < max(bufferCheckBytes, f.buffers.harmless) {
		return
	}
	if f.buffers.limit == 0 {
		f.buffers.limit = f.session.opts().MaxSocketBufferBytes
	}
	f.limitBuffers()
}

// limitBuffersForPause is called when the flow stops reading: its last read may have enlarged the buffer that now fills.
func (f *flow) limitBuffersForPause() {
	if f.buffers.limit != 0 && f.buffers.unchecked > 0 {
		f.limitBuffers()
	}
}

func (f *flow) limitBuffers() {
	b := &f.buffers
	b.unchecked = 0
	if b.limit < 0 {
		return
	}
	spare := 0
	if !b.light {
		others := int(f.session.loop.server.excessBuffers.Load()) - b.excess
		spare = max(0, reserveFactor*b.limit-others)
	}
	room := f.from.LimitReceiveBuffer(b.limit, spare)
	b.harmless = max(0, room) / windowGrowth
	f.setExcess(max(0, -room))

	unsent := min(b.limit/laterUnsentShare, max(b.limit/firstUnsentShare, powerOfTwoUpTo(f.to.Taken()/takenShare)))
	if !f.limited || unsent != b.unsent {
		f.limited = true
		b.unsent = unsent
		f.to.LimitUnsent(unsent)
	}
}

// powerOfTwoUpTo rounds down, so that a growing limit costs few system calls.
func powerOfTwoUpTo(n uint64) int { return 1 << bits.Len64(n) >> 1 }

// setExcess records what the flow's receive buffer takes from the reserve.
func (f *flow) setExcess(bytes int) {
	if bytes != f.buffers.excess {
		f.session.loop.server.excessBuffers.Add(int64(bytes - f.buffers.excess))
		f.buffers.excess = bytes
	}
}

// tickBuffers finds out whether the flow is busy enough for the reserve. A light flow's buffer shrinks as its sender uses
// up the window.
func (f *flow) tickBuffers() {
	b := &f.buffers
	b.light = b.recent < b.limit
	b.recent = 0
}

// largestMark returns the largest low-water mark that stays within the limit. The kernel enlarges a
// receive buffer to up to twice its mark (tcp_set_rcvlowat).
func (b *socketBuffers) largestMark() int64 {
	if b.limit <= 0 {
		return maxLowWater
	}
	return int64(b.limit / 2)
}
