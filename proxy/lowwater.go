// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"cmp"
	"time"
)

const (
	// A flow's first mark is firstLowWater bytes. Later ones follow the sender's rate, between
	// minLowWater and maxLowWater, which is what a loop's first pipe takes.
	minLowWater   = 4 << 10
	firstLowWater = 64 << 10
	maxLowWater   = 1 << 20
	// maxLowWaterWait is how long the bytes of one mark should take to arrive. A frame is delayed by
	// as much if its other connection is no faster.
	maxLowWaterWait = 5 * time.Millisecond
)

// pace estimates how many bytes of a frame arrive in maxLowWaterWait. The zero value is ready.
type pace struct {
	bytes int64
	// since and received are the flow's time and count of bytes when it began to wait for a mark.
	// since is 0 while it waits for none.
	since    time.Duration
	received uint64
}

// limit returns the largest mark, in bytes.
func (p *pace) limit() int64 { return cmp.Or(p.bytes, firstLowWater) }

// observe ends a wait in which bytes have come. The limit at most doubles, since a slow connection
// has fast bursts.
func (p *pace) observe(now time.Duration, received uint64) {
	if p.since == 0 || received == p.received {
		return
	}
	seen := int64(received-p.received) * int64(maxLowWaterWait) / int64(max(now-p.since, 1))
	p.bytes, p.since = max(minLowWater, min(seen, 2*p.limit(), maxLowWater)), 0
}

// lowWater returns how many bytes are worth a wake-up; 0 means any. A large frame comes segment by
// segment, and its size field says how many bytes must follow. The mark is never above that, so
// the last byte of a frame always wakes the loop.
func (f *flow) lowWater() int {
	f.input.pace.observe(f.input.at, f.input.bytes)
	streaming := (f.frame.part == partPass || f.frame.part == partWalk) && f.stall == stallNone && len(f.carry) == 0
	// A mark may enlarge the receive buffer, which is not for clients that the broker has not accepted.
	if !streaming || !f.splicable(f.frame.left) || f.frame.slow || !f.session.seen.authenticated {
		return 0
	}
	if !f.from.CanRead() {
		f.input.pace.since, f.input.pace.received = f.input.at, f.input.bytes
	}
	return int(min(f.frame.left, f.input.pace.limit(), f.buffers.largestMark()))
}
