// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tiergate/codec"
	"tiergate/rewrite"
	"tiergate/test/kit/stand"
)

// storingBroker is a simulated broker that notes the correlation ids of all whole requests. Like Kafka, it discards
// requests if it finds the close when it finishes a TLS handshake.
type storingBroker struct {
	*broker
	config *tls.Config
	// ready counts the connections that are past their handshake, and ended those that were read to the end.
	ready, ended atomic.Int32

	mu  sync.Mutex
	got []int32
}

func newStoringBroker(t *testing.T, config *tls.Config) *storingBroker {
	t.Helper()
	b := &storingBroker{config: config}
	b.broker = newBroker(t, b.read)
	return b
}

func (b *storingBroker) read(raw *net.TCPConn) {
	defer b.ended.Add(1)
	var c net.Conn = raw
	closed := false
	if b.config != nil {
		secured := tls.Server(raw, b.config)
		_ = secured.Handshake()          // If it fails, so does the first read.
		time.Sleep(5 * time.Millisecond) //nolint:forbidigo // The broker is slower than the proxy.
		_, closed = pollClient(raw)
		c = secured
	}
	b.ready.Add(1)
	for !closed {
		frame, err := readFrame(c)
		if err != nil {
			return
		}
		id := codec.RequestCorrelationID(frame)
		b.mu.Lock()
		b.got = append(b.got, id)
		b.mu.Unlock()
		if !isOneWay(id) {
			c.Write(response(id, 0, 0, 0, 0, 0, 0))
		}
	}
}

// requests returns what has arrived, once so many connections have ended.
func (b *storingBroker) requests(t *testing.T, connections int32) (oneWay, others []int32) {
	t.Helper()
	await(t, "the broker has read everything", func() bool { return b.ended.Load() >= connections })
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, id := range b.got {
		if isOneWay(id) {
			oneWay = append(oneWay, id)
		} else {
			others = append(others, id)
		}
	}
	return oneWay, others
}

// isOneWay tells the requests with acks=0 of a visit from its others.
func isOneWay(id int32) bool { return id >= 100 }

// visit is a client that writes some bytes and leaves, without reading anything.
type visit struct {
	clientTLS, brokerTLS uint16
	bytes                []byte
	resets               bool
	// duringDial makes the proxy's dial last until the client has left.
	duringDial bool
}

func randomVisit(r *rand.Rand) visit {
	versions := []uint16{0, tls.VersionTLS12, tls.VersionTLS13}
	v := visit{clientTLS: versions[r.IntN(3)], brokerTLS: versions[r.IntN(3)], resets: r.IntN(2) == 0, duringDial: r.IntN(3) > 0}
	for id := range 1 + r.Int32N(4) {
		v.bytes = append(v.bytes, [][]byte{
			record(100+id, r.IntN(100)), record(100+id, r.IntN(100)), record(100+id, r.IntN(12_000)),
			produce(9, id, 1, nil, nil, make([]byte, r.IntN(12_000))), produce(3, id, -1, nil, nil, nil),
			request(codec.KeyApiVersions, 0, id), request(codec.KeyMetadata, 1, id), request(19, 2, id),
		}[r.IntN(8)]...)
	}
	if r.IntN(3) == 0 {
		v.bytes = v.bytes[:codec.RequestFixedLen+r.IntN(len(v.bytes)-codec.RequestFixedLen)]
	}
	return v
}

// run connects to an address. It writes once accepted has returned.
func (v visit) run(t *testing.T, address net.Addr, config *tls.Config, accepted func()) {
	t.Helper()
	raw, err := net.Dial("tcp", address.String())
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	c := raw
	if config != nil {
		secured := tls.Client(raw, config)
		if err := secured.Handshake(); err != nil {
			t.Fatal(err)
		}
		c = secured
	}
	accepted()
	mustWrite(t, c, v.bytes)
	if v.resets {
		reset(raw.(*net.TCPConn))
	}
	c.Close()
}

// configsOf returns both sides of TLS in one version, or nil for the version 0.
func configsOf(version uint16, cert tls.Certificate, pool *x509.CertPool) (client, server *tls.Config) {
	if version == 0 {
		return nil, nil
	}
	return &tls.Config{RootCAs: pool, ServerName: "broker.test", ClientSessionCache: tls.NewLRUClientSessionCache(1)},
		&tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: version, MaxVersion: version}
}

