// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// withoutDescriptors runs f while the process can open n more descriptors.
func withoutDescriptors(t *testing.T, n int, f func()) {
	t.Helper()
	var old unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	var taken []int
	defer func() {
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &old); err != nil {
			t.Fatal(err)
		}
		for _, fd := range taken {
			_ = unix.Close(fd)
		}
	}()
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 200, Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	for {
		fd, err := unix.FcntlInt(null.Fd(), unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			break
		}
		taken = append(taken, fd)
	}
	for range n {
		_ = unix.Close(taken[len(taken)-1])
		taken = taken[:len(taken)-1]
	}
	f()
}

// A poller that cannot be opened for want of descriptors says so, and leaves none open.
func TestPollerWithoutDescriptors(t *testing.T) {
	for n := range PollerDescriptors + 1 {
		withoutDescriptors(t, n, func() {
			p, err := OpenGnet(PollerOptions{WatchRuntime: true})
			switch {
			case n == PollerDescriptors && err == nil:
				p.Close()
			case n == PollerDescriptors || !errors.Is(err, unix.EMFILE):
				t.Errorf("with %d descriptors: %v; a poller needs %d", n, err, PollerDescriptors)
			}
			for range n {
				fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
				if err != nil {
					t.Errorf("with %d descriptors: one is left open: %v", n, err)
				}
				defer unix.Close(fd)
			}
		})
	}
}

// Neither the pause itself nor new bytes cause an event. The bytes are reported as soon as the pause ends.
func TestPausedSocketHasNoEvent(t *testing.T) {
	p, err := OpenGnet(PollerOptions{NoYield: true})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()

	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	socket, peer := fds[0], fds[1]
	defer unix.Close(socket)
	defer unix.Close(peer)

	expect := func(step string, stepErr error, want Edges) {
		t.Helper()
		var events [1]unix.EpollEvent
		_, err := unix.EpollWait(p.(*gnetPoller).epoll(), events[:], 0)
		err = errors.Join(stepErr, err)
		if got := edgesOf(events[0].Events, 0); got != want || err != nil {
			t.Errorf("%s: got %+v and error %v, want %+v", step, got, err, want)
		}
	}
	expect("start", p.Add(socket), Edges{})
	expect("pause", p.Modify(socket, InterestRead, 0), Edges{})
	_, err = unix.Write(peer, []byte{1})
	expect("new bytes", err, Edges{})
	expect("resume", p.Modify(socket, 0, InterestRead), Edges{Readable: true})
	expect("wait for room", p.Modify(socket, InterestRead, InterestWrite), Edges{Writable: true})
	expect("pause again", p.Modify(socket, InterestWrite, 0), Edges{})
	expect("the peer's close", unix.Shutdown(peer, unix.SHUT_WR), Edges{Readable: true, HungUp: true})
}
