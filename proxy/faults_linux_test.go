// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"tiergate/codec"
	"tiergate/proxy/reactor"
	"tiergate/rewrite"
)

// failing is a poller some of whose calls fail.
type failing struct {
	reactor.Poller
	runs, posts error
}

func (f *failing) Post(task func()) error {
	if f.posts != nil {
		return f.posts
	}
	return f.Poller.Post(task)
}

func (f *failing) Run(event func(int, reactor.Edges), again func()) error {
	return errors.Join(f.Poller.Run(event, again), f.runs)
}

// Start that cannot open all loops stops those that it has started.
func TestStartWithoutPollers(t *testing.T) {
	s := unstarted(t, refuse, rewrite.Rules{}, func(o *Options) { o.Loops = 2 })
	opened := 0
	s.sys.openPoller = func(o reactor.PollerOptions) (reactor.Poller, error) {
		if o.WatchRuntime != (opened == 0) {
			t.Errorf("loop %d has %+v; only the first is to watch the runtime", opened, o)
		}
		if opened++; opened == 2 {
			return nil, unix.EMFILE
		}
		return reactor.OpenGnet(o)
	}
	if err := s.Start(); !errors.Is(err, unix.EMFILE) {
		t.Fatalf("Start: %v, want %v", err, unix.EMFILE)
	}
}

// A loop whose poller fails says so, ends its sessions, and keeps nothing from closing.
func TestPollerFails(t *testing.T) {
	j := &journal{}
	s := unstarted(t, newEcho(t).dial, rewrite.Rules{}, loggingTo(j))
	s.tickEvery = 1 << 60
	f := &failing{runs: errors.New("lost")}
	s.sys.openPoller = func(o reactor.PollerOptions) (_ reactor.Poller, err error) {
		f.Poller, err = reactor.OpenGnet(o)
		return f, err
	}
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	_ = s.Close()
	j.awaitLine(t, "ERROR an event loop failed: its clients are disconnected, and new ones may get no response: restart tiergate, and please report it", "lost")
	f.posts = errors.New("full")
	s.loops[0].post(func() {})
	j.awaitLine(t, "ERROR an event loop cannot be woken: restart tiergate, and please report it", "full")
}

// breaking is a poller whose Run fails when a test stops it.
type breaking struct{ reactor.Poller }

func (b breaking) Run(event func(int, reactor.Edges), again func()) error {
	return errors.Join(b.Poller.Run(event, again), unix.EBADF)
}

// After a poller has failed, no client waits for its loop, the other loops serve the new ones,
// and the server can be drained. It is not alive, so that a supervisor restarts it.
func TestFailedLoopLeavesTheRotation(t *testing.T) {
	s := unstarted(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) { o.Loops = 2 })
	var last reactor.Poller
	s.sys.openPoller = func(o reactor.PollerOptions) (_ reactor.Poller, err error) {
		if last, err = reactor.OpenGnet(o); len(s.loops) == 0 {
			return last, err
		}
		return breaking{last}, err
	}
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	lost, kept := connect(t, s), connect(t, s) // on the second loop, and on the first
	served(t, lost)
	served(t, kept)
	busy := make(chan struct{})
	s.loops[1].post(func() { <-busy })
	last.Stop()
	queued := begin(t, connect(t, s))
	await(t, "a client is given to the loop that is about to fail", func() bool { return s.next.Load() == 3 })
	close(busy)
	_ = ending(t, lost)
	if err := ending(t, queued); !errors.Is(err, unix.ECONNRESET) {
		t.Errorf("the client that waited for the loop saw %v, want a reset", err)
	}
	served(t, kept)
	kept.Close()
	for range 4 {
		c := connect(t, s)
		served(t, c)
		c.Close()
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := s.Alive(ctx); !errors.Is(err, errLoopFailed) {
		t.Errorf("Alive: %v, want %v", err, errLoopFailed)
	}
	if err := s.Drain(ctx); err != nil {
		t.Errorf("Drain: %v", err)
	}
}