// Whatever a client sends first, and whenever and however it leaves, the broker stores the same records with acks=0 as
// from a direct client. After a reset during the dial, it gets nothing else.
func TestRecordsAreStoredAsDirectly(t *testing.T) {
	stand.Tier(t, stand.CI)
	cert, pool := testCert(t)
	for seed := range uint64(150) {
		v := randomVisit(rand.New(rand.NewPCG(seed, 0)))
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			toBroker, ofBroker := configsOf(v.brokerTLS, cert, pool)
			direct := newStoringBroker(t, ofBroker)
			v.run(t, direct.listener.Addr(), toBroker, func() {
				await(t, "the broker is ready", func() bool { return direct.ready.Load() == 1 })
			})
			want, _ := direct.requests(t, 1)

			toBroker, ofBroker = configsOf(v.brokerTLS, cert, pool)
			toProxy, ofProxy := configsOf(v.clientTLS, cert, pool)
			b, left := newStoringBroker(t, ofBroker), make(chan struct{})
			var dials atomic.Int32
			var log journal
			s := newServerWithoutTicks(t, func(ctx context.Context) (net.Conn, error) {
				if v.duringDial {
					select {
					case <-left:
					case <-ctx.Done():
					}
				}
				c, err := b.dial(ctx)
				if err == nil {
					dials.Add(1)
				}
				return c, err
			}, rewrite.Rules{PendingUpload: rewrite.PendingUploadOff}, loggingTo(&log), func(o *Options) {
				if ofProxy != nil {
					o.Endpoints[0].TLS = func() *tls.Config { return ofProxy }
				}
				if toBroker != nil {
					o.Endpoints[0].BrokerTLS = func(string) *tls.Config { return toBroker }
				}
			})
			v.run(t, s.Addr(0), toProxy, func() {})

			ended := func() bool { return len(log.with("session ended")) > 0 }
			awaitOnLoop(t, s, "the proxy has seen the client leave", func(l *loop) bool {
				return ended() || only(l) != nil && only(l).client.HungUp()
			})
			close(left)
			awaitOnLoop(t, s, "the session ends", func(l *loop) bool {
				if se := only(l); se != nil && se.ending.held && b.ready.Load() > 0 {
					l.tick(se.times.dialed.Add(handshakeGrace))
				}
				return ended()
			})

			got, others := b.requests(t, dials.Load())
			if !slices.Equal(got, want) {
				t.Errorf("records %v were stored, and %v directly", got, want)
			}
			if v.resets && v.duringDial && len(others) > 0 {
				t.Errorf("the broker got the requests %v after their client had left", others)
			}
		})
	}
}

// A drain resets a client whose broker is being dialed, unless that would lose a record.
func TestDrainAwaitsTheDialOfARecord(t *testing.T) {
	b, dialed := newStoringBroker(t, nil), make(chan struct{})
	s := newServer(t, func(ctx context.Context) (net.Conn, error) {
		<-dialed
		return b.dial(ctx)
	}, rewrite.Rules{})
	client := connect(t, s)
	mustWrite(t, client, record(100, 10))
	awaitSessions(t, s, 1)
	onLoop(t, s.loops[0], s.loops[0].drain)
	close(dialed)
	if err := ending(t, client); err != nil {
		t.Fatal(err)
	}
	client.Close()
	if got, _ := b.requests(t, 1); len(got) != 1 {
		t.Errorf("%d records were stored, want 1", len(got))
	}
}

// The record of a client that has left does not wait for ever.
func TestDialOfARecordEndsAtTheTimeout(t *testing.T) {
	s := newServerWithoutTicks(t, func(ctx context.Context) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}, rewrite.Rules{}, func(o *Options) { o.DialTimeout = 100 * time.Millisecond })
	client := connect(t, s)
	mustWrite(t, client, record(100, 10))
	client.Close()
	awaitOnLoop(t, s, "the dial has failed", func(l *loop) bool { return l.count.reasons[reasonDial] == 1 })
}

