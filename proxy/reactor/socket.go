// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"errors"
	"fmt"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// Socket is a connected socket on its way to a loop, with its TLS state if it uses TLS. The holder of a Socket owns the
// descriptor, and must pass it to Conn.Open or call Reset.
type Socket struct {
	fd  int
	tls *TLS
}

// Detach takes the descriptor out of c, and closes c even if it fails. tls is the result of Handshake on c, or nil. Any
// goroutine may call Detach.
func Detach(c net.Conn, tls *TLS) (Socket, error) {
	fd, err := detach(c)
	if tls != nil {
		tls.wire.net = nil
	}
	return Socket{fd: fd, tls: tls}, err
}

// detach is Detach without TLS. The descriptor is non-blocking already.
func detach(c net.Conn) (int, error) {
	sc, ok := c.(syscall.Conn)
	if !ok {
		_ = c.Close()
		return -1, fmt.Errorf("connection of type %T has no descriptor", c)
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		_ = c.Close()
		return -1, err
	}
	fd, dupErr := -1, error(nil)
	err = raw.Control(func(old uintptr) {
		if fd, dupErr = unix.FcntlInt(old, unix.F_DUPFD_CLOEXEC, 0); dupErr != nil {
			_ = setLinger(int(old), &unix.Linger{Onoff: 1}) // A reset makes a client try again.
		}
	})
	// Closing the original also takes it out of Go's own poller, explicitly; the
	// duplicate keeps the connection open.
	_ = c.Close()
	if err = errors.Join(err, dupErr); err != nil {
		return -1, fmt.Errorf("take over descriptor: %w", err)
	}
	return fd, nil
}

// Reset closes a socket that will not be given to a loop, and resets the connection (RST). Any goroutine may call it.
func (s Socket) Reset() {
	_ = setLinger(s.fd, &unix.Linger{Onoff: 1})
	_ = unix.Close(s.fd)
}

// setLinger sets SO_LINGER.
func setLinger(fd int, l *unix.Linger) error {
	return unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, l)
}
