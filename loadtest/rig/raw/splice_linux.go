// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package raw

import (
	"context"
	"net"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// splicePipeSize is Linux's default maximum for a pipe.
const splicePipeSize = 1 << 20

// spliceEnd is a socket, with the pipe that carries its bytes to the other socket.
type spliceEnd struct {
	fd    int
	pipe  [2]int
	piped int
	other *spliceEnd
	// events are those that the socket is registered for.
	events uint32
}

// spliceLoop is the state of a running Splice.
type spliceLoop struct {
	epoll int
	ends  map[int32]*spliceEnd
}

// serve serves until ctx ends, which ends the process.
func (s Splice) serve(ctx context.Context) error {
	context.AfterFunc(ctx, func() { os.Exit(0) })
	listener, err := net.Listen("tcp", s.Listen)
	if err != nil {
		return err
	}
	defer listener.Close()
	l := spliceLoop{ends: map[int32]*spliceEnd{}}
	if l.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return os.NewSyscallError("epoll_create1", err)
	}
	listening, err := l.watch(listener.(syscall.Conn), unix.EPOLLIN)
	if err != nil {
		return err
	}
	var events [256]unix.EpollEvent
	for {
		// Raw calls keep Go's scheduler from handing the processor to another thread.
		n, _, errno := syscall.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(l.epoll), uintptr(unsafe.Pointer(&events)), uintptr(len(events)), ^uintptr(0), 0, 0)
		if errno == unix.EINTR {
			continue
		}
		if errno != 0 {
			return os.NewSyscallError("epoll_pwait", errno)
		}
		for _, e := range events[:n] {
			if int(e.Fd) != listening {
				l.event(e)
			} else if err = l.accept(listener, s.Broker); err != nil {
				return err
			}
		}
	}
}

// watch registers a duplicate of the socket's descriptor, and returns that duplicate.
func (l *spliceLoop) watch(socket syscall.Conn, events uint32) (fd int, err error) {
	conn, err := socket.SyscallConn()
	if err != nil {
		return 0, err
	}
	if err := conn.Control(func(original uintptr) { fd, err = unix.Dup(int(original)) }); err != nil {
		return 0, err
	}
	if err != nil {
		return 0, os.NewSyscallError("dup", err)
	}
	return fd, os.NewSyscallError("epoll_ctl", unix.EpollCtl(l.epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Fd: int32(fd), Events: events}))
}

// accept joins the next client with the broker. If the broker refuses the connection, the client is closed.
func (l *spliceLoop) accept(listener net.Listener, broker string) error {
	client, err := listener.Accept()
	if err != nil {
		return err
	}
	defer client.Close()
	upstream, err := net.Dial("tcp", broker)
	if err != nil {
		return nil //nolint:nilerr // That costs only this client.
	}
	defer upstream.Close()
	var ends [2]spliceEnd
	for i, conn := range []net.Conn{client, upstream} {
		end := &ends[i]
		end.other = &ends[1-i]
		end.events = unix.EPOLLIN | unix.EPOLLET
		if end.fd, err = l.watch(conn.(syscall.Conn), end.events); err != nil {
			return err
		}
		if err = unix.Pipe2(end.pipe[:], unix.O_NONBLOCK); err != nil {
			return os.NewSyscallError("pipe2", err)
		}
		_, _ = unix.FcntlInt(uintptr(end.pipe[0]), unix.F_SETPIPE_SZ, splicePipeSize) // Beyond a user's limit, the pipe stays small.
		l.ends[int32(end.fd)] = end
	}
	return nil
}

// event moves the bytes that an event has made movable. If either peer has closed, it closes both sockets.
func (l *spliceLoop) event(e unix.EpollEvent) {
	end := l.ends[e.Fd]
	if end == nil {
		return
	}
	open := e.Events == unix.EPOLLOUT || end.piped > 0 || end.pump()
	if open && e.Events&unix.EPOLLOUT != 0 && end.other.piped > 0 {
		open = end.other.pump()
	}
	if open {
		l.rearm(end)
		l.rearm(end.other)
		return
	}
	for _, closed := range []*spliceEnd{end, end.other} {
		delete(l.ends, int32(closed.fd))
		for _, fd := range []int{closed.fd, closed.pipe[0], closed.pipe[1]} {
			_ = unix.Close(fd)
		}
	}
}

// rearm registers a socket for just the events that let bytes move, because others would wake the thread for nothing.
func (l *spliceLoop) rearm(end *spliceEnd) {
	events := uint32(unix.EPOLLET)
	if end.piped == 0 {
		events |= unix.EPOLLIN
	}
	if end.other.piped > 0 {
		events |= unix.EPOLLOUT
	}
	if events != end.events {
		end.events = events
		_ = unix.EpollCtl(l.epoll, unix.EPOLL_CTL_MOD, end.fd, &unix.EpollEvent{Fd: int32(end.fd), Events: events}) // It is registered.
	}
}

// pump moves bytes to the other socket until a call would block. It returns false if a peer has closed or failed.
func (e *spliceEnd) pump() bool {
	const flags = unix.SPLICE_F_MOVE | unix.SPLICE_F_NONBLOCK
	for {
		from, to := e.fd, e.pipe[1]
		if e.piped > 0 {
			from, to = e.pipe[0], e.other.fd
		}
		n, _, errno := syscall.RawSyscall6(unix.SYS_SPLICE, uintptr(from), 0, uintptr(to), 0, splicePipeSize, flags)
		switch {
		case errno == unix.EINTR:
		case errno == unix.EAGAIN:
			return true
		case errno != 0, n == 0:
			return false
		case e.piped > 0:
			e.piped -= int(n)
		default:
			e.piped = int(n)
		}
	}
}
