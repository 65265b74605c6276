// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build darwin || dragonfly || freebsd || netbsd || openbsd

package reactor

import (
	"github.com/panjf2000/gnet/v2/pkg/netpoll"
	"golang.org/x/sys/unix"
)

// Add always registers a socket for both directions, because kqueue reports them separately.
func (p *gnetPoller) Add(fd int) error {
	p.controls++
	return p.gnet.AddReadWrite(&netpoll.PollAttachment{FD: fd}, true)
}

// Modify does nothing, because Add has registered both directions.
func (*gnetPoller) Modify(int, Interest, Interest) error { return nil }

// edgesOf translates a kqueue event. Each event is for one filter, and a flag marks the peer's close.
func edgesOf(ev netpoll.IOEvent, flags netpoll.IOFlags) Edges {
	failed := netpoll.IsErrorEvent(ev, flags)
	return Edges{
		Readable: failed || netpoll.IsReadEvent(ev),
		Writable: failed || netpoll.IsWriteEvent(ev),
		HungUp:   failed || flags&unix.EV_EOF != 0,
		Failed:   failed && flags&unix.EV_ERROR != 0,
	}
}
