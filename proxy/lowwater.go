// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

// maxLowWater is the most bytes of a frame that wait in a socket before the loop is woken: what one
// pipe takes. A frame is delayed by the time that they take on the faster of its two connections,
// 0.4 ms at 10 Gbit/s.
const maxLowWater = 512 << 10

// lowWater returns how many bytes are worth a wake-up; 0 means any. A large frame comes segment by
// segment, and its size field says how many bytes must follow. The mark is never above that, so
// the last byte of a frame always wakes the loop.
func (f *flow) lowWater() int {
	streaming := (f.part == partPass || f.part == partWalk) && f.stall == goes && len(f.carry) == 0
	// A mark may enlarge the receive buffer, which is not for clients that the broker has not accepted.
	if !streaming || !f.splicable(f.left) || f.slow || !f.session.authenticated {
		return 0
	}
	return int(min(f.left, maxLowWater))
}
