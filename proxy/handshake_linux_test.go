// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"crypto"
	"crypto/tls"
	"io"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"tiergate/rewrite"
)

// countingSigner counts the signatures of a key.
type countingSigner struct {
	crypto.Signer
	signatures *atomic.Int32
}

func (c countingSigner) Sign(rand io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	c.signatures.Add(1)
	return c.Signer.Sign(rand, digest, opts)
}

// A client that leaves while it waits for a slot gets no signature, even if it sends an alert first, as Java does. A tick
// finds it, or else its turn does.
func TestNothingIsSignedForAClientThatHasLeft(t *testing.T) {
	for _, ticks := range []bool{false, true} {
		cert, pool := testCert(t)
		var signatures atomic.Int32
		cert.PrivateKey = countingSigner{cert.PrivateKey.(crypto.Signer), &signatures}
		j := &journal{}
		s := newServerWithoutTicks(t, newEcho(t).dial, rewrite.Rules{}, tlsFor(cert), loggingTo(j), func(o *Options) { o.MaxHandshakes = 1 })
		slots := &s.pending.slots
		_ = slots.take(t.Context(), &slots.beginning, netip.Addr{})

		c := connect(t, s)
		mustWrite(t, c, helloOf(t), []byte{21, 3, 3, 0, 2, 1, 0})
		_ = c.CloseWrite()
		awaitPending(t, s, "the client has left the queue", func(p *pending) bool {
			for a, w := range p.all {
				_, left := pollClient(a.conn)
				return left && w.queued && w.handshake
			}
			return false
		})
		if ticks {
			tickAfter(t, s, 0)
			_ = ending(t, c)
		}
		slots.give()

		j.awaitLine(t, "WARN client connection refused", "TLS handshake: the client closed the connection during the handshake")
		served(t, tlsClient(connect(t, s), pool))
		if got, refusals := signatures.Load(), testutil.ToFloat64(s.metrics.refused.WithLabelValues(refusalHandshake)); got != 1 || refusals != 1 {
			t.Errorf("ticks %v: %d signatures and %v refusals, want one of each", ticks, got, refusals)
		}
		slots.mu.Lock()
		if slots.overloadEnds.IsZero() {
			t.Errorf("ticks %v: the oldest handshakes still go first", ticks)
		}
		slots.mu.Unlock()
	}
}

// A request for another ClientHello is no signature, so a client that leaves after it is still skipped.
func TestHelloRetryIsNoSignature(t *testing.T) {
	cert, _ := testCert(t)
	for curve, retry := range map[tls.CurveID]bool{tls.X25519: false, tls.CurveP384: true} {
		s := newServer(t, refuse, rewrite.Rules{}, func(o *Options) {
			o.Endpoints[0].TLS = func() *tls.Config {
				return &tls.Config{Certificates: []tls.Certificate{cert}, CurvePreferences: []tls.CurveID{curve}}
			}
		})
		client := connect(t, s)
		mustWrite(t, client, helloOf(t))
		serverHello := make([]byte, 64)
		if _, err := io.ReadFull(client, serverHello); err != nil {
			t.Fatal(err)
		}
		c := &clientHandshake{Conn: client, unsigned: true}
		mustWrite(t, c, serverHello)
		if c.unsigned != retry {
			t.Errorf("%v: unsigned is %v after % x", curve, c.unsigned, serverHello)
		}
	}
}
