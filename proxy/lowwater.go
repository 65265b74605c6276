// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"cmp"
	"time"
)

const (
	// A flow's first low-water mark is firstLowWater bytes. Later marks follow the sender's rate, between minLowWater
	// and maxLowWater. maxLowWater is the capacity of a loop's first pipe. For frames of that size, marks save a
	// quarter to a third of the CPU time, and cost a single connection up to 8 % of its throughput.
	minLowWater   = 4 << 10
	firstLowWater = 64 << 10
	maxLowWater   = 1 << 20
	// maxLowWaterWait is how long the bytes of one mark should take to arrive. A mark delays a frame by up to this
	// time, if the connection to the receiver is no faster than the sender. With a fixed mark, a response of 500 KB
	// would take 64 ms instead of 39 ms at 100 Mbit/s.
	maxLowWaterWait = 5 * time.Millisecond
)

// pace estimates how many bytes of a frame arrive in maxLowWaterWait. The zero value is ready.
type pace struct {
	bytes int64
	// since and received are the time and the flow's byte count when the flow began to wait for a mark. since is 0
	// while the flow is not waiting for one.
	since    time.Duration
	received uint64
}

// limit returns the largest mark, in bytes.
func (p *pace) limit() int64 { return cmp.Or(p.bytes, firstLowWater) }

// observe updates the estimate if bytes have arrived during a wait. The estimate at most doubles each time, because
// even a slow connection has fast bursts.
func (p *pace) observe(now time.Duration, received uint64) {
	if p.since == 0 || received == p.received {
		return
	}
	seen := int64(received-p.received) * int64(maxLowWaterWait) / int64(max(now-p.since, 1))
	p.bytes, p.since = max(minLowWater, min(seen, 2*p.limit(), maxLowWater)), 0
}

// lowWater returns how many bytes must arrive before the loop is woken, or 0 if any byte should wake it. A large frame
// arrives segment by segment, and its size field says how many bytes must follow. The mark is never above that number,
// so the last byte of a frame always wakes the loop.
func (f *flow) lowWater() int {
	f.input.pace.observe(f.input.at, f.input.bytes)
	streaming := (f.frame.part == partPass || f.frame.part == partWalk) && f.stall == stallNone && len(f.carry) == 0
	// Spliced pieces are not corked, so even a short rest is worth a mark.
	large := f.splicable(f.frame.left) || f.frame.spliced && f.frame.left >= minLowWater
	// A mark can enlarge the receive buffer, so a client gets none until the broker has accepted it.
	if !streaming || !large || f.frame.slow || !f.session.seen.authenticated {
		return 0
	}
	if !f.from.CanRead() {
		f.input.pace.since, f.input.pace.received = f.input.at, f.input.bytes
	}
	return int(min(f.frame.left, f.input.pace.limit(), f.buffers.largestMark()))
}
