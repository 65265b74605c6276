// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"os"

	"github.com/panjf2000/gnet/v2/pkg/netpoll"
	"golang.org/x/sys/unix"
)

// Add registers a socket for InterestRead.
func (p *gnetPoller) Add(fd int) error {
	p.controls++
	return p.gnet.AddRead(&netpoll.PollAttachment{FD: fd}, true)
}

// Remove undoes Add. gnet supports this only for epoll.
func (p *gnetPoller) Remove(fd int) error {
	p.controls++
	return p.gnet.Delete(fd)
}

// Modify changes the events that are reported for a socket.
//
// It calls epoll_ctl itself, because gnet always asks for reading or writing. A paused socket would have to be
// registered for writing, and since it has room, every pause would cause a useless event.
func (p *gnetPoller) Modify(fd int, _, to Interest) error {
	p.controls++
	if p.fd < 0 {
		return p.modifyWithGnet(fd, to)
	}

	event := unix.EpollEvent{Fd: int32(fd), Events: unix.EPOLLET | unix.EPOLLRDHUP}
	if to&InterestRead != 0 {
		event.Events |= netpoll.ReadEvents
	}
	if to&InterestWrite != 0 {
		event.Events |= netpoll.WriteEvents
	}
	return os.NewSyscallError("epoll_ctl mod", unix.EpollCtl(p.fd, unix.EPOLL_CTL_MOD, fd, &event))
}

// modifyWithGnet is Modify for a version of gnet whose descriptor is unknown. A paused socket still reports new bytes,
// which costs useless events.
func (p *gnetPoller) modifyWithGnet(fd int, to Interest) error {
	socket := &netpoll.PollAttachment{FD: fd}
	if to&InterestWrite != 0 {
		return p.gnet.ModReadWrite(socket, true)
	}
	return p.gnet.ModRead(socket, true)
}

// edgesOf reads an epoll event.
func edgesOf(ev netpoll.IOEvent, _ netpoll.IOFlags) Edges {
	failed := ev&(unix.EPOLLERR|unix.EPOLLHUP) != 0
	return Edges{
		// A failed socket is Readable: reading tells the error.
		Readable: failed || ev&(unix.EPOLLIN|unix.EPOLLRDHUP) != 0,
		Writable: failed || ev&unix.EPOLLOUT != 0,
		HungUp:   failed || ev&unix.EPOLLRDHUP != 0,
		Failed:   failed,
		// gVisor adds EPOLLPRI to every event of a closed socket.
		Urgent: !failed && ev&unix.EPOLLPRI != 0,
	}
}
