// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"math"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"tiergate/rewrite"
)

func TestBufferFor(t *testing.T) {
	for roundTrip, want := range map[time.Duration]int{0: 3 << 20, 6 * time.Millisecond: 3 << 20, 8 * time.Millisecond: 4 << 20, time.Second: 8 << 20, math.MaxInt64: 8 << 20} {
		if got := bufferFor(8<<20, roundTrip); got != want {
			t.Errorf("%v: %d bytes, want %d", roundTrip, got, want)
		}
	}
}

// A client reads some large responses, so that autotuning would grow the buffers, and then pauses.
func TestKernelBuffersOfAClientThatPauses(t *testing.T) {
	const most, size = 2 << 20, 32 << 20
	s := newServer(t, newBroker(t, bodyOf(size)).dial, rewrite.Rules{}, func(o *Options) { o.MaxSocketBufferBytes = most })
	c := connect(t, s)
	onSocket(t, c, func(fd int) error {
		if _, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK); err != nil {
			missing(t, "SO_BUF_LOCK of Linux 5.14")
		}
		return nil
	})
	for id := range int32(2) {
		mustWrite(t, c, request(30, 1, id))
		mustRead(t, c)
	}
	_ = c.SetReadBuffer(64 << 10)
	mustWrite(t, c, request(30, 1, 2))
	var buffer, unsent, locks int
	awaitSession(t, s, "the client's socket is full", func(se *session) bool {
		broker, client := se.broker.State().Descriptor, se.client.State().Descriptor
		buffer, _ = unix.GetsockoptInt(broker, unix.SOL_SOCKET, unix.SO_RCVBUF)
		locks, _ = unix.GetsockoptInt(broker, unix.SOL_SOCKET, unix.SO_BUF_LOCK)
		unsent, _ = unix.IoctlGetInt(client, unix.SIOCOUTQNSD)
		return se.responses.input.frames == 3 && se.client.HasUnsent()
	})
	if locks == 0 || buffer > most || unsent > most/2 {
		t.Errorf("a receive buffer of %d bytes with the locks %d, and %d unsent bytes; want it locked, and at most %d and %d", buffer, locks, unsent, most, most/2)
	}
	if got := len(mustRead(t, c)); got < size {
		t.Errorf("a response of %d bytes after the pause, want %d", got, size)
	}
}

func TestOnlyBulkTrafficFixesAWindow(t *testing.T) {
	for _, most := range []int{0, -1} {
		f, s, client, broker := oneSession(t, 4<<20, func(o *Options) { o.MaxSocketBufferBytes = most })
		fixed := 0
		s.sys.FixWindow = func(int, int, int) error { fixed++; return nil }
		pass := func(from, to *fakeSocket, frame []byte, want int) {
			t.Helper()
			f.trickle(from, frame)
			compare(t, "what the peer got", to.read(4<<20), frame)
			if most < 0 {
				want = 0
			}
			if fixed != want {
				t.Errorf("limit %d: %d windows were fixed, want %d", most, fixed, want)
			}
		}
		body := make([]byte, 2*bulkBytes)
		pass(client, broker, request(1, 11, 1, body...), 0) // the client is not authenticated yet
		client.arrive(request(1, 11, 2))
		broker.arrive(response(1))
		f.round()
		_, _ = client.read(4<<20), broker.read(4<<20)
		pass(client, broker, request(1, 11, 3), 1)
		pass(broker, client, response(2, body...), 2)
		pass(client, broker, request(1, 11, 4, body...), 2)
	}
}
