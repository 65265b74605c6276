// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"tiergate/proxy/reactor"
	"tiergate/rewrite"
)

// A client reads some large responses, so that autotuning grows the buffers, and then pauses.
func TestKernelBuffersOfAClientThatPauses(t *testing.T) {
	const limit, size = 2 << 20, 64 << 20
	s := newServer(t, newBroker(t, bodyOf(size)).dial, rewrite.Rules{}, func(o *Options) { o.MaxSocketBufferBytes = limit })
	c := connect(t, s)
	onSocket(t, c, func(fd int) error {
		if _, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK); err != nil {
			missing(t, "SO_BUF_LOCK of Linux 5.14")
		}
		return nil
	})
	mustWrite(t, c, request(30, 1, 0))
	mustRead(t, c)
	_ = c.SetReadBuffer(64 << 10)
	mustWrite(t, c, request(30, 1, 1))
	var unsent, locks int
	awaitSession(t, s, "the client's socket is full", func(se *session) bool {
		locks, _ = unix.GetsockoptInt(se.broker.State().Descriptor, unix.SOL_SOCKET, unix.SO_BUF_LOCK)
		unsent, _ = unix.IoctlGetInt(se.client.State().Descriptor, unix.SIOCOUTQNSD)
		return se.responses.input.frames == 2 && se.client.HasUnsent()
	})
	if locks != 0 {
		t.Errorf("the broker's socket has the locks %d, want none: a locked buffer drops packets", locks)
	}
	// The kernel completes the packet that reaches the limit.
	if most := limit/laterUnsentShare + 128<<10; unsent > most {
		t.Errorf("%d unsent bytes, want at most %d", unsent, most)
	}
	if got := len(mustRead(t, c)); got < size {
		t.Errorf("a response of %d bytes after the pause, want %d", got, size)
	}
}

// bufferCalls is a session without sockets, and the calls that have limited its buffers.
type bufferCalls struct {
	system         *fakeSystem
	client, broker *fakeSocket
	// trims counts the calls of LimitReceiveBuffer, and bufferRoom is their result.
	trims, bufferRoom int
	unsentLimits      []int
	// spare is what the last call has allowed beyond the limit.
	spare  int
	server *Server
}

// newBufferCalls opens a session whose client takes room bytes.
func newBufferCalls(t *testing.T, limit, room int) *bufferCalls {
	f, s, client, broker := oneSession(t, room, func(o *Options) { o.MaxSocketBufferBytes = limit })
	calls := &bufferCalls{system: f, client: client, broker: broker, server: s}
	s.sys.LimitReceiveBuffer = func(_, bytes, spare int) int {
		calls.trims++
		calls.spare = spare
		if bytes != limit {
			t.Errorf("a buffer was trimmed to %d bytes, want %d", bytes, limit)
		}
		return calls.bufferRoom
	}
	s.sys.LimitUnsent = func(_, bytes int) { calls.unsentLimits = append(calls.unsentLimits, bytes) }
	return calls
}

// fetch passes a small request, and a response with a body of size bytes.
func (c *bufferCalls) fetch(t *testing.T, id int32, size int) {
	t.Helper()
	c.system.trickle(c.client, request(1, 11, id))
	c.broker.read(1 << 20)
	frame := response(id, make([]byte, size)...)
	c.system.trickle(c.broker, frame)
	compare(t, "what the client got", c.client.read(len(frame)), frame)
}

func TestBuffersAreLimitedAsBytesPass(t *testing.T) {
	const limit = 1 << 20
	calls := newBufferCalls(t, limit, 4<<20)
	for id, step := range []struct {
		size, mostTrims int
		// The last limit of unsent bytes lies between these. It depends on the sizes of the reads.
		least, most int
	}{
		{bufferCheckBytes / 2, 0, 0, 0},
		{limit, 4, limit / 16, limit / 4},
		{2 * limit, 12, limit / 2, limit / 2},
		{3 * limit, 24, limit / 2, limit / 2},
	} {
		before := calls.trims
		calls.fetch(t, int32(id), step.size)
		if calls.trims > step.mostTrims || step.mostTrims > 0 && calls.trims == before {
			t.Errorf("response %d: %d trims, want more than %d and at most %d", id, calls.trims, before, step.mostTrims)
		}
		if last := slices.Max(append(calls.unsentLimits, 0)); last < step.least || last > step.most {
			t.Errorf("response %d: the limits of unsent bytes were %v, want the last from %d to %d", id, calls.unsentLimits, step.least, step.most)
		}
	}
	if !slices.IsSorted(calls.unsentLimits) || len(calls.unsentLimits) > 6 {
		t.Errorf("the limits of unsent bytes were %v, want each of them once, in growing order", calls.unsentLimits)
	}
}

