// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"tiergate/codec"
	"tiergate/rewrite"
	"tiergate/upstream/dialed"
)

// forwarders are the ways in which a forwarder without a broker ends a connection.
var forwarders = map[string]func(*net.TCPConn){
	"a close": func(c *net.TCPConn) { c.Close() },
	"a reset": reset,
	"a close after the first bytes": func(c *net.TCPConn) {
		c.Read(make([]byte, 1<<16))
		c.Close()
	},
}

// wantVersions begins a session as clients do.
func wantVersions(t *testing.T, client net.Conn) {
	t.Helper()
	mustWrite(t, client, request(codec.KeyApiVersions, 0, 1))
	mustRead(t, client)
}

func TestBootstrapPassesOverAForwarder(t *testing.T) {
	cert, pool := testCert(t)
	for name, end := range forwarders {
		t.Run(name, func(t *testing.T) {
			_, one := newNodes(t)
			forwarder := newBroker(t, end).listener.Addr().String()
			client := connect(t, newServer(t, upstreamAt(t, forwarder, one.Address()).DialBootstrap, rewrite.Rules{}))
			wantVersions(t, client)
			wantServedBy(t, client, 1)

			if err := upstreamAt(t, forwarder, one.Address()).BrokerList(t.Context()); err != nil {
				t.Errorf("tiergate's own client: %v", err)
			}
		})
		t.Run(name+", with TLS", func(t *testing.T) {
			up := newBroker(t, func(c *net.TCPConn) { echo(tls.Server(c, &tls.Config{Certificates: []tls.Certificate{cert}})) })
			c := upstreamAt(t, newBroker(t, end).listener.Addr().String(), up.listener.Addr().String())
			client := connect(t, newServer(t, c.DialBootstrap, rewrite.Rules{}, func(o *Options) {
				o.Endpoints[0].BrokerTLS = func(string) *tls.Config { return &tls.Config{RootCAs: pool, ServerName: "broker.test"} }
			}))
			mustWrite(t, client, request(nodeIDKey, 0, 1))
			wantEcho(t, client, 1)
		})
	}
}

func TestForwarderWithoutABrokerRefuses(t *testing.T) {
	c := upstreamAt(t, newBroker(t, forwarders["a close after the first bytes"]).listener.Addr().String())
	client := connect(t, newServer(t, c.DialBootstrap, rewrite.Rules{}))
	mustWrite(t, client, request(codec.KeyApiVersions, 0, 1))
	if err := ending(t, client); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the client's connection ended with %v, want a reset", err)
	}
	if c.BrokerList(t.Context()) == nil || c.Ready() == nil {
		t.Error("the cluster is ready without a broker")
	}
}

// This close looks like a forwarder's, but the client must see it, and no other broker would do better.
func TestBrokerThatWantsALoginIsNoForwarder(t *testing.T) {
	zero, one := newNodes(t)
	zero.needsLogin.Store(true)
	client := connect(t, newServer(t, upstreamAt(t, zero.Address(), one.Address()).DialBootstrap, rewrite.Rules{}))
	mustWrite(t, client, request(3, 9, 1))
	if err := ending(t, client); err != nil || one.connections.Load() != 0 {
		t.Errorf("ended with %v after %d further connections, want an ordinary end and none", err, one.connections.Load())
	}

	c := upstreamAt(t, zero.Address())
	if c.BrokerList(t.Context()) == nil || c.Ready() != nil {
		t.Errorf("want no broker list, yet a cluster that is ready: %v", c.Ready())
	}
}

func TestFrozenBootstrapServerIsReplacedByOneThatResponds(t *testing.T) {
	zero, one := newNodes(t)
	zero.frozen.Store(true)
	one.needsLogin.Store(true)
	c := upstreamAt(t, zero.Address(), newFrozen(t).listener.Addr().String(), one.Address())
	wantVersions(t, connect(t, newServer(t, c.DialBootstrap, rewrite.Rules{})))
}

func TestSlowBootstrapServerIsKept(t *testing.T) {
	for _, tc := range []struct {
		name string
		// servesOthers is about the session's broker, and otherIsSlow about the second one.
		servesOthers, otherIsSlow bool
		maxProbes                 int32
	}{
		{name: "it serves other sessions", servesOthers: true},
		{name: "no other broker responds", otherIsSlow: true, maxProbes: 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			zero, one := newNodes(t)
			one.frozen.Store(tc.otherIsSlow)
			c := upstreamAt(t, zero.Address(), one.Address())
			waiting, err := c.DialBootstrap(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			defer waiting.Close()
			other, err := c.DialAddress(t.Context(), zero.Address())
			if err != nil {
				t.Fatal(err)
			}
			defer other.Close()

			ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
			defer cancel()
			if tc.servesOthers {
				other.(dialed.Watched).Responded()
			}
			if waiting.(dialed.Replaceable).AwaitFrozen(ctx) != nil {
				t.Error("the broker was given up")
			}
			if got := one.connections.Load(); got > tc.maxProbes {
				t.Errorf("%d probes, want at most %d", got, tc.maxProbes)
			}
		})
	}
}
