// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"math"
	"time"
)

// RoundTrip returns the shortest round trip so far, or a very long one if that is unknown.
//
// Deprecated: It served to choose the size for FixWindow.
func (c *Conn) RoundTrip() time.Duration {
	if c.loop.sys.RoundTrip == nil {
		return math.MaxInt64
	}
	return c.loop.sys.RoundTrip(c.fd)
}

// FixWindow bounds what the socket receives ahead of its reader.
//
// Deprecated: A fixed buffer drops packets when its reader pauses. Use LimitReceiveBuffer.
func (c *Conn) FixWindow(bytes int) {
	if fix := c.loop.sys.FixWindow; fix != nil && !c.ended && fix(c.fd, bytes, c.lowWater) != nil {
		c.lowWater = bytes // SetLowWater tries again, and returns the error
	}
}

// TrimReceiveBuffer reduces the socket's receive buffer to about limit bytes, as far as that loses no packet.
//
// Deprecated: Use LimitReceiveBuffer, which also says how soon it must be called again.
func (c *Conn) TrimReceiveBuffer(limit int) {
	if c.loop.sys.TrimReceiveBuffer != nil && !c.ended {
		c.loop.sys.TrimReceiveBuffer(c.fd, limit)
	}
}
