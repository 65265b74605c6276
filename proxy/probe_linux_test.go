// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package proxy

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"tiergate/codec"
	"tiergate/rewrite"
)

// mutualTLSFor makes the endpoint want a certificate of the pool.
func mutualTLSFor(cert tls.Certificate, pool *x509.CertPool) func(*Options) {
	return func(o *Options) {
		o.Endpoints[0].TLS = func() *tls.Config {
			return &tls.Config{Certificates: []tls.Certificate{cert}, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert}
		}
	}
}

func wantNoRefusal(t *testing.T, s *Server, j *journal) {
	t.Helper()
	j.awaitLine(t, "DEBUG connection closed before sending any data")
	if n := testutil.ToFloat64(s.metrics.refused.WithLabelValues(refusalHandshake)); n > 0 || len(j.with("WARN")) > 0 {
		t.Errorf("%v refusals, and the warnings %q", n, j.with("WARN"))
	}
}

// A client of TLS 1.3 can finish its handshake and reset the connection before the listener has seen its certificate.
// Without a request, that is a health check, unless the certificate is wrong.
func TestClientsThatLeaveAMutualHandshake(t *testing.T) {
	cert, pool := testCert(t)
	stranger, _ := testCert(t)
	for name, c := range map[string]struct {
		cert    tls.Certificate
		request []byte
		warning string
	}{
		"with a certificate":    {cert: cert},
		"without a certificate": {},
		"with a wrong one":      {cert: stranger, warning: "the client's certificate"},
		"without, but a request": {
			request: request(codec.KeyApiVersions, 0, 1, make([]byte, 20)...), warning: "the client sent no certificate",
		},
	} {
		t.Run(name, func(t *testing.T) {
			j := &journal{}
			s := newServer(t, refuse, rewrite.Rules{}, mutualTLSFor(cert, pool), loggingTo(j), func(o *Options) { o.MaxHandshakes = 1 })
			slots, raw := &s.pending.slots, connect(t, s)
			client := tls.Client(raw, &tls.Config{
				RootCAs: pool, ServerName: "broker.test",
				GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
					return &c.cert, slots.take(t.Context(), &slots.beginning, netip.Addr{}) // The listener has to wait from here on.
				},
			})
			if err := client.Handshake(); err != nil {
				t.Fatal(err)
			}
			mustWrite(t, client, c.request)
			reset(raw)
			slots.give()

			if c.warning == "" {
				wantNoRefusal(t, s, j)
			} else {
				j.awaitLine(t, "WARN client connection refused", c.warning)
			}
		})
	}
}

// A client without a certificate that stays gets its alert and is counted, even if it sends no request.
func TestSilentClientWithoutACertificate(t *testing.T) {
	cert, pool := testCert(t)
	j := &journal{}
	s := newServer(t, refuse, rewrite.Rules{}, mutualTLSFor(cert, pool), loggingTo(j))
	if err := ending(t, tlsClient(connect(t, s), pool)); err == nil || !strings.Contains(err.Error(), "certificate required") {
		t.Errorf("the client saw %v, want the alert", err)
	}
	j.awaitLine(t, "WARN client connection refused", "the client sent no certificate")
}

// vanished is a connection on which keepalive has failed.
type vanished struct {
	net.Conn
	errno syscall.Errno
}

func (v vanished) Read([]byte) (int, error) {
	return 0, &net.OpError{Op: "read", Net: "tcp", Err: os.NewSyscallError("read", v.errno)}
}

// A balancer's probe may vanish without a FIN or a reset.
func TestVanishedProbes(t *testing.T) {
	forSilentPoints(t, func(t *testing.T, point silentPoint) {
		for _, errno := range []syscall.Errno{syscall.ETIMEDOUT, syscall.EHOSTUNREACH} {
			j := &journal{}
			s := point.server(t, refuse, loggingTo(j))
			probe := newVisitor(1).arrival
			probe.endpoint, probe.conn = s.endpoints[0], vanished{probe.conn, errno}
			probe.endpoint.admit(probe)
			wantNoRefusal(t, s, j)
		}
	})
}
