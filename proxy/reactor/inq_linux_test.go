// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package reactor

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"
)

// The count includes the peeked bytes and the peer's close, and leaves out the bytes that were read.
func TestPeekQueued(t *testing.T) {
	if Kernel().PeekQueued == nil {
		t.Fatal("needs TCP_INQ of Linux 4.18")
	}
	ours, peer := pair(t)
	fd, err := detach(ours)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	head := make([]byte, 4)
	if _, _, err := peekQueued(fd, head); !errors.Is(err, unix.EAGAIN) {
		t.Fatalf("an empty socket: got %v, want EAGAIN", err)
	}

	await := func(event int16) {
		t.Helper()
		for polled := []unix.PollFd{{Fd: int32(fd), Events: event}}; polled[0].Revents == 0; {
			if n, _ := unix.Poll(polled, int(waitTimeout.Milliseconds())); n == 0 {
				t.Fatal("nothing has arrived")
			}
		}
	}
	expect := func(step, wantHead string, wantQueued int) {
		t.Helper()
		n, queued, err := peekQueued(fd, head)
		if string(head[:n]) != wantHead || queued != wantQueued || err != nil {
			t.Errorf("%s: got %q of %d bytes and error %v, want %q of %d", step, head[:n], queued, err, wantHead, wantQueued)
		}
	}
	if _, err := peer.Write([]byte("0123456789")); err != nil {
		t.Fatal(err)
	}
	await(unix.POLLIN)
	expect("the first peek", "0123", 0)
	expect("the second peek", "0123", 10)
	if _, err := receive(fd, head); err != nil {
		t.Fatal(err)
	}
	expect("after a read", "4567", 6)
	peer.Close()
	await(unix.POLLRDHUP)
	expect("after the peer's close", "4567", 7)

	if allocations := testing.AllocsPerRun(10, func() { _, _, _ = peekQueued(fd, head) }); allocations != 0 {
		t.Errorf("%v allocations, want 0", allocations)
	}
}
