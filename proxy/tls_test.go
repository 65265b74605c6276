// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"math/big"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tiergate/rewrite"
)

// testCert makes a self-signed certificate for 127.0.0.1 and a pool that trusts it.
func testCert(t *testing.T) (tls.Certificate, *x509.CertPool) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, DNSNames: []string{"broker.test"},
	}
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(leaf)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, pool
}

// Large frames pass both ways at once with TLS on either side and on both, in TLS 1.2
// and 1.3, and close_notify is passed on as the end of the direction.
func TestTLSLargeFramesBothWays(t *testing.T) {
	cert, pool := testCert(t)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, c := range []struct {
			name           string
			client, broker bool
		}{{"client", true, false}, {"broker", false, true}, {"both", true, true}} {
			t.Run(tls.VersionName(version)+"/"+c.name, func(t *testing.T) {
				server := &tls.Config{Certificates: []tls.Certificate{cert}, MaxVersion: version}
				b := newBroker(t, func(conn *net.TCPConn) {
					if !c.broker {
						echo(conn)
						return
					}
					echo(tls.Server(conn, server))
				})
				s := newServer(t, b.dial, rewrite.Rules{}, func(o *Options) {
					if c.client {
						o.Endpoints[0].TLS = func() *tls.Config { return server }
					}
					if c.broker {
						o.Endpoints[0].BrokerTLS = func(string) *tls.Config {
							return &tls.Config{RootCAs: pool, ServerName: "broker.test"}
						}
					}
				})
				var conn interface {
					net.Conn
					CloseWrite() error
				} = connect(t, s)
				if c.client {
					conn = tls.Client(conn, &tls.Config{RootCAs: pool, ServerName: "127.0.0.1"})
				}
				exchangeLarge(t, conn)
			})
		}
	}
}

// dialedBroker counts how often it was refused.
type dialedBroker struct {
	*net.TCPConn
	refused *atomic.Int32
}

func (d dialedBroker) Refused() func() { return func() { d.refused.Add(1) } }

// Refused is called when TLS with the broker fails, but not when the client ends the handshake by a
// reset. In TLS 1.3 a broker refuses our certificate after our side of the handshake.
func TestRefusedByTheBroker(t *testing.T) {
	cert, pool := testCert(t)
	for _, c := range []struct {
		name, serverName string
		server           *tls.Config // nil: the broker says nothing, and the client leaves
		refused          int32
	}{
		{"another name", "another.test", &tls.Config{}, 1},
		{"no client certificate", "broker.test", &tls.Config{ClientAuth: tls.RequireAnyClientCert}, 1},
		{"the client leaves", "broker.test", nil, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newBroker(t, func(conn *net.TCPConn) {
				if c.server != nil {
					c.server.Certificates = []tls.Certificate{cert}
					_ = tls.Server(conn, c.server).Handshake()
					return
				}
				_, _ = io.Copy(io.Discard, conn)
			})
			var refused atomic.Int32
			connected, dialed := make(chan struct{}), make(chan struct{})
			dial := func(ctx context.Context) (net.Conn, error) {
				<-connected // a reset before that would fail the client's own dial
				c, err := b.dial(ctx)
				if err != nil {
					return nil, err
				}
				close(dialed)
				return dialedBroker{c.(*net.TCPConn), &refused}, nil
			}
			s := newServer(t, dial, rewrite.Rules{}, func(o *Options) {
				o.Endpoints[0].BrokerTLS = func(string) *tls.Config {
					return &tls.Config{RootCAs: pool, ServerName: c.serverName}
				}
			})
			client := begin(t, connect(t, s))
			close(connected)
			<-dialed
			if c.server == nil {
				_ = client.SetLinger(0)
				client.Close()
			} else {
				_ = ending(t, client)
			}
			awaitSessions(t, s, 0)
			_ = s.Close() // waits for the handshake
			if got := refused.Load(); got != c.refused {
				t.Errorf("Refused was called %d times, want %d", got, c.refused)
			}
		})
	}
}

// exchangeLarge sends frames of many sizes, ends its direction, and compares the
// echoes.
func exchangeLarge(t *testing.T, c interface {
	net.Conn
	CloseWrite() error
},
) {
	t.Helper()
	var out, want []byte
	for i, size := range []int{0, 1, 1000, 16_384, 65_535, 65_536, 200_000, 3 << 20, 5, 9 << 20, 1} {
		body := make([]byte, size)
		_, _ = rand.Read(body)
		out = append(out, request(1, 11, int32(i), body...)...)
		want = append(want, response(int32(i), append([]byte{0, 1, 'c'}, body...)...)...)
	}
	var sender sync.WaitGroup
	sender.Go(func() {
		if _, err := c.Write(out); err != nil {
			t.Error(err)
		}
		_ = c.CloseWrite()
	})
	got, err := io.ReadAll(c)
	sender.Wait()
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Fatalf("got %d bytes, want %d; first difference at %d", len(got), len(want), firstDifference(got, want))
	}
}

// Plaintext on a TLS port is refused with a sentence that says so.
func TestPlaintextOnTLSPort(t *testing.T) {
	cert, _ := testCert(t)
	client, server := net.Pipe()
	defer client.Close()
	go func() { _, _ = client.Write(request(18, 0, 1)) }()
	go func() { _, _ = io.Copy(io.Discard, client) }()
	_, err := handshake(context.Background(), server, nil, PeerClient, &tls.Config{Certificates: []tls.Certificate{cert}})
	want := "TLS handshake: plaintext Kafka bytes on a TLS port: the first bytes are 0000000b00"
	if err == nil || err.Error() != want {
		t.Fatalf("got %v, want %s", err, want)
	}
}

// A TLS session in which nothing is under way keeps nothing in the account of memory.
func TestIdleTLSKeepsNothing(t *testing.T) {
	cert, pool := testCert(t)
	config := &tls.Config{Certificates: []tls.Certificate{cert}}
	s := newServer(t, newEcho(t).dial, rewrite.Rules{}, func(o *Options) {
		o.Endpoints[0].TLS = func() *tls.Config { return config }
	})
	c := tls.Client(connect(t, s), &tls.Config{RootCAs: pool, ServerName: "127.0.0.1"})
	for i := range 3 {
		mustWrite(t, c, request(30, 1, int32(i)))
		mustRead(t, c)
	}
	awaitSession(t, s, "idle", func(se *session) bool { return se.idle() })
	onLoop(t, s.loops[0], func() {})
	if total := s.account.total.Load(); total != 0 {
		t.Fatalf("an idle TLS session keeps %d bytes", total)
	}
}
