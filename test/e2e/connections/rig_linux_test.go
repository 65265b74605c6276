// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package connections

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tiergate/codec"
	"tiergate/loadtest/rig/gate"
	"tiergate/loadtest/rig/kafka"
	"tiergate/loadtest/rig/machine"
	"tiergate/loadtest/rig/raw"
	"tiergate/test/kit/stand"
)

var baseline = flag.String("baseline", "", "other tiergate binaries to compare with, separated by commas")

// patience bounds a wait that takes a moment on an idle machine.
const patience = 2 * time.Minute

var must = stand.Must

func TestMain(m *testing.M) {
	raw.Main()
	m.Run()
}

// binaries returns this tiergate, and then those of -baseline.
func binaries(tb testing.TB) []string {
	tb.Helper()
	own, err := gate.Binary(tb.Context(), tb.TempDir())
	must(tb, err)
	return append([]string{own}, strings.FieldsFunc(*baseline, func(r rune) bool { return r == ',' })...)
}

// security is how a listener is secured. The zero value is plaintext.
type security struct {
	// keys are those of the listener.
	keys    string
	clients *tls.Config
}

func withECDSA(tb testing.TB) security {
	tb.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(tb, err)
	return withKey(tb, key)
}

func withRSA(tb testing.TB, bits int) security {
	tb.Helper()
	key, err := rsa.GenerateKey(rand.Reader, bits)
	must(tb, err)
	return withKey(tb, key)
}

// withKey makes a self-signed certificate. Its clients use TLS 1.3 with X25519, as Java does, and resume no session.
func withKey(tb testing.TB, key crypto.Signer) security {
	tb.Helper()
	template := &x509.Certificate{DNSNames: []string{"localhost"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(tb, err)
	certificate, err := x509.ParseCertificate(der)
	must(tb, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(tb, err)

	file := filepath.Join(tb.TempDir(), "certificate.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	must(tb, os.WriteFile(file, text, 0o600))
	roots := x509.NewCertPool()
	roots.AddCert(certificate)
	return security{
		keys:    fmt.Sprintf("tls: {cert_file: %q}", file),
		clients: &tls.Config{RootCAs: roots, ServerName: "localhost", MinVersion: tls.VersionTLS13, CurvePreferences: []tls.CurveID{tls.X25519}},
	}
}

// rig is a tiergate with the default limits, in front of a simulated broker of its own.
type rig struct {
	*gate.Gate
	security
	broker  *kafka.Process
	address string
	// failed counts the attempts that the clients of a benchmark had to repeat.
	failed atomic.Int32
}

func newRig(tb testing.TB, binary string, secured security) *rig {
	tb.Helper()
	broker, upstream, err := raw.StartServer(tb.Context())
	must(tb, err)
	tb.Cleanup(broker.Kill)
	ports, err := kafka.FreePorts(2)
	must(tb, err)

	r := &rig{security: secured, broker: broker, address: kafka.Loopback(ports[0])}
	config := fmt.Sprintf(`upstream:
  bootstrap_servers: [%q]
listeners:
  - name: clients
    direct: {%q: %[1]q}
    %[3]s
`, upstream, r.address, secured.keys)
	r.Gate, err = gate.Start(tb.Context(), gate.Options{
		Binary: binary, Folder: tb.TempDir(), Config: config, Admin: kafka.Loopback(ports[1]), Env: []string{"GOMAXPROCS=2"},
	})
	must(tb, err)
	tb.Cleanup(r.Kill)
	return r
}

func (r *rig) usage(tb testing.TB) machine.Usage {
	tb.Helper()
	usage, err := machine.Of(r.Process().PID())
	must(tb, err)
	return usage
}

// connect opens a connection that sends nothing yet, not even a TLS handshake.
func (r *rig) connect(ctx context.Context) (net.Conn, error) {
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp4", r.address)
	if err != nil || r.clients == nil {
		return c, err
	}
	return tls.Client(c, r.clients), nil
}

// visit connects, gets one response, and closes the connection.
func (r *rig) visit(ctx context.Context, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	c, err := r.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	return exchange(c, deadline)
}

var apiVersions = new(kmsg.RequestFormatter).AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1)

// exchange sends a client's first request, and reads the response.
func exchange(c net.Conn, deadline time.Time) error {
	if err := c.SetDeadline(deadline); err != nil {
		return err
	}
	if _, err := c.Write(apiVersions); err != nil {
		return err
	}
	size := make([]byte, codec.SizeLen)
	if _, err := io.ReadFull(c, size); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, c, int64(codec.Size(size)))
	return err
}