func TestPeerThatTakesLittleGetsTheFirstShare(t *testing.T) {
	const limit = 8 << 20
	calls := newBufferCalls(t, limit, 4<<20)
	calls.fetch(t, 0, 2*bufferCheckBytes)
	if want := []int{limit / 64}; !slices.Equal(calls.unsentLimits, want) {
		t.Errorf("the limits of unsent bytes were %v, want %v", calls.unsentLimits, want)
	}
}

// The window opens by twice the bytes that arrive, so a buffer is checked again after half of its room.
func TestBufferFarBelowTheLimitIsCheckedLater(t *testing.T) {
	const limit, room = 8 << 20, 4 << 20
	calls := newBufferCalls(t, limit, 4<<20)
	calls.bufferRoom = room
	for id, step := range []struct{ size, trims int }{
		{bufferCheckBytes, 1},
		{room/2 - 1000, 1},
		{1000, 2},
	} {
		calls.fetch(t, int32(id), step.size)
		if calls.trims != step.trims {
			t.Errorf("response %d: %d trims in all, want %d", id, calls.trims, step.trims)
		}
	}
}

func TestBufferIsTrimmedBeforeAPause(t *testing.T) {
	const room = bufferCheckBytes + 4096
	calls := newBufferCalls(t, 1<<20, room)
	calls.bufferRoom = 1 << 20 // Any read can enlarge the buffer, however small it was.
	calls.system.trickle(calls.client, request(1, 11, 1))
	calls.system.trickle(calls.client, request(1, 11, 2))
	calls.system.trickle(calls.broker, response(1, make([]byte, bufferCheckBytes)...))
	calls.system.trickle(calls.broker, response(2, make([]byte, 8192)...)) // The client has no room for it.
	if calls.trims != 2 {
		t.Errorf("%d trims, want one after %d bytes, and one after the last read", calls.trims, bufferCheckBytes)
	}
}

func TestBusyFlowsShareAReserve(t *testing.T) {
	const limit, reserve, own = 1 << 20, reserveFactor << 20, 3 << 20
	calls := newBufferCalls(t, limit, 4<<20)
	calls.bufferRoom = -own
	excess := &calls.server.excessBuffers
	flow := &only(calls.server.loops[0]).responses
	for id, step := range []struct {
		name        string
		others      int64
		ticks, want int
	}{
		{"alone", 0, 0, reserve},
		{"beside others", reserve - limit, 0, limit},
		{"when others have taken all", reserve + limit, 0, 0},
		{"after a busy second", 0, 1, reserve},
		{"after a quiet second", 0, 2, 0},
		{"busy again", 0, 1, reserve},
	} {
		for range step.ticks {
			flow.tickBuffers()
		}
		excess.Add(step.others)
		calls.fetch(t, int32(id), 2*limit)
		if taken := excess.Add(-step.others); calls.spare != step.want || taken != own {
			t.Errorf("%s: %d bytes are spare and %d taken, want %d and %d", step.name, calls.spare, taken, step.want, own)
		}
	}
	flow.session.end(reasonShutdown, nil)
	if got := excess.Load(); got != 0 {
		t.Errorf("%d bytes are taken after the session's end, want 0", got)
	}
}

func TestNoLimitLeavesBuffersAlone(t *testing.T) {
	calls := newBufferCalls(t, -1, 4<<20)
	calls.fetch(t, 1, 2<<20)
	if calls.trims != 0 || len(calls.unsentLimits) != 0 {
		t.Errorf("%d trims and the limits %v, want none", calls.trims, calls.unsentLimits)
	}
}

// A flow reads more than reactor.ReadSize only if its receiver has room, so a pause leaves no more in memory than before.
func TestLongReadsNeedRoom(t *testing.T) {
	const size, room = 1 << 20, 600 << 10
	f, s, client, broker := oneSession(t, room, func(o *Options) { o.MaxPipes = -1 })
	l := s.loops[0]
	client.arrive(request(1, 11, 1))
	f.round()
	se := only(l)
	s.sys.SendMemory = func(int) (int, int) { return int(se.client.Taken()), room }
	var reads []int
	receive := s.sys.Receive
	s.sys.Receive = func(fd int, p []byte) (int, error) {
		n, err := receive(fd, p)
		if n > 0 {
			reads = append(reads, n)
		}
		return n, err
	}
	sent := response(1, make([]byte, size)...)
	broker.arrive(sent)
	f.round()
	const short, long = reactor.ReadSize, reactor.LongReadSize
	if want := []int{short, long - short, short, short, 2 * short, short, short}; !slices.Equal(reads, want) || se.client.Unsent() > short {
		t.Errorf("reads of %v bytes left %d unsent, want %v and at most %d", reads, se.client.Unsent(), want, short)
	}
	var got []byte
	for range 10 {
		got = append(got, client.read(size)...)
		f.round()
	}
	compare(t, "what the client got", got, sent)
}
