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

// Remove undoes Add. gnet has that for epoll only.
func (p *gnetPoller) Remove(fd int) error {
	p.controls++
	return p.gnet.Delete(fd)
}

// Modify changes what is reported of a socket. gnet has no way to change a socket to
// writing alone or to nothing: it is registered anew for writing then, which reports at
// once that it has room, if it has.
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
		return nil // for writing already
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
