// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"encoding/binary"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// maxYield is the longest time that a yielding loop waits. After it, the loop runs as soon as the current goroutine
	// blocks or is preempted. With runtime.Gosched, the loop would have to wait for all runnable goroutines.
	maxYield = time.Millisecond
	// searchedDescriptors bounds the search for the runtime's epoll. The runtime opens it for its first
	// file or timer, so only inherited descriptors and a few others have lower numbers.
	searchedDescriptors = 1 << 16
)

// scheduler lets a loop share its processor (P) with the goroutines that accept, dial and do TLS handshakes.
//
// The Go runtime polls the sockets of goroutines when a processor has nothing to run, and otherwise every
// 10 to 18 ms. A loop keeps its processor during short waits. So while all loops have traffic, each step
// of a new connection would take that long.
type scheduler struct {
	// fd is an eventfd. Wrapping it in file registers it with the runtime's epoll.
	fd   int
	file *os.File
}

func openScheduler() (*scheduler, error) {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return nil, os.NewSyscallError("eventfd", err)
	}
	return &scheduler{fd: fd, file: os.NewFile(uintptr(fd), "eventfd")}, nil
}

// runtimePoller returns the descriptor of the runtime's epoll, which is readable while goroutines have events. The
// runtime still owns it. Go does not expose this descriptor, so runtimePoller searches for it: it is the only epoll
// that already contains the eventfd.
func (s *scheduler) runtimePoller() (fd int, found bool) {
	for fd := range searchedDescriptors {
		switch err := unix.EpollCtl(fd, unix.EPOLL_CTL_ADD, s.fd, &unix.EpollEvent{}); {
		case errors.Is(err, unix.EEXIST):
			return fd, true
		case err == nil:
			_ = unix.EpollCtl(fd, unix.EPOLL_CTL_DEL, s.fd, nil)
		}
	}
	return 0, false
}

// yield lets runnable goroutines run, and then has the runtime poll, which makes more of them runnable.
// The loop writes to its eventfd and waits for that event: the runtime must poll to notice it.
func (s *scheduler) yield() {
	raw, err := s.file.SyscallConn()
	if err != nil || s.file.SetReadDeadline(time.Now().Add(maxYield)) != nil {
		return
	}
	written := false
	_ = raw.Read(func(uintptr) (done bool) { // the only error is the deadline
		if written {
			return true
		}
		written = true
		// Each write is an event, so the counter is never read. It has 64 bits.
		_, err := unix.Write(s.fd, binary.NativeEndian.AppendUint64(nil, 1))
		return err != nil
	})
	_ = s.file.SetReadDeadline(time.Time{}) // Otherwise the deadline's timer would wake a thread.
}

func (s *scheduler) close() { _ = s.file.Close() }
