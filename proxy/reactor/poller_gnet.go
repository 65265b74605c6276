// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package reactor

import (
	"errors"
	"fmt"
	"reflect"
	"time"

	gneterrors "github.com/panjf2000/gnet/v2/pkg/errors"
	"github.com/panjf2000/gnet/v2/pkg/netpoll"
	"github.com/panjf2000/gnet/v2/pkg/queue"
	"golang.org/x/sys/unix"
)

// gnetPoller is gnet's poller, over epoll or kqueue.
type gnetPoller struct {
	gnet *netpoll.Poller
	// fd is the descriptor of gnet's epoll or kqueue, or -1 if it is unknown.
	fd int
	// wakeRead and wakeSend are the ends of a pipe. Again writes to it, which causes another round after the events of
	// the current one. A task that posts itself would starve the sockets, because netpoll runs tasks until none is
	// left.
	wakeRead, wakeSend int
	// controls counts the system calls that change which events are reported.
	controls uint64
	// scheduler is nil if the loop never yields.
	scheduler *scheduler
	// runtimePoller is the descriptor of the Go runtime's poller, or -1 if it is not watched.
	runtimePoller int
	// runtimeEvents limits how many events of runtimePoller are served in a row.
	runtimeEvents burst
	// yield is set if other goroutines may be waiting for the loop's processor. gnet itself yields only when there is
	// no event, which may never happen under load.
	yield bool
}

// A burst is at most maxBurst events, each less than burstGap after the one before.
const (
	maxBurst = 8
	burstGap = time.Millisecond
)

// burst counts the events of a burst. The zero value is ready.
type burst struct {
	events int
	last   time.Time
}

// allow counts an event, unless the burst is full.
func (b *burst) allow(now time.Time) bool {
	if now.Sub(b.last) >= burstGap {
		b.events = 0
	}
	if b.events == maxBurst {
		return false
	}
	b.events, b.last = b.events+1, now
	return true
}

// PollerDescriptors is how many descriptors a poller keeps open at most: two of gnet, the wake pipe, and
// one of the scheduler.
const PollerDescriptors = 5

// OpenGnet opens gnet's poller, which every platform has.
func OpenGnet(o PollerOptions) (Poller, error) {
	gnet, err := netpoll.OpenPoller()
	if err != nil {
		return nil, err
	}
	p := &gnetPoller{gnet: gnet, fd: descriptorOf(gnet), wakeRead: -1, wakeSend: -1, runtimePoller: -1}
	if err := p.open(o); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// descriptorOf reads the private field fd of the struct that poller points to. It returns -1 if a new version of gnet
// has no such field. Loops then need more CPU time, and TestPausedSocketHasNoEvent fails.
func descriptorOf(poller any) int {
	field := reflect.ValueOf(poller).Elem().FieldByName("fd")
	if !field.CanInt() {
		return -1
	}
	return int(field.Int())
}

// open opens and registers the poller's own descriptors.
func (p *gnetPoller) open(o PollerOptions) (err error) {
	var fds [2]int
	if err = unix.Pipe(fds[:]); isRefusal(err) {
		fds, err = unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	}
	if err != nil {
		return fmt.Errorf("open wake pipe: %w", err)
	}
	p.wakeRead, p.wakeSend = fds[0], fds[1]
	err = p.gnet.AddRead(&netpoll.PollAttachment{FD: p.wakeRead}, false)
	for _, fd := range fds {
		unix.CloseOnExec(fd)
		err = errors.Join(err, unix.SetNonblock(fd, true))
	}
	if err != nil {
		return fmt.Errorf("wake pipe: %w", err)
	}
	if o.NoYield {
		return nil
	}
	if p.scheduler, err = openScheduler(); err != nil || !o.WatchRuntime {
		return err
	}
	// If the runtime's poller cannot be watched, goroutines wait as long as in any Go program whose processors are
	// busy.
	if fd, found := p.scheduler.runtimePoller(); found && p.gnet.AddRead(&netpoll.PollAttachment{FD: fd}, true) == nil {
		p.runtimePoller = fd
	}
	return nil
}

// WatchesRuntime reports whether PollerOptions.WatchRuntime is in effect for p. Any goroutine may call it.
func WatchesRuntime(p Poller) bool {
	gnet, ok := p.(*gnetPoller)
	return ok && gnet.runtimePoller >= 0
}

// Close implements Poller.
func (p *gnetPoller) Close() {
	_ = unix.Close(p.wakeRead)
	_ = unix.Close(p.wakeSend)
	_ = p.gnet.Close()
	if p.scheduler != nil {
		p.scheduler.close()
	}
}

// Post implements Poller.
func (p *gnetPoller) Post(f func()) error {
	// High priority keeps all tasks in one queue, and so in order.
	return p.gnet.Trigger(queue.HighPriority, func(any) error {
		f()
		p.yield = p.scheduler != nil // f may have started or woken a goroutine
		return nil
	}, nil)
}

// Stop implements Poller.
func (p *gnetPoller) Stop() {
	_ = p.gnet.Trigger(queue.HighPriority, func(any) error { return gneterrors.ErrEngineShutdown }, nil)
}

// Again implements Poller.
func (p *gnetPoller) Again() {
	// The write fails if the pipe is full, but a full pipe wakes the loop too.
	_, _ = unix.Write(p.wakeSend, []byte{0})
}

// Count implements Poller. It cannot count gnet's waits for events.
func (p *gnetPoller) Count(c *Counts) {
	c.Controls += p.controls
	p.controls = 0
}

// Run implements Poller.
func (p *gnetPoller) Run(event func(fd int, e Edges), again func()) error {
	err := p.gnet.Polling(func(fd int, ev netpoll.IOEvent, flags netpoll.IOFlags) error {
		if fd == p.runtimePoller && !p.runtimeEvents.allow(time.Now()) {
			// The runtime's epoll can stay readable: only a blocking poll clears the runtime's own
			// wake-up (netpollBreak). Each yield then causes the next event, so one must be left out.
			p.yield = false
			return nil
		}
		if p.yield {
			p.yield = false
			p.scheduler.yield()
		}
		switch fd {
		case p.wakeRead:
			var drop [8]byte
			_, _ = unix.Read(p.wakeRead, drop[:])
			again()
		case p.runtimePoller:
			p.scheduler.yield()
			p.yield = true // The runtime's poll has made more goroutines runnable.
		default:
			event(fd, edgesOf(ev, flags))
		}
		return nil
	})
	if errors.Is(err, gneterrors.ErrEngineShutdown) {
		return nil
	}
	return err
}
