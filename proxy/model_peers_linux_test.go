// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	"tiergate/proxy/reactor"
)

// peer is a client or a broker of the model: the other end of one of the proxy's sockets,
// with TLS or without.
type peer struct {
	*fakeSocket
	// conn is nil on a plaintext connection; wire has its ciphertext. With updates, records
	// come from there instead, key updates among them.
	conn    *tls.Conn
	wire    *memory
	updates *updater
	// updated counts key updates: crypto/tls takes no more responses to them in a row than 16.
	updated int
	rnd     *rand.Rand
	// err ended the reading of TLS: io.EOF after close_notify.
	err error
	// broken: the peer has sent what is no TLS record. notified: it has sent close_notify.
	broken, notified bool
	dropped          bool
}

// send lets up to n bytes of data arrive, as ciphertext under TLS, where a record may be cut
// anywhere, and returns the rest of data.
func (x *peer) send(data []byte, n int) []byte {
	if x.dropped {
		return nil
	}
	if x.conn == nil {
		n = min(n, len(data))
		x.arrive(data[:n])
		return data[n:]
	}
	for n > 0 && len(data)+len(x.wire.out) > 0 {
		if len(x.wire.out) == 0 {
			m := min(n, len(data))
			x.seal(data[:m])
			data = data[m:]
		}
		m := min(n, len(x.wire.out))
		x.arrive(x.wire.out[:m])
		x.wire.out = x.wire.out[m:]
		n -= m
	}
	return data
}

// Types of TLS records (RFC 8446, 5.1).
const (
	recordAlert = 21
	recordData  = 23
)

// maxUpdates is the most key updates of a peer.
const maxUpdates = 16

// seal puts the records of data on the wire.
func (x *peer) seal(data []byte) {
	x.wire.out = slices.Grow(x.wire.out, len(data)+len(data)/64+256)
	if x.updates == nil {
		_, _ = x.conn.Write(data) // wire takes everything
		return
	}
	for len(data) > 0 {
		if x.updated < maxUpdates && x.rnd.IntN(4) == 0 {
			x.updated++
			x.wire.out = append(x.wire.out, x.updates.update()...)
		}
		n := min(len(data), 1+x.rnd.IntN(16<<10))
		x.wire.out = append(x.wire.out, x.updates.record(recordData, data[:n:n]...)...)
		data = data[n:]
	}
}

// finish has the peer end its direction after data: by close_notify and the end of TCP, or one
// of them.
func (x *peer) finish(data []byte) {
	if x.ended {
		return
	}
	x.send(data, 1<<30)
	how := x.rnd.IntN(3)
	if x.conn == nil || how == 0 || x.notified {
		x.end()
		return
	}
	x.notified = true
	const warning, closeNotify = 1, 0
	if x.updates != nil {
		x.wire.out = x.updates.record(recordAlert, warning, closeNotify)
	} else {
		_ = x.conn.CloseWrite()
	}
	x.send(nil, 1<<30)
	if how == 1 {
		x.end()
	}
}

// corrupt has the peer send a record after data that cannot be decrypted.
func (x *peer) corrupt(data []byte) {
	x.send(data, 1<<30)
	x.broken = true
	x.arrive([]byte{recordData, 3, 3, 0, 40})
	x.arrive(make([]byte, 40))
}

// drop forgets what the peer has not sent yet, in the middle of a record it may be. The peer
// sends nothing after that.
func (x *peer) drop() {
	x.dropped = true
	if x.wire != nil {
		x.wire.out = nil
	}
}

// read has the peer read up to n bytes, and returns what they give.
func (x *peer) read(n int) (got []byte) {
	in := x.fakeSocket.read(n)
	if x.conn == nil || len(in) == 0 {
		return in
	}
	x.wire.in = append(x.wire.in, in...)
	got = make([]byte, 0, len(x.wire.in)+17<<10) // a record has 16 KiB

	for x.err == nil {
		m, err := x.conn.Read(got[len(got):cap(got)])
		got = got[:len(got)+m]
		if errors.Is(err, errAgain) {
			break
		}
		x.err = err
	}
	return got
}

// fault returns what is wrong with the proxy's TLS: records that cannot be read, or an end
// without close_notify.
func (x *peer) fault() error {
	switch {
	case x.conn == nil || x.broken:
	case x.err != nil && !errors.Is(x.err, io.EOF):
		return x.err
	case x.err == nil && x.shut && len(x.out) == 0 && !x.rst && !x.reset && !x.failed:
		return errors.New("the direction ended without close_notify")
	}
	return nil
}

// memory is what the TLS of a peer reads and writes: its Conn during the handshake, in and out
// afterwards.
type memory struct {
	net.Conn
	in, out []byte
}

