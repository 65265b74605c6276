// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// addLowWater adds the call for low-water marks, if the kernel's can be relied on.
func (s *System) addLowWater() {
	var name unix.Utsname
	if unix.Uname(&name) == nil && reliableLowWater(unix.ByteSliceToString(name.Release[:])) {
		s.LowWater = setLowWater
	}
}

// reliableLowWater reports whether a kernel is Linux 5.12 or later. Older ones may not report a
// socket whose mark was lowered, or whose receive buffer is full below the mark
// (tcp_set_rcvlowat, tcp_epollin_ready).
func reliableLowWater(release string) bool {
	var major, minor int
	_, err := fmt.Sscanf(release, "%d.%d", &major, &minor)
	return err == nil && (major > 5 || major == 5 && minor >= 12)
}

// setLowWater sets SO_RCVLOWAT.
func setLowWater(fd, bytes int) error {
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, bytes)
}
