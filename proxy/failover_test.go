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
	reports *atomic.Int32
	next    Dial
}

func (r replaceableBroker) Redial(ctx context.Context) (net.Conn, error) { return r.next(ctx) }

func (r replaceableBroker) AwaitFrozen(context.Context) func(context.Context) (net.Conn, error) {
	r.reports.Add(1)
	return r.next
}

// inTurn dials the first broker. All but the last count as frozen as soon as a session asks, which reports counts.
func inTurn(reports *atomic.Int32, brokers ...*broker) Dial {
	return func(ctx context.Context) (net.Conn, error) {
		c, err := brokers[0].dial(ctx)
		if err != nil || len(brokers) == 1 {
			return c, err
		}
		return replaceableBroker{c.(*net.TCPConn), reports, inTurn(reports, brokers[1:]...)}, nil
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
	mustWrite(t, client, request(codec.KeyApiVersions, 0, 1), metadata[:13])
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
			client := begin(t, connect(t, s))
			mustWrite(t, client, tc.requests...)
			for range tc.responses {
				wantEcho(t, client, 1)
			}
			awaitSession(t, s, "all requests are sent", func(se *session) bool {
				return se.state == stateOpen && se.exchanges.len() == len(tc.requests)-tc.responses
			})
			tickAfter(t, s, 5*time.Second)
			awaitSession(t, s, "nothing works off the loop", func(se *session) bool { return se.offLoops == 0 })
			if got := reports.Load(); got != 0 {
				t.Errorf("the broker was reported as silent %d times", got)
			}
		})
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
			mustWrite(t, client, request(codec.KeyApiVersions, 0, 1))
			if err := ending(t, client); !errors.Is(err, tc.want) {
				t.Errorf("the client's connection ended with %v, want %v", err, tc.want)
			}
		})
	}
}