// errAgain says that there is nothing to read now. As it is temporary, TLS goes on afterwards.
var errAgain = &net.DNSError{Err: "nothing now", IsTemporary: true}

func (m *memory) Read(p []byte) (int, error) {
	switch {
	case m.Conn != nil:
		return m.Conn.Read(p)
	case len(m.in) == 0:
		return 0, errAgain
	}
	n := copy(p, m.in)
	m.in = m.in[n:]
	return n, nil
}

func (m *memory) Write(p []byte) (int, error) {
	if m.Conn != nil {
		return m.Conn.Write(p)
	}
	m.out = append(m.out, p...)
	return len(p), nil
}

// SetWriteDeadline is called in front of close_notify.
func (*memory) SetWriteDeadline(time.Time) error { return nil }

// modelTLS has the certificate of both sides of TLS in the model.
type modelTLS struct {
	cert tls.Certificate
	pool *x509.CertPool
}

func newModelTLS(t *testing.T) modelTLS {
	cert, pool := testCert(t)
	return modelTLS{cert, pool}
}

// config is for a server or a client. X25519 alone is cheap.
func (a modelTLS) config() *tls.Config {
	return &tls.Config{
		Certificates: []tls.Certificate{a.cert}, RootCAs: a.pool, ServerName: "broker.test",
		CurvePreferences: []tls.CurveID{tls.X25519}, DynamicRecordSizingDisabled: true,
	}
}

// greeting is one end of a connection on which a TLS handshake is done. What is written goes
// over at the next read or at the end: so it goes in the same pieces each time.
type greeting struct {
	*fakeDialed
	in, out  []byte
	from, to chan []byte
	// closed is called when the proxy is done.
	closed func()
}

func (g *greeting) Write(p []byte) (int, error) {
	g.out = append(g.out, p...)
	return len(p), nil
}

func (g *greeting) flush() {
	if len(g.out) > 0 {
		g.to <- g.out
		g.out = nil
	}
}

func (g *greeting) Read(p []byte) (int, error) {
	g.flush()
	if len(g.in) == 0 {
		in, ok := <-g.from
		if !ok {
			return 0, io.EOF
		}
		g.in = in
	}
	n := copy(p, g.in)
	g.in = g.in[n:]
	return n, nil
}

func (g *greeting) end() {
	g.flush()
	close(g.to)
}

// rest is all that came and was not read.
func (g *greeting) rest() []byte {
	for in := range g.from {
		g.in = append(g.in, in...)
	}
	return g.in
}

func (g *greeting) Close() error {
	g.closed()
	return nil
}

// greet begins the peer's side of a TLS handshake over c; early data comes with the last of
// it. The result is the connection for the proxy's side.
func (x *peer) greet(c *fakeDialed, with Peer, a modelTLS, early []byte) net.Conn {
	const flights = 8 // more than a handshake has
	there, back := make(chan []byte, flights), make(chan []byte, flights)
	mine, proxys := &greeting{from: there, to: back}, &greeting{fakeDialed: c, from: back, to: there}
	config, keys := a.config(), new(bytes.Buffer)
	config.MaxVersion = []uint16{tls.VersionTLS12, tls.VersionTLS13, tls.VersionTLS13}[x.rnd.IntN(3)]
	config.KeyLogWriter = keys
	updates := config.MaxVersion == tls.VersionTLS13 && x.rnd.IntN(2) == 0
	x.wire = &memory{Conn: mine}
	side, secret := tls.Client, clientSecret
	if with == PeerBroker {
		side, secret = tls.Server, serverSecret
		config.SessionTicketsDisabled = updates // a ticket would be the first record
	}
	x.conn = side(x.wire, config)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer mine.end()
		if x.err = x.conn.Handshake(); x.err != nil {
			return
		}
		x.wire.Conn = nil
		if updates {
			x.updates = updaterOf(x.conn, keys.Bytes(), secret)
		}
		if len(early) > 0 {
			x.seal(early)
		}
		mine.out = append(mine.out, x.wire.out...)
		x.wire.out = nil
	}()
	proxys.closed = func() {
		proxys.end()
		<-done
		x.wire.in = mine.rest()
		x.arrive(proxys.rest())
	}
	return proxys
}

// greeted does the handshake of a client, and returns what its session gets.
func (x *peer) greeted(f *fakeSystem, a modelTLS, early []byte) reactor.Socket {
	socket, err := handshakeAndDetach(context.Background(), x.greet(f.connection(), PeerClient, a, early), PeerClient, a.config())
	if err != nil {
		panic(err)
	}
	f.seen(x.fakeSocket)
	return socket
}
