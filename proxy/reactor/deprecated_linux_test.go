// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// Any window up to half of tcp_rmem is fixed, whatever net.core.rmem_max is. Above that, autotuning stays on.
func TestFixWindow(t *testing.T) {
	var least, first, most int
	text, err := os.ReadFile("/proc/sys/net/ipv4/tcp_rmem")
	if _, scanErr := fmt.Sscan(string(text), &least, &first, &most); err != nil || scanErr != nil {
		t.Fatal(err, scanErr)
	}
	for window, wantLocks := range map[int]int{most / 2: rcvbufLock, most/2 + 1: 0} {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = unix.Close(fd) })
		const mark = 4096
		if err := fixWindow(fd, window, mark); err != nil {
			t.Fatal(err)
		}
		locks, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK)
		if err != nil {
			t.Skip("SO_BUF_LOCK needs Linux 5.14:", err)
		}
		size, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
		left, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT)
		if locks != wantLocks || size < most/2 || left != mark {
			t.Errorf("a window of %d: locks %d, a buffer of %d, the mark %d; want %d, at least %d, and %d", window, locks, size, left, wantLocks, most/2, mark)
		}
	}
}