// A client repeats the requests that have got no response, so a late delivery would double its writes.
func TestRequestsOfAClientThatLeftDuringTheDial(t *testing.T) {
	const timeout = 5 * time.Second
	oneWay, acked, versions := record(1, 10), produce(9, 2, -1, nil, nil, nil), request(codec.KeyApiVersions, 0, 3)
	login := slices.Concat(request(saslHandshakeKey, 1, 4, 0, 5, 'P', 'L', 'A', 'I', 'N'), request(saslAuthenticateKey, 0, 5))
	large := record(6, 300_000)
	closes, resets := (*fakeSocket).end, (*fakeSocket).cut
	all := slices.Concat(versions, acked, oneWay)
	for name, tc := range map[string]struct {
		sent []byte
		// The client leaves after waited, and the dial ends after another late.
		leave        func(*fakeSocket)
		waited, late time.Duration
		// last comes in an event of its own just before the client leaves, as the alert of a TLS client does.
		last, want []byte
		// busy is set if the loop sees the bytes only together with the end.
		busy bool
		// scarce is set if the session takes the only place of its address.
		scarce bool
		// calledOff is set if the session must end before its dial does.
		calledOff bool
	}{
		"a reset":                         {sent: slices.Concat(versions, oneWay, acked, oneWay), leave: resets, want: slices.Concat(oneWay, oneWay)},
		"a reset behind a login":          {sent: slices.Concat(login, oneWay), leave: resets, want: slices.Concat(login, oneWay)},
		"a reset behind a large record":   {sent: slices.Concat(acked, large, acked), leave: resets, want: large},
		"a reset without a record":        {sent: slices.Concat(versions, acked), leave: resets, calledOff: true},
		"a reset within a record":         {sent: oneWay[:len(oneWay)-1], leave: resets, calledOff: true},
		"a client that gave up":           {sent: versions, leave: closes, waited: time.Second, calledOff: true},
		"a client that waited":            {sent: slices.Concat(acked, oneWay), leave: closes, waited: time.Second, want: oneWay},
		"a half-close and a quick dial":   {sent: slices.Concat(acked, oneWay), leave: closes, want: slices.Concat(acked, oneWay)},
		"a half-close and a slow dial":    {sent: all, leave: closes, late: timeout - 1, want: all},
		"a half-close at a busy loop":     {sent: all, leave: closes, busy: true, waited: time.Second, want: all},
		"a client with little patience":   {sent: acked, leave: closes, waited: minPatience, calledOff: true},
		"last bytes before giving up":     {sent: acked, last: versions, leave: closes, waited: time.Second, calledOff: true},
		"a dial that ends just in time":   {sent: oneWay, leave: resets, waited: time.Second, late: timeout - 1, want: oneWay},
		"a dial that began again":         {sent: oneWay, leave: resets, late: 2 * timeout, want: oneWay},
		"scarce places and a lost SYN":    {sent: acked, leave: closes, scarce: true, late: closedGrace - 1, want: acked},
		"scarce places and a dead broker": {sent: acked, leave: closes, scarce: true, late: closedGrace, calledOff: true},
		"scarce places and a record":      {sent: all, leave: closes, scarce: true, late: timeout - 1, want: oneWay},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeSystem(1, nullFile(t))
			defer f.closeAll()
			client, broker := &fakeSocket{room: 1 << 20}, &fakeSocket{room: 1 << 20}
			var meanwhile func()
			s, err := f.server(Options{DialTimeout: timeout, Endpoints: []Endpoint{{
				RemoteStorage: noRemoteStorage{},
				Dial: func(context.Context) (net.Conn, error) {
					meanwhile()
					return f.dial(broker), nil
				},
			}}})
			if err != nil {
				t.Fatal(err)
			}
			defer s.cancel()
			l, peer := s.loops[0], &net.TCPAddr{}
			if tc.scarce {
				s.admission.bound(0, 1)
			}
			if err := s.admission.enter(peer); err != nil {
				t.Fatal(err)
			}
			newSession(l, &arrival{endpoint: s.endpoints[0], peer: peer, socket: f.accept(client)})
			meanwhile = func() {
				client.arrive(tc.sent)
				if !tc.busy {
					f.round()
				}
				f.now = f.now.Add(tc.waited)
				if tc.last != nil {
					client.arrive(tc.last)
					f.round()
				}
				tc.leave(client)
				f.round()
				f.now = f.now.Add(tc.late)
				l.tick(f.now)
				if calledOff := len(l.sessions) == 0; calledOff != tc.calledOff {
					t.Errorf("the dial was called off: %v, want %v", calledOff, tc.calledOff)
				}
			}

			f.jobs[0]()
			compare(t, "what the broker got", f.flush(broker), tc.want)
		})
	}
}

// Without SASL, no response can be held back, and the client may have left before the broker is verified. Its record with
// acks=0 must arrive then. It repeats its other write elsewhere.
func TestRecordsForAWrongBrokerReachTheRightOne(t *testing.T) {
	for name, leave := range map[string]func(*net.TCPConn){"a close": func(c *net.TCPConn) { c.Close() }, "a reset": reset} {
		t.Run(name, func(t *testing.T) {
			zero, one := newNodes(t)
			right, left := newStoringBroker(t, nil), make(chan struct{})
			wrong := newBroker(t, func(c *net.TCPConn) {
				readFrame(c)
				c.Write(response(1, 0, 0, 0, 0, 0, 0))
				<-left
				one.serve(c)
			})
			one.advertise("ours", nodeAt(0, right.broker), nodeAt(1, wrong))
			c := upstreamAt(t, zero.Address())
			c.ObserveNodes(nodeAt(0, wrong), nodeAt(1, wrong))
			s := newServer(t, toNode(c, 0), rewrite.Rules{})
			client := connect(t, s)
			wantVersions(t, client)
			mustWrite(t, client, slices.Concat(produce(9, 2, -1, nil, nil, nil), record(100, 10)))
			leave(client)
			awaitOnLoop(t, s, "the proxy has seen the client leave", func(l *loop) bool { return only(l).client.HungUp() })
			close(left)

			if oneWay, others := right.requests(t, 1); !slices.Equal(oneWay, []int32{100}) || len(others) > 0 {
				t.Errorf("node 0 has got the records %v and the requests %v, want only the record 100", oneWay, others)
			}
			if got := one.served.Load(); got != 0 {
				t.Errorf("the wrong broker has got %d requests", got)
			}
		})
	}
}
