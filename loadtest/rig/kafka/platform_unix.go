// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package kafka

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"tiergate/internal/program"
)

// lockFile takes an exclusive lock that other processes respect and that the kernel
// drops when this process ends. It waits for the holder, or until ctx ends.
func lockFile(ctx context.Context, path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	for {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return func() { f.Close() }, nil
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) && !errors.Is(err, syscall.EINTR) {
			f.Close()
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
		if err := program.Sleep(ctx, 200*time.Millisecond); err != nil {
			f.Close()
			return nil, fmt.Errorf("lock %s: held by another process: %w", path, err)
		}
	}
}

// signalGroup sends a signal to a process and all its children.
func signalGroup(pid int, sig syscall.Signal) error { return syscall.Kill(-pid, sig) }

// canBind reports whether a server could listen on a port of 127.0.0.1. The probe itself does not listen: on Linux, a socket
// that is only bound with SO_REUSEADDR does not keep out someone else for whom the port is reserved.
// No process is forked meanwhile, since a child would keep its copy of the socket open.
func canBind(port int) bool {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return false
	}
	defer syscall.Close(fd)
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return false
	}
	return syscall.Bind(fd, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}) == nil
}
