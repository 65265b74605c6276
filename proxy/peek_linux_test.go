// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"tiergate/proxy/reactor"
)

// The head of a large frame after a large one is looked at, and spliced with the rest: nothing
// of it is read or written. A small one after that is looked at once, and read.
func TestHeadsOfLargeFramesAreNotRead(t *testing.T) {
	f, s, client, broker := oneSession(t, 1<<20)
	l := s.loops[0]
	client.arrive(slices.Concat(request(1, 11, 1), request(1, 11, 2), request(1, 11, 3), request(1, 11, 4)))
	f.round()
	l.reactor.TakeCounts()
	large := make([]byte, spliceMin+20_000)
	sent := slices.Concat(response(1, large...), response(2, large...), response(3, large...), response(4, 1, 2, 3))
	broker.arrive(sent)
	f.round()
	compare(t, "what the client got", client.read(1<<20), sent)
	got := l.reactor.TakeCounts()
	got.Bytes, got.Pipes = 0, 0
	// The first is read in two pieces, of reactor.ReadSize and the rest. The others cost a look each,
	// and leave their pipe together. The last is read then.
	if want := (reactor.Counts{Reads: 2 + 3 + 1, Writes: 2 + 1, Splices: 3}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// Frames pass as they came wherever the bytes of a head are cut, after a large frame.
func TestHeadsAfterLargeFramesInPieces(t *testing.T) {
	large := make([]byte, 2*reactor.ReadSize)
	for i := range large {
		large[i] = byte(i / 251)
	}
	for cut := range 16 {
		for _, next := range [][]byte{response(2, large...), response(2, 1, 2, 3, 4)} {
			f, s, client, broker := oneSession(t, 1<<20)
			client.arrive(slices.Concat(request(1, 11, 1), request(1, 11, 2), request(1, 11, 3)))
			f.round()
			sent := slices.Concat(response(1, large...), next, response(3, large...))
			at := len(large) + 8 + cut
			broker.arrive(sent[:at])
			f.round()
			broker.arrive(sent[at:])
			f.round()
			compare(t, "what the client got", client.read(1<<20), sent)
			if f.misuse != "" || len(s.loops[0].sessions) != 1 {
				t.Errorf("cut at %d: %d sessions; %s", cut, len(s.loops[0].sessions), f.misuse)
			}
		}
	}
}

// A peer that resets after a large frame is known to be gone; one that ends there is not. The
// kernel reports a reset once, to the call that only looks too.
func TestResetAfterALargeFrame(t *testing.T) {
	for _, tt := range []struct {
		name string
		what func(*fakeSocket)
		gone bool
	}{{"reset", (*fakeSocket).cut, true}, {"ended", (*fakeSocket).end, false}} {
		f, s, client, broker := oneSession(t, 1<<20)
		client.arrive(request(1, 11, 1))
		f.round()
		sent := response(1, make([]byte, 2*reactor.ReadSize)...)
		broker.arrive(sent)
		f.round()
		compare(t, "what the client got", client.read(1<<20), sent)
		se := only(s.loops[0])
		tt.what(broker)
		f.round()
		if !se.broker.Ended() || se.broker.Shut() != tt.gone {
			t.Errorf("%s: the broker has ended: %v, is gone: %v; want true and %v", tt.name, se.broker.Ended(), se.broker.Shut(), tt.gone)
		}
	}
}

// A response out of order is found by looking too.
func TestWrongOrderAfterALargeFrame(t *testing.T) {
	f, s, client, broker := oneSession(t, 1<<20)
	client.arrive(slices.Concat(request(1, 11, 1), request(1, 11, 2)))
	f.round()
	broker.read(1 << 20)
	first := response(1, make([]byte, 2*reactor.ReadSize)...)
	broker.arrive(slices.Concat(first, response(7, make([]byte, 2*reactor.ReadSize)...)))
	f.round()
	compare(t, "what the client got", client.read(1<<20), first)
	s.loops[0].tick(f.now.Add(2 * closingTimeout))
	if got := testutil.ToFloat64(s.metrics.ended.WithLabelValues(reasonOrder.String())); got != 1 {
		t.Errorf("%v sessions ended as %s, want 1", got, reasonOrder)
	}
}

// The end of the broker's direction is not read while a pipe has bytes for the client: the session
// would begin to close, and a slow client would lose the end of its response.
func TestSlowClientGetsTheLastLargeFrame(t *testing.T) {
	f, s, client, broker := oneSession(t, 100_000)
	client.arrive(request(1, 11, 1))
	client.end()
	f.round()
	sent := response(1, make([]byte, 400_000)...)
	broker.arrive(sent)
	broker.end()
	var got []byte
	for range 6 {
		f.round()
		f.now = f.now.Add(closingTimeout)
		s.loops[0].tick(f.now)
		got = append(got, client.read(1<<20)...)
	}
	compare(t, "what the client got", got, sent)
}

// The end is not taken by the look behind a frame that is still in its pipe, and a failure is not lost there.
func TestResetBehindASplicedFrame(t *testing.T) {
	f, s, client, broker := oneSession(t, 100_000)
	client.arrive(request(1, 11, 1))
	f.round()
	sent := response(1, make([]byte, 400_000)...)
	broker.arrive(sent)
	broker.cut()
	f.round()
	if se := only(s.loops[0]); se.broker.Ended() || !se.broker.Shut() || !se.client.State().Piped {
		t.Fatalf("the broker has ended: %t, takes nothing: %t; the client: %+v", se.broker.Ended(), se.broker.Shut(), se.client.State())
	}
	var got []byte
	for range 6 {
		got = append(got, client.read(1<<20)...)
		f.round()
	}
	compare(t, "what the client got", got, sent)
	if !client.shut {
		t.Error("the client has not got the end")
	}
}

// Only bytes of a frame that is incomplete may be kept back by the socket, and only until the next tick.
func TestOnlyIncompleteFramesAreCorked(t *testing.T) {
	for _, size := range []int{1000, 40_000} {
		f, s, client, broker := oneSession(t, 1<<20)
		frame := func(id int32) []byte { return request(30, 1, id, make([]byte, size)...) }
		sends := func(what string, p []byte, want bool) {
			t.Helper()
			client.arrive(p)
			fakeRounds(f)
			if got := broker.read(1 << 20); broker.corked != want || len(got) != len(p) {
				t.Errorf("%d bytes, %s: %d of %d bytes were sent, corked: %t", size, what, len(got), len(p), broker.corked)
			}
		}
		half := size / 2
		sends("the first half", frame(1)[:half], true)
		sends("the second half", frame(1)[half:], false)
		sends("a frame and a half", append(frame(2), frame(3)[:half]...), false)
		s.loops[0].tick(f.now)
		sends("more after a tick", frame(3)[half:size*9/10], false)
	}
}

// These are the system calls for a frame that follows another one of its size, and arrives in pieces.
func TestCallsForFramesOfMediumSize(t *testing.T) {
	for _, tt := range []struct {
		name        string
		size, piece int
		want        reactor.Counts
	}{
		{name: "one batch is copied", size: 16 << 10, piece: 1 << 20, want: reactor.Counts{Reads: 1, Writes: 1}},
		{name: "two batches are spliced", size: 32 << 10, piece: 1 << 20, want: reactor.Counts{Reads: 1, Splices: 2}},
		{name: "a short rest is spliced", size: 64 << 10, piece: 65_000, want: reactor.Counts{Reads: 2, Splices: 5}},
		{name: "a mark joins segments", size: 32 << 10, piece: 1448, want: reactor.Counts{Reads: 2, Splices: 5, Controls: 2}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f, s, client, broker := oneSession(t, 1<<20)
			client.arrive(slices.Concat(request(1, 11, 1), request(1, 11, 2)))
			f.round()
			body := make([]byte, tt.size)
			first, second := response(1, body...), response(2, body...)
			broker.arrive(first)
			fakeRounds(f)
			s.loops[0].reactor.TakeCounts()

			for piece := range slices.Chunk(second, tt.piece) {
				broker.arrive(piece)
				f.round()
			}

			compare(t, "what the client got", client.read(1<<20), slices.Concat(first, second))
			got := s.loops[0].reactor.TakeCounts()
			got.Bytes, got.Pipes = 0, 0
			if got != tt.want {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
		})
	}
}

// A peek counts the bytes in the socket. A frame that arrives after the peek passes too.
func TestBytesAfterAPeek(t *testing.T) {
	f, s, client, broker := oneSession(t, 1<<20)
	body := make([]byte, 2*bulkMin)
	first, counted, late := request(30, 1, 1, body...), request(30, 1, 2, body...), request(30, 1, 3)
	client.arrive(first)
	fakeRounds(f)

	client.arrive(counted)
	arriveDuringSplice(s, client, late)
	fakeRounds(f)

	compare(t, "what the broker got", broker.read(1<<20), slices.Concat(first, counted, late))
}

// Bytes that arrive after the peek at an incomplete frame are read before a mark is set. Linux would delay their ACK.
func TestNoMarkOverUnreadBytes(t *testing.T) {
	f, s, client, broker := oneSession(t, 4<<20)
	client.arrive(slices.Concat(request(1, 11, 1), request(1, 11, 2)))
	f.round()
	broker.arrive(response(1, make([]byte, 2*bulkMin)...))
	fakeRounds(f)
	client.read(4 << 20)

	const counted, sent = 100, firstLowWater / 2
	frame := response(2, make([]byte, 1<<20)...)
	broker.arrive(frame[:counted])
	splice := s.sys.Splice
	s.sys.Splice = func(from, to, n int) (int, error) {
		s.sys.Splice = splice
		defer broker.arrive(frame[counted:sent])
		return splice(from, to, n)
	}
	fakeRounds(f)

	compare(t, "what the client got", client.read(4<<20), frame[:sent])
}
