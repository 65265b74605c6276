// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"errors"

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

// Modify changes the events that are reported for a socket. gnet cannot change the interest to writing alone, or to
// nothing. In these cases the socket is removed and registered again for writing, which causes an event at once if it
// has room.
func (p *gnetPoller) Modify(fd int, from, to Interest) error {
	p.controls++
	at := &netpoll.PollAttachment{FD: fd}
	switch {
	case to == InterestRead|InterestWrite:
		return p.gnet.ModReadWrite(at, true)
	case to == InterestRead:
		return p.gnet.ModRead(at, true)
	case from&InterestRead == 0:
		p.controls--
		return nil // The socket is already registered for writing alone.
	}
	p.controls++
	return errors.Join(p.gnet.Delete(fd), p.gnet.AddWrite(at, true))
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
		Urgent:   ev&unix.EPOLLPRI != 0,
	}
}
