// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"tiergate/codec"
	"tiergate/proxy/reactor"
	"tiergate/rewrite"
)

// trickle has a peer send p in segments, with a round of the loop after each.
func (f *fakeSystem) trickle(s *fakeSocket, p []byte) {
	for segment := range slices.Chunk(p, 1448) {
		s.arrive(segment)
		f.round()
	}
}

// A large frame wakes the loop for its first segment, for marks that double up to maxLowWater, and
// for its last byte. The small frame after it does not wait.
func TestLargeFramesWakeRarely(t *testing.T) {
	for _, tt := range []struct {
		size   int
		events uint64
		mark   int64 // at the start; 0 in a new session
	}{
		{spliceMin + 2000, 2, 0},
		{maxLowWater, 6, 0},
		{3 * maxLowWater, 8, 0},
		{maxLowWater, 2, maxLowWater},
		{2*maxLowWater + 100_000, 4, maxLowWater},
	} {
		f, s, client, broker := oneSession(t, 4<<20)
		s.loops[0].watch.clock = func() time.Duration { return 1 } // bytes take no time
		se := only(s.loops[0])
		se.requests.input.pace.bytes, se.responses.input.pace.bytes = tt.mark, tt.mark
		pass := func(from, to *fakeSocket, frame []byte, want uint64) {
			t.Helper()
			before := s.loops[0].events
			f.trickle(from, frame)
			compare(t, "what the peer got", to.read(4<<20), frame)
			if got := s.loops[0].events - before; got != want {
				t.Errorf("%d events for a frame of %d bytes, want %d", got, len(frame), want)
			}
		}
		body := make([]byte, tt.size)
		pass(client, broker, request(1, 11, 1), 1)
		pass(broker, client, response(1, body...), tt.events)
		s.loops[0].tick(f.now.Add(time.Second)) // it does not affect later frames
		pass(client, broker, request(1, 11, 2, body...), tt.events)
		pass(broker, client, response(2), 1)
		pass(client, broker, request(1, 11, 3), 1)
	}
}

// Bytes do not wait below a mark for much longer than maxLowWaterWait, however slow their sender is.
func TestMarksFollowTheSendersRate(t *testing.T) {
	f, s, client, broker := oneSession(t, 4<<20)
	var now time.Duration
	s.loops[0].watch.clock = func() time.Duration { return now }
	for id, rate := range []int{10, 100, 20} { // segments in maxLowWaterWait
		f.trickle(client, request(1, 11, int32(id)))
		most := 0
		for segment := range slices.Chunk(response(int32(id), make([]byte, 1<<20)...), 1448) {
			now += maxLowWaterWait / time.Duration(rate)
			f.trickle(broker, segment)
			if len(client.out) > 300_000 { // the mark has followed by now
				most = max(most, len(broker.in)/1448)
			}
		}
		if most < rate/2 || most > rate {
			t.Errorf("up to %d segments waited, want about %d", most, rate)
		}
		client.read(4 << 20)
	}
}

// Bytes below the mark are passed on at the next tick, and when their sender closes.
func TestBytesBelowTheMarkArrive(t *testing.T) {
	for _, after := range []string{"tick", "close"} {
		f, s, client, broker := oneSession(t, 1<<20)
		f.trickle(client, request(1, 11, 1))
		sent := response(1, make([]byte, 900_000)...)[:100_000]
		f.trickle(broker, sent)
		if len(broker.in) == 0 {
			t.Fatal("no bytes wait below a mark")
		}
		if after == "tick" {
			s.loops[0].tick(f.now.Add(time.Second))
		} else {
			broker.end()
		}
		f.round()
		compare(t, "what the client got after the "+after, client.read(1<<20), sent)
	}
}

// markedResponse returns a session in the middle of a response, whose broker has the largest mark, and the rest of
// that response.
func markedResponse(t *testing.T) (f *fakeSystem, s *Server, client, broker *fakeSocket, rest []byte) {
	t.Helper()
	f, s, client, broker = oneSession(t, 4<<20, func(o *Options) { o.MaxSocketBufferBytes = 2 * firstLowWater })
	s.loops[0].watch.clock = func() time.Duration { return 1 } // bytes take no time
	f.trickle(client, request(1, 11, 1))
	frame := response(1, make([]byte, 2<<20)...)
	broker.arrive(frame[:2*bufferCheckBytes])
	fakeRounds(f)
	client.read(4 << 20)
	if broker.lowWater != firstLowWater {
		t.Fatalf("a mark of %d bytes, want %d", broker.lowWater, firstLowWater)
	}
	s.loops[0].reactor.TakeCounts()
	return f, s, client, broker, frame[2*bufferCheckBytes:]
}

// A splice must find the socket empty before the flow waits for its next mark. Linux would delay the ACK of unread bytes.
func TestCallsForOneMark(t *testing.T) {
	f, s, _, broker, rest := markedResponse(t)
	broker.arrive(rest[:firstLowWater+1000])
	fakeRounds(f)
	got := s.loops[0].reactor.TakeCounts()
	got.Bytes, got.Pipes = 0, 0
	if want := (reactor.Counts{Splices: 3}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// A splice is also short if its pipe runs out of slots. The bytes that it leaves must not wait for further ones.
func TestPipeRunsOutOfSlots(t *testing.T) {
	for _, fits := range []int{firstLowWater / 2, firstLowWater, 3 * firstLowWater} {
		f, s, client, broker, rest := markedResponse(t)
		s.sys.Splice = func(from, to, n int) (int, error) { return f.splice(from, to, min(n, fits)) }
		broker.arrive(rest)
		fakeRounds(f)
		compare(t, "what the client got", client.read(4<<20), rest)
	}
}

func TestNoMarkBeforeAuthentication(t *testing.T) {
	f, _, client, broker := oneSession(t, 1<<20)
	sent := request(1, 11, 1, make([]byte, 400_000)...)[:100_000]
	f.trickle(client, sent)
	compare(t, "what the broker got", broker.read(1<<20), sent)
}

// With a mark that cannot be lowered, small frames would wait for ever.
func TestMarkCannotBeLowered(t *testing.T) {
	f, s, client, broker := oneSession(t, 1<<20)
	f.trickle(client, request(1, 11, 1))
	sent := response(1, make([]byte, 400_000)...)
	f.trickle(broker, sent[:10_000])
	s.sys.LowWater = func(int, int) error { return unix.ENOMEM }
	f.trickle(broker, sent[10_000:])
	if !client.gone || !broker.gone {
		t.Error("the session is still open")
	}
}

// The kernel reports the last byte of a frame wherever the frame is cut. No tick helps here.
func TestMarksOnRealSockets(t *testing.T) {
	s := newServerWithoutTicks(t, newEcho(t).dial, rewrite.Rules{})
	c := connect(t, s)
	random := rand.New(rand.NewPCG(1, 1))
	for id := range int32(100) {
		body := make([]byte, random.IntN(3*maxLowWater)>>(id%3*4))
		for rest := request(1, 11, id, body...); len(rest) > 0; {
			n := 1 + random.IntN(len(rest))
			mustWrite(t, c, rest[:n])
			rest = rest[n:]
			onLoop(t, s.loops[0], func() {}) // mostly the loop has drained the socket by then
		}
		if got := codec.ResponseCorrelationID(mustRead(t, c)); got != id {
			t.Fatalf("response %d, want %d", got, id)
		}
	}
}
