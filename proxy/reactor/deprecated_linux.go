// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"math"
	"time"

	"golang.org/x/sys/unix"
)

// rcvbufLock is SOCK_RCVBUF_LOCK of linux/socket.h.
const rcvbufLock = 2

// addDeprecated adds the calls behind Conn.RoundTrip, Conn.FixWindow and Conn.TrimReceiveBuffer.
func (s *System) addDeprecated() {
	s.RoundTrip = roundTrip
	limitBuffer := s.LimitReceiveBuffer
	s.TrimReceiveBuffer = func(fd, limit int) { limitBuffer(fd, limit) }
	if s.LowWater != nil {
		s.FixWindow = fixWindow
	}
}

func roundTrip(fd int) time.Duration {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || info.Min_rtt == 0 { // without a sample it is 71 minutes
		return math.MaxInt64
	}
	return time.Duration(info.Min_rtt) * time.Microsecond
}

// fixWindow ends the autotuning of a receive buffer, at the size for a window.
//
// SO_RCVBUF would be capped by net.core.rmem_max, which is 208 KiB on most machines, and autotuning
// overwrites TCP_WINDOW_CLAMP. But a low-water mark grows the buffer to fit (tcp_set_rcvlowat), and
// SO_BUF_LOCK keeps it there. Autotuning stays on without that option (before Linux 5.14), and if the
// buffer does not grow so far: net.ipv4.tcp_rmem is then the lower limit.
func fixWindow(fd, bytes, mark int) error {
	locks, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK)
	if err != nil || locks&rcvbufLock != 0 || setLowWater(fd, bytes) != nil {
		return nil //nolint:nilerr // the socket is unchanged
	}
	granted, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT)
	size, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
	if min(granted, size) >= bytes {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK, locks|rcvbufLock)
	}
	return setLowWater(fd, mark)
}
