// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

// While the reader of a flow pauses, the kernel keeps bytes in both sockets. Autotuning mistakes one large splice for
// the rate of a fast link, and lets the receiving socket hold tens of megabytes. A few hundred such sessions exhaust
// the memory that TCP has for the whole machine.
//
// Linux can stop autotuning only by locking the buffer, and a locked buffer drops packets when it is full. So
// autotuning stays on, and the flow takes back what it adds beyond Options.MaxSocketBufferBytes. Autotuning acts only
// during a read, so the flow checks the buffer after reading.

const (
	// bufferCheckBytes is how many bytes a flow receives at least between two checks of its receive buffer. The window
	// opens by windowGrowth times the bytes that arrive, so it cannot get far beyond the limit meanwhile.
	bufferCheckBytes = 256 << 10
	windowGrowth     = 2
	// A socket may hold a share of the limit unsent: 1/64 at first, and half after it has taken twice the limit.
	// The less a new flow reads for a peer that does not read, the less autotuning enlarges its receive buffer.
	// The growth is steep: with 256 KiB unsent, the buffer reaches about 5 MiB, and with 128 KiB about 1 MiB.
	// A peer that keeps up gets the room that saves wake-ups.
	firstUnsentShare, laterUnsentShare = 64, 2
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
}

// limitBuffersAfterRead is called after n bytes were received.
func (f *flow) limitBuffersAfterRead(n int) {
	f.buffers.unchecked += n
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
	b.harmless = f.from.LimitReceiveBuffer(b.limit) / windowGrowth
	unsent := b.limit / firstUnsentShare
	if f.to.Taken() >= 2*uint64(b.limit) {
		unsent = b.limit / laterUnsentShare
	}
	if !f.limited || unsent != b.unsent {
		f.limited = true
		b.unsent = unsent
		f.to.LimitUnsent(unsent)
	}
}

// largestMark returns the largest low-water mark that stays within the limit. The kernel enlarges a
// receive buffer to up to twice its mark (tcp_set_rcvlowat).
func (b *socketBuffers) largestMark() int64 {
	if b.limit <= 0 {
		return maxLowWater
	}
	return int64(b.limit / 2)
}
