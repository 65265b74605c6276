// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"tiergate/codec"
	"tiergate/proxy/reactor"
	"tiergate/rewrite"
	"tiergate/test/kit/stand"
)

// refusingSplice refuses every splice from the nth on that empties a pipe.
func refusingSplice(sys *reactor.System, n int32, errno unix.Errno) {
	var emptied atomic.Int32
	splice := sys.Splice
	sys.Splice = func(from, to, size int) (int, error) {
		if _, err := unix.FcntlInt(uintptr(from), unix.F_GETPIPE_SZ, 0); err == nil {
			emptied.Add(1)
		}
		if emptied.Load() >= n {
			return 0, errno
		}
		return splice(from, to, size)
	}
}

// Large frames pass whole in both directions without the calls that are for speed, with one warning for
// all loops.
func TestRefusedCalls(t *testing.T) {
	stand.Tier(t, stand.CI)
	body := make([]byte, 4<<20)
	_, _ = rand.Read(body)
	for _, c := range []struct {
		name, call string
		refuse     func(*reactor.System, unix.Errno)
	}{
		{"splice", "splice", func(s *reactor.System, e unix.Errno) { refusingSplice(s, 0, e) }},
		{"splice of a filled pipe", "splice", func(s *reactor.System, e unix.Errno) { refusingSplice(s, 1, e) }},
		{"splice within a frame", "splice", func(s *reactor.System, e unix.Errno) { refusingSplice(s, 3, e) }},
		{"pipe", "pipe2", func(s *reactor.System, e unix.Errno) { s.Pipe = func([]int, int) error { return e } }},
		{"resize", "fcntl F_SETPIPE_SZ", func(s *reactor.System, e unix.Errno) { s.Resize = func(int, int) (int, error) { return 0, e } }},
		{"mark", "setsockopt SO_RCVLOWAT", func(s *reactor.System, e unix.Errno) { s.LowWater = func(int, int) error { return e } }},
	} {
		for _, errno := range []unix.Errno{unix.EPERM, unix.ENOSYS, unix.EACCES} {
			t.Run(fmt.Sprint(c.name, " ", unix.ErrnoName(errno)), func(t *testing.T) {
				j := &journal{}
				s := unstarted(t, newEcho(t).dial, rewrite.Rules{}, loggingTo(j), func(o *Options) { o.Loops = 2 })
				s.tickEvery = 1000 * time.Hour // a frame that is incomplete at a tick gets no mark
				c.refuse(&s.sys.System, errno)
				if err := s.Start(); err != nil {
					t.Fatal(err)
				}
				for range s.loops {
					client := connect(t, s)
					mustWrite(t, client, request(1, 11, 1))
					mustRead(t, client) // only an accepted client gets marks
					// The rest is sent after the warning, because a mark needs a frame that is incomplete.
					sent := request(1, 11, 2, body...)
					mustWrite(t, client, sent[:len(sent)/2])
					await(t, "the warning", func() bool { return len(j.with("is refused", "call="+c.call)) > 0 })
					mustWrite(t, client, sent[len(sent)/2:])
					if got, want := mustRead(t, client), response(2, sent[codec.RequestFixedLen:]...); !bytes.Equal(got, want) {
						t.Errorf("the response of %d bytes differs from the %d that were sent", len(got), len(want))
					}
				}
				if got := j.with("WARN", "call="+c.call, "error="+errno.Error()); len(got) != 1 {
					t.Errorf("warnings: %q, want one", got)
				}
			})
		}
	}
}

// A socket that fails with the error of a refusal ends its session, and others go on splicing.
func TestFailedSocketIsNoRefusal(t *testing.T) {
	b := newBroker(t, func(c *net.TCPConn) {
		_, _ = readFrame(c)
		writeResponse(c, 1, 4<<20)
	})
	j := &journal{}
	s := unstarted(t, b.dial, rewrite.Rules{}, loggingTo(j))
	var calls atomic.Int32
	splice := s.sys.Splice
	s.sys.Splice = func(from, to, n int) (int, error) {
		if calls.Add(1) == 1 {
			return 0, unix.EACCES
		}
		return splice(from, to, n)
	}
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	first := connect(t, s)
	mustWrite(t, first, request(1, 11, 1))
	if _, err := readFrame(first); err == nil {
		t.Error("the response of the failed socket is whole")
	}
	first.Close()
	before := calls.Load()
	second := connect(t, s)
	mustWrite(t, second, request(1, 11, 1))
	checkResponse(t, second, 1, 4<<20)
	if splices, warnings := calls.Load()-before, j.with("is refused"); splices == 0 || len(warnings) > 0 {
		t.Errorf("%d splices afterwards, warnings %q: want some, and none", splices, warnings)
	}
}
