// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"errors"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// addPeekQueued adds PeekQueued, if the kernel has TCP_INQ (Linux 4.18) and allows the calls.
func (s *System) addPeekQueued() {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return
	}
	defer unix.Close(fd)
	_, _, err = peekQueued(fd, nil)
	if errors.Is(err, unix.ENOTCONN) && enableInq(fd) == nil {
		s.PeekQueued = peekQueued
	}
}

// enableInq makes the kernel tell each recvmsg how many bytes the socket has.
func enableInq(fd int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_INQ, 1) }

// peekQueued is System.PeekQueued. Most sockets are never peeked at, so a socket gets TCP_INQ only at its first peek,
// whose count is therefore unknown.
func peekQueued(fd int, p []byte) (n, queued int, err error) {
	var control struct {
		header unix.Cmsghdr
		queued int32
	}
	data := unix.Iovec{Base: unsafe.SliceData(p)} //nolint:gosec // the kernel fills p
	data.SetLen(len(p))
	message := unix.Msghdr{Iov: &data, Iovlen: 1, Control: (*byte)(unsafe.Pointer(&control))} //nolint:gosec // the kernel fills control
	message.SetControllen(int(unsafe.Sizeof(control)))

	peeked, _, errno := syscall.RawSyscall(unix.SYS_RECVMSG, uintptr(fd), uintptr(unsafe.Pointer(&message)), unix.MSG_DONTWAIT|unix.MSG_PEEK) //nolint:gosec // as above
	if errno != 0 {
		return 0, 0, errno
	}
	if control.header.Level != unix.SOL_TCP || control.header.Type != unix.TCP_CM_INQ {
		_ = enableInq(fd) // Without it, the count stays unknown.
		return int(peeked), 0, nil
	}
	return int(peeked), int(control.queued), nil
}
