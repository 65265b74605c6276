// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"math"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// addBuffers adds the calls that limit socket buffers.
func (s *System) addBuffers() {
	s.LimitUnsent = func(fd, bytes int) { _ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) }
	s.SendMemory = sendMemory
	settable := largestSettableBuffer()
	s.LimitReceiveBuffer = func(fd, limit, spare int) int { return limitReceiveBuffer(fd, limit, spare, settable) }
}

// largestSettableBuffer returns the largest size that setReceiveBuffer can give, which is twice
// net.core.rmem_max. It returns 0 if that function does not work, as before Linux 5.14.
func largestSettableBuffer() int {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0
	}
	defer unix.Close(fd)
	if setReceiveBuffer(fd, math.MaxInt32) != nil {
		return 0
	}
	info, _ := memoryOf(fd)
	return int(info.receiveBuffer)
}

// memoryInfo is the result of SO_MEMINFO, as far as it is needed.
type memoryInfo struct{ received, receiveBuffer, _, sendBuffer, _, sendQueue uint32 }

// memoryOf returns SO_MEMINFO. A flow calls it several times for each MiB, and it never blocks, so it bypasses Go's
// scheduler.
func memoryOf(fd int) (info memoryInfo, err error) {
	length := uint32(unsafe.Sizeof(info))
	_, _, errno := syscall.RawSyscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_MEMINFO,
		uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&length)), 0) //nolint:gosec // the kernel fills both
	if errno != 0 {
		return memoryInfo{}, errno
	}
	return info, nil
}

// sendMemory is System.SendMemory.
func sendMemory(fd int) (queued, size int) {
	info, _ := memoryOf(fd)
	return int(info.sendQueue), int(info.sendBuffer)
}

// setReceiveBuffer sets the size of a receive buffer, and leaves the kernel free to enlarge it.
//
// The window is only an estimate of how many bytes will fit, because packets need varying amounts of memory. If a
// full window overflows the buffer, the kernel enlarges the buffer (tcp_clamp_window). But SO_RCVBUF locks the size,
// and a locked buffer drops the packets. Their sender then waits for a retransmission timer that doubles for as long
// as the reader pauses. So the lock is removed at once.
func setReceiveBuffer(fd, size int) error {
	err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, size/2) // The kernel doubles the value.
	if err != nil {
		return err
	}
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK, 0)
}

// limitReceiveBuffer is System.LimitReceiveBuffer. settable is the result of largestSettableBuffer. With a limit above
// that, it does nothing, and net.ipv4.tcp_rmem limits the buffer.
func limitReceiveBuffer(fd, limit, spare, settable int) (room int) {
	if limit > settable {
		return 0
	}
	info, err := memoryOf(fd)
	if err != nil {
		return 0
	}
	size := int(info.receiveBuffer)
	if size > tolerated(limit)+spare {
		return min(0, tolerated(limit)-trimReceiveBuffer(fd, size, limit, settable))
	}
	return tolerated(limit) - size
}

// tolerated is the largest buffer that is left alone. What the kernel adds after an overflow is small, and would come
// back.
func tolerated(limit int) int { return limit + limit/8 }

// trimReceiveBuffer reduces a buffer towards limit, and returns its new size.
func trimReceiveBuffer(fd, size, limit, settable int) int {
	committed, err := committedMemory(fd)
	if err != nil {
		return size
	}
	needed := max(limit, committed)
	if needed < size && needed <= settable {
		_ = setReceiveBuffer(fd, needed)
		size = needed
	}
	// If the buffer is still too large, a smaller window lets a later call finish the job. The clamp cannot
	// replace the trimming: it limits the bytes in flight, but not the queue that they join.
	window := limit
	if size > tolerated(limit) {
		window = limit / 2
	}
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_WINDOW_CLAMP, window)
	return size
}

// committedMemory returns the bytes that a socket has queued, and those that its advertised window still
// allows the peer to send. Kernels before 6.2 do not report the window.
func committedMemory(fd int) (int, error) {
	memory, err := memoryOf(fd)
	if err != nil {
		return 0, err
	}
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0, err
	}
	return int(memory.received + info.Rcv_wnd), nil
}
