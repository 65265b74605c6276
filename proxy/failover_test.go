// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"tiergate/codec"
	"tiergate/rewrite"
)

// replaceableBroker is a connection for which any broker will do.
type replaceableBroker struct {
	*net.TCPConn
	silent func()
}

func (r replaceableBroker) Silent() func() { return r.silent }

// inTurn dials the first broker that has not been reported as silent, or else the last one. reports
// counts the reports.
func inTurn(reports *atomic.Int32, brokers ...*broker) Dial {
	return func(ctx context.Context) (net.Conn, error) {
		c, err := brokers[min(int(reports.Load()), len(brokers)-1)].dial(ctx)
		if err != nil {
			return nil, err
		}
		return replaceableBroker{c.(*net.TCPConn), func() { reports.Add(1) }}, nil
	}
}

// newFrozen starts a broker that accepts connections and responds to nothing.
func newFrozen(t *testing.T) *broker {
	t.Helper()
	return newBroker(t, func(c *net.TCPConn) { io.Copy(io.Discard, c) })
}

func wantEcho(t *testing.T, client net.Conn, id int32) {
	t.Helper()
	if got, want := mustRead(t, client), response(id, 0, 1, 'c'); !bytes.Equal(got, want) {
		t.Fatalf("response %x, want %x", got, want)
	}
}

// The client keeps its connection while two silent brokers are replaced. Its first requests are
// pipelined, and one arrives in pieces.
func TestSilentBrokersAreReplaced(t *testing.T) {
	var reports atomic.Int32
	s := newServer(t, inTurn(&reports, newFrozen(t), newFrozen(t), newEcho(t)), rewrite.Rules{PendingUpload: rewrite.PendingUploadOff})
	client := connect(t, s)
	metadata := request(codec.KeyMetadata, 1, 2)
	mustWrite(t, client, request(apiVersionsKey, 0, 1), metadata[:13])
	awaitSession(t, s, "a part of the second request has arrived", func(se *session) bool { return len(se.requests.carry) == 13 })
	mustWrite(t, client, metadata[13:])
	wantEcho(t, client, 1)
	wantEcho(t, client, 2)
	mustWrite(t, client, request(codec.KeyFetch, 4, 3))
	wantEcho(t, client, 3)
	if got := reports.Load(); got != 2 {
		t.Errorf("%d brokers were reported as silent, want 2", got)
	}
}

func TestBrokerThatIsSilentInTheHandshakeIsReplaced(t *testing.T) {
	cert, pool := testCert(t)
	responding := newBroker(t, func(c *net.TCPConn) { echo(tls.Server(c, &tls.Config{Certificates: []tls.Certificate{cert}})) })
	var reports atomic.Int32
	s := newServer(t, inTurn(&reports, newFrozen(t), responding), rewrite.Rules{}, func(o *Options) {
		o.Endpoints[0].BrokerTLS = func(string) *tls.Config { return &tls.Config{RootCAs: pool, ServerName: "broker.test"} }
	})
	client := connect(t, s)
	mustWrite(t, client, request(codec.KeyMetadata, 1, 1))
	wantEcho(t, client, 1)
}

// A broker that has responded once, or has got a request that must not be repeated, keeps its session.
func TestBrokerIsNotReplaced(t *testing.T) {
	for name, tc := range map[string]struct {
		responses int
		requests  [][]byte
	}{
		"after a response":            {1, [][]byte{request(codec.KeyMetadata, 1, 1), request(codec.KeyMetadata, 1, 2)}},
		"after a request with effect": {0, [][]byte{request(codec.KeyMetadata, 1, 1), request(19, 2, 2)}},
		"after a large request":       {0, [][]byte{request(codec.KeyMetadata, 1, 1, make([]byte, maxRepeated)...)}},
		"before the first request":    {0, nil},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t, func(c *net.TCPConn) {
				for range tc.responses {
					readFrame(c)
					c.Write(response(1, 0, 1, 'c'))
				}
				io.Copy(io.Discard, c)
			})
			var reports atomic.Int32
			s := newServerWithoutTicks(t, inTurn(&reports, b, newEcho(t)), rewrite.Rules{})
			client := connect(t, s)
			mustWrite(t, client, tc.requests...)
			for range tc.responses {
				wantEcho(t, client, 1)
			}
			awaitSession(t, s, "all requests are sent", func(se *session) bool {
				return se.state == stateOpen && se.exchanges.len() == len(tc.requests)-tc.responses
			})
			tickAfter(t, s, 5*time.Second)
			if got := reports.Load(); got != 0 {
				t.Errorf("the broker was reported as silent %d times", got)
			}
		})
	}
}

// routedBroker is a connection to one node.
type routedBroker struct {
	*net.TCPConn
	route context.Context
	left  *atomic.Int32
}

func (r routedBroker) Route() (context.Context, func()) { return r.route, func() { r.left.Add(1) } }

// Sessions end without a tick when their route ends. A client that has had no response gets a reset.
func TestSessionsEndWithTheirRoute(t *testing.T) {
	b := newEcho(t)
	route, move := context.WithCancel(t.Context())
	defer move()
	var left atomic.Int32
	s := newServerWithoutTicks(t, func(ctx context.Context) (net.Conn, error) {
		c, err := b.dial(ctx)
		if err != nil {
			return nil, err
		}
		return routedBroker{c.(*net.TCPConn), route, &left}, nil
	}, rewrite.Rules{})
	fresh := connect(t, s)
	awaitSession(t, s, "the session is open", func(se *session) bool { return se.state == stateOpen })
	served := connect(t, s)
	mustWrite(t, served, request(codec.KeyFetch, 4, 1))
	wantEcho(t, served, 1)

	move()
	if err := ending(t, served); err != nil {
		t.Errorf("the served client got %v, want an ordinary end", err)
	}
	if err := ending(t, fresh); err == nil {
		t.Error("the client without a response got an ordinary end, want a reset")
	}
	served.Close()
	awaitSessions(t, s, 0)
	awaitOnLoop(t, s, "both ends are counted", func(l *loop) bool { return l.count.reasons[reasonMoved] == 2 })
	if got := left.Load(); got != 2 {
		t.Errorf("%d sessions have left the route, want 2", got)
	}
}

// Clients retry after a reset. They take an ordinary end before the first response for missing SASL.
func TestEndOfTheBrokerBeforeItsFirstResponse(t *testing.T) {
	for name, tc := range map[string]struct {
		end  func(*net.TCPConn)
		want error
	}{
		"a reset": {reset, syscall.ECONNRESET},
		"a close": {func(c *net.TCPConn) { c.Close() }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t, func(c *net.TCPConn) {
				readFrame(c)
				tc.end(c)
			})
			client := connect(t, newServer(t, b.dial, rewrite.Rules{}))
			mustWrite(t, client, request(apiVersionsKey, 0, 1))
			if err := ending(t, client); !errors.Is(err, tc.want) {
				t.Errorf("the client's connection ended with %v, want %v", err, tc.want)
			}
		})
	}
}