// A session whose client or broker the poller refuses leaves nothing.
func TestRegistrationFails(t *testing.T) {
	for refused, want := range []string{"WARN client connection closed: the event loop cannot watch its socket", "WARN session closed: the broker cannot be reached"} {
		j := &journal{}
		b := newBroker(t, silence)
		s := unstarted(t, b.dial, rewrite.Rules{}, loggingTo(j))
		r := &refusing{refused: refused}
		s.sys.openPoller = func(o reactor.PollerOptions) (_ reactor.Poller, err error) {
			r.Poller, err = reactor.OpenGnet(o)
			return r, err
		}
		if err := s.Start(); err != nil {
			t.Fatal(err)
		}
		c, err := net.Dial("tcp", s.Addr(0).String())
		if err == nil {
			_ = c.SetDeadline(time.Now().Add(patience))
			err = endingOfBegun(t, c)
			c.Close()
		}
		j.awaitLine(t, want, "no space left on device")
		if !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("the client saw %v, want a reset", err)
		}
		awaitSessions(t, s, 0)
		if s.admission.open != 0 {
			t.Errorf("%d places are taken", s.admission.open)
		}
	}
}

// refusing is a poller that refuses the socket of a number.
type refusing struct {
	reactor.Poller
	refused, seen int
}

func (r *refusing) Add(fd int) error {
	if r.seen++; r.seen == r.refused+1 {
		return os.NewSyscallError("epoll_ctl", unix.ENOSPC)
	}
	return r.Poller.Add(fd)
}

// A request that comes while the proxy drains does not end the broker's connection in front of the
// responses that are due: with TLS 1.2 a Java broker drops them once it has read the end.
func TestDrainKeepsTheBrokerUntilTheLastResponse(t *testing.T) {
	f, s, client, broker := oneSession(t, 1<<20)
	client.arrive(append(request(30, 1, 1), request(30, 1, 2)...))
	f.round()
	broker.arrive(response(1))
	f.round()
	s.loops[0].drain()
	client.arrive(request(30, 1, 3))
	f.round()
	if broker.shut {
		t.Error("the broker sees the end in front of its last response")
	}
	broker.arrive(response(2))
	for f.round() {
	}
	compare(t, "what the client got", client.read(1000), append(response(1), response(2)...))
	if !client.over() || !broker.shut {
		t.Error("the session does not end")
	}
}

// Tokens, and requests behind them, that come byte by byte are distinguished all the same.
func TestTokensByteByByte(t *testing.T) {
	f, _, client, broker := oneSession(t, 1000)
	ok, token, after := response(1, 0, 0, 0, 0, 0, 0), frameOf([]byte("n,,n=alice")...), request(30, 1, 2)
	send := func(p []byte) (got []byte) {
		for _, b := range p {
			client.arrive([]byte{b})
			f.round()
			got = append(got, broker.read(1000)...)
		}
		return got
	}
	compare(t, "the handshake", send(handshakeV0(1, "SCRAM-SHA-256")), handshakeV0(1, "SCRAM-SHA-256"))
	broker.arrive(ok)
	f.round()
	compare(t, "the token", send(token), token)
	broker.arrive(token)
	f.round()
	compare(t, "the request", send(after), after)
	broker.arrive(response(2))
	f.round()
	compare(t, "what the client got", client.read(1000), append(append(ok, token...), response(2)...))
}

// Bytes of a large frame are spliced through every failure that splice can have, and when
// the socket fails, the session ends and no pipe is left.
func TestSpliceFails(t *testing.T) {
	for _, broken := range []func(*fakeSocket){(*fakeSocket).cut, (*fakeSocket).end} {
		f, s, client, broker := oneSession(t, 1<<20)
		client.arrive(request(1, 11, 1))
		f.round()
		broker.arrive(response(1, make([]byte, 900_000)...)[:300_000])
		f.round()
		broken(broker)
		client.end()
		f.round()
		s.loops[0].tick(f.now)
		f.round()
		s.loops[0].tick(f.now.Add(s.opts.Load().LingerTimeout + closingTimeout))
		if l, left := s.loops[0], s.loops[0].reactor.State(); len(l.sessions) != 0 || left.Pipes != left.IdlePipes || f.misuse != "" {
			t.Errorf("%d sessions, %d pipes of which %d are idle; %s", len(l.sessions), left.Pipes, left.IdlePipes, f.misuse)
		}
	}
}

// What waits for the sessions of a server ends with its context.
func TestDrainOfALoopThatDoesNotRun(t *testing.T) {
	f, s, _, _ := oneSession(t, 10)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.sessions(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("sessions: %v", err)
	}
	f.tasks = nil
}

