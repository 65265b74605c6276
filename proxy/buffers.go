// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import "time"

const (
	// bulkBytes is the traffic from which a flow's socket buffers are limited. Most connections never have
	// so much, and save the system calls. It must be before autotuning has opened the window beyond the limit.
	bulkBytes = 64 << 10
	// unauthenticatedBulkBytes is the same for a client that the broker has not accepted: the limit also
	// enlarges a small buffer.
	unauthenticatedBulkBytes = 1 << 20
	// longLink is the round trip that gets all of Options.MaxSocketBufferBytes. Shorter ones get their share,
	// and at least that of shortLink: with a window of 2 MiB, a large Fetch on loopback costs a fifth more CPU time.
	longLink  = 16 * time.Millisecond
	shortLink = 6 * time.Millisecond
)

// limitBuffers bounds, once, what the kernel keeps of a flow whose receiver pauses. Autotuning mistakes
// one large splice for the rate of a fast link, and would grow the sender's socket to tens of megabytes.
func (f *flow) limitBuffers() {
	if f.limited {
		return
	}
	if f.sender == PeerClient && !f.session.seen.authenticated {
		f.limited = f.input.bytes >= unauthenticatedBulkBytes
	} else {
		f.limited = int64(f.input.bytes)+f.frame.left >= bulkBytes
	}
	if !f.limited {
		return
	}
	if most := f.session.opts().MaxSocketBufferBytes; most > 0 {
		f.from.FixWindow(bufferFor(most, f.from.RoundTrip()))
		f.to.LimitUnsent(bufferFor(most, f.to.RoundTrip()) / 2)
	}
}

// bufferFor returns the bytes that allow the same throughput on all links up to longLink.
func bufferFor(most int, roundTrip time.Duration) int {
	return int(int64(most) * int64(min(max(roundTrip, shortLink), longLink)) / int64(longLink))
}