// fakeExchange sends what a client does, and gives the broker's replies.
func fakeExchange(f *fakeSystem, client, broker *fakeSocket, sent, reply []byte) {
	client.arrive(sent)
	f.round()
	broker.arrive(reply)
	f.round()
	for len(f.jobs) > 0 {
		job := f.jobs[0]
		f.jobs = f.jobs[1:]
		job()
		f.round()
	}
}

// Frames that cannot be understood, at every place where that is found out, end their
// session for the right reason, and nothing of it is left.
func TestBrokenFramesEverywhere(t *testing.T) {
	versionsRequest := request(codec.KeyApiVersions, 3, 1, 0, 1, 1, 0)
	versions := responseFrame(1, versionsResponse(3, 10))
	small := append(request(2, 11, 2), 0xff, 0xff)
	codec.PutSize(small)
	cut := request(2, 11, 2)
	cut[12], cut[13] = 0x7f, 0xff // the length of the client id
	handshake, ok := handshakeV0(1, "SCRAM-SHA-256"), response(1, 0, 0, 0, 0, 0, 0)
	whole := append(sized(1<<20), request(2, 11, 2)[codec.SizeLen:]...)
	limited := func(o *Options) { o.MaxBufferedBytes = 1 << 20 }
	for _, c := range []struct {
		name string
		// Each is what the client sends, and what the broker does then.
		exchanges [][2][]byte
		want      reason
		change    func(*Options)
	}{
		{"a small request of partitions", [][2][]byte{{versionsRequest, versions}, {small, nil}}, reasonMalformed, nil},
		{"a large request of partitions", [][2][]byte{{versionsRequest, versions}, {largeAndBad(), nil}}, reasonMalformed, nil},
		{"a request that needs the broker's versions first", [][2][]byte{{cut, nil}}, reasonMalformed, nil},
		{"the broker's versions", [][2][]byte{{pendingRequest(2, 1), response(1, 0)}}, reasonMalformed, nil},
		{"a lookup's response", [][2][]byte{{versionsRequest, versions}, {pendingRequest(2, 1), response(1, 0)}}, reasonMalformed, nil},
		{"a request behind tokens", [][2][]byte{{handshake, ok}, {frameOf(0, 1, 2), nil}}, reasonMalformed, nil},
		{"a handshake", [][2][]byte{{brokenHandshake(), nil}}, reasonMalformed, nil},
		{"a frame for which there is never room", [][2][]byte{{versionsRequest, versions}, {whole, nil}}, reasonBufferFull, limited},
	} {
		t.Run(c.name, func(t *testing.T) {
			j := &journal{}
			f, s, client, broker := oneSession(t, 1<<20, loggingTo(j), func(o *Options) {
				if c.change != nil {
					c.change(o)
				}
			})
			for _, e := range c.exchanges {
				fakeExchange(f, client, broker, e[0], e[1])
			}
			client.end()
			broker.end()
			f.round()
			s.loops[0].tick(f.now.Add(time.Minute))
			l := s.loops[0]
			if len(j.with("session closed: ", "reason="+c.want.String())) != 1 || len(l.sessions) != 0 || len(f.socks) != 0 || s.account.total.Load() != 0 || f.misuse != "" {
				t.Errorf("want %v, got %q; %d sessions, %d sockets, %d bytes; %s", c.want, j.lines, len(l.sessions), len(f.socks), s.account.total.Load(), f.misuse)
			}
		})
	}
}

// brokenHandshake is one whose client id does not fit.
func brokenHandshake() []byte {
	bad := handshakeV0(1, "PLAIN")
	bad[12], bad[13] = 0x7f, 0xff // the length of the client id
	return bad
}

// A response that is due before a large request is there while that is read off the loop, and
// reaches the client, though the request cannot be understood.
func TestResponseBeforeALargeBadRequest(t *testing.T) {
	f, _, client, broker := oneSession(t, 1<<20)
	fakeExchange(f, client, broker, request(codec.KeyApiVersions, 3, 1, 0, 1, 1, 0), responseFrame(1, versionsResponse(3, 10)))
	fakeExchange(f, client, broker, request(30, 1, 2), response(2))
	client.read(1 << 20)
	client.arrive(append(request(30, 1, 3), largeAndBad()...))
	f.round()
	broker.arrive(response(3))
	f.round()
	if len(f.jobs) != 1 {
		t.Fatalf("%d jobs, want one", len(f.jobs))
	}
	f.jobs[0]()
	for f.round() {
	}
	compare(t, "what the client got", client.read(1000), response(3))
}

// A session whose request is read off the loop while the server closes ends for that reason.
func TestShutdownDuringWork(t *testing.T) {
	j := &journal{}
	f, s, client, broker := oneSession(t, 1<<20, loggingTo(j))
	fakeExchange(f, client, broker, request(codec.KeyApiVersions, 3, 1, 0, 1, 1, 0), responseFrame(1, versionsResponse(3, 10)))
	client.arrive(largeAndBad())
	f.round()
	s.cancel()
	f.jobs[0]()
	f.round()
	if len(s.loops[0].sessions) != 0 || len(j.with("a frame cannot be understood")) != 0 {
		t.Errorf("%d sessions, %q", len(s.loops[0].sessions), j.lines)
	}
}

// A client that takes what it was sent, however slowly, keeps its session when the broker is gone.
func TestSlowReaderOutlivesItsBroker(t *testing.T) {
	f, s, client, broker := oneSession(t, 1000, func(o *Options) { o.MaxPipes = -1 })
	client.arrive(request(1, 11, 1))
	f.round()
	want := response(1, make([]byte, 100_000)...)
	broker.arrive(want)
	broker.end()
	var got []byte
	for second := range 120 {
		f.round()
		got = append(got, client.read(1000)...)
		f.round()
		s.loops[0].tick(f.now.Add(time.Duration(second) * time.Second))
	}
	compare(t, "the response", got, want)
}

// SaslHandshake behind a large request is sent, as it is at any other time.
func TestHandshakeBehindALargeRequest(t *testing.T) {
	f, _, client, broker := oneSession(t, 1<<20)
	large := request(30, 1, 1, make([]byte, 2*reactor.ReadSize)...)
	handshake := handshakeV0(2, "PLAIN")
	client.arrive(large)
	f.round()
	client.arrive(handshake)
	var got []byte
	for f.round() {
		got = append(got, broker.read(1<<20)...)
	}
	compare(t, "what the broker got", append(got, broker.read(1<<20)...), append(large, handshake...))
}

// largeAndBad is a request that is read off the loop, of which nothing can be read.
func largeAndBad() []byte {
	bad := append(request(2, 11, 2), make([]byte, largeFrame)...)
	for i := range bad[15:] {
		bad[15+i] = 0xff
	}
	codec.PutSize(bad)
	return bad
}

// Work off the loop that has not begun when its session ends does not begin.
func TestWorkOfASessionThatHasEnded(t *testing.T) {
	f, s, client, broker := oneSession(t, 1<<20, func(o *Options) { o.Loops = 1 })
	fakeExchange(f, client, broker, request(codec.KeyApiVersions, 3, 1, 0, 1, 1, 0), responseFrame(1, versionsResponse(3, 10)))
	req, _ := largeLookup()
	client.arrive(req)
	f.round()
	se := only(s.loops[0])
	if se == nil || se.requests.stall != stallMachine || len(f.jobs) != 1 {
		t.Fatalf("the request is not worked on off the loop: %d jobs", len(f.jobs))
	}
	s.heavy <- struct{}{} // others work
	client.cut()
	broker.cut()
	f.round()
	se.end(reasonClientClosed, nil)
	f.jobs[0]()
	f.round()
	if len(s.heavy) != 1 || s.account.total.Load() != 0 || len(f.socks) != 0 || f.misuse != "" {
		t.Errorf("%d bytes, %d sockets are left; %s", s.account.total.Load(), len(f.socks), f.misuse)
	}
}

// Room is made for nobody once the server closes: nothing waits for loops that have ended.
func TestReclaimEnds(t *testing.T) {
	_, s, _, _ := oneSession(t, 10)
	s.cancel()
	s.account.total.Add(s.account.limit.Load() + 1)
	s.makeRoom()
	s.reclaim()
	if n := len(s.loops[0].sessions); n != 1 {
		t.Errorf("%d sessions, want 1", n)
	}
}

// A loop moves what is too much for one round, past readers that stop.
func TestLargeResponseWithBackPressure(t *testing.T) {
	s := newServer(t, newBroker(t, bodyOf(16<<20)).dial, rewrite.Rules{})
	c := connect(t, s)
	mustWrite(t, c, request(30, 1, 1))
	awaitSession(t, s, "the client's socket takes no more", func(se *session) bool { return se.client.HasUnsent() && !se.client.State().Writable })
	compare(t, "the response", mustRead(t, c), response(1, make([]byte, 16<<20)...))
}
