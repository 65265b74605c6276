// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package certs

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"tiergate/config"
)

// rsaFiles are a certificate with the name "rsa" and its RSA key.
func rsaFiles(t *testing.T) map[string][]byte {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "rsa"}, NotBefore: day(5), NotAfter: day(30)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return map[string][]byte{
		"tls.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		"tls.key": pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}),
	}
}

// connect does a handshake with the listener, and returns the name in its certificate.
func (b *bed) connect(version uint16) string {
	b.t.Helper()
	near, far := net.Pipe()
	defer near.Close()
	served := make(chan error)
	go func() {
		defer far.Close()
		served <- tls.Server(far, b.Listener("clients")()).Handshake()
	}()
	client := tls.Client(near, &tls.Config{MinVersion: version, MaxVersion: version, InsecureSkipVerify: true})
	if err, serverErr := client.Handshake(), <-served; err != nil || serverErr != nil {
		b.t.Fatalf("the client has %v, and the server %v", err, serverErr)
	}
	return client.ConnectionState().PeerCertificates[0].Subject.CommonName
}

// A certificate with an RSA key is renewed with an ECDSA key. The client can connect before and afterwards.
func TestRenewalWithAnotherKindOfKey(t *testing.T) {
	const forRSA, ofTLS13 = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", ", TLS_AES_128_GCM_SHA256"
	before, ca := rsaFiles(t), newAuthority(t, "ca")
	for _, test := range []struct {
		name, suites string
		client       uint16
		kept         bool
		logged       string
	}{
		{"no suite fits", forRSA, tls.VersionTLS12, true, "no client can connect, because cipher_suites has no suite"},
		{"a client needs TLS 1.2", forRSA + ofTLS13, tls.VersionTLS12, true, "no client can connect with TLS 1.2"},
		{"all clients have TLS 1.3", forRSA + ofTLS13, tls.VersionTLS13, false, "no client can connect with TLS 1.2"},
		{"a suite fits", forRSA + ", TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", tls.VersionTLS12, false, "TLS files were reloaded"},
	} {
		t.Run(test.name, func(t *testing.T) {
			usedByServer.Clear()
			block := "    tls: {cert_file: tls.crt, key_file: tls.key, cipher_suites: [" + test.suites + "]}\n"
			b := newBed(t, "", block, before)
			renew := func(files map[string][]byte) {
				for name, text := range files {
					b.write(name, text)
				}
				b.poll()
				b.poll()
			}
			b.connect(test.client)
			renew(pairFiles(issue(t, ca, "ecdsa", 30)))
			if got := b.connect(test.client); (got == "rsa") != test.kept {
				t.Errorf("the client got the certificate %q", got)
			}
			if log := b.log.String(); !strings.Contains(log, test.logged) || strings.Contains(log, "previous ones stay") != test.kept {
				t.Errorf("the log has %q, want %q", log, test.logged)
			}

			// A reload reads the configuration, and makes another store.
			reloaded, err := config.Parse(filepath.Join(b.dir, "tiergate.yaml"), []byte("upstream: {bootstrap_servers: [\"k:1\"]}\n"+
				"listeners:\n  - name: clients\n    direct: {\"127.0.0.1:9092\": \"k:1\"}\n"+block))
			if err == nil {
				_, err = New(reloaded, slog.New(slog.DiscardHandler), prometheus.NewRegistry())
			}
			if (err != nil) != test.kept || err != nil && !strings.Contains(err.Error(), test.logged) {
				t.Errorf("a reload returns %v", err)
			}

			renew(before)
			if test.kept {
				b.wantReloads(1, 1)
			} else {
				b.wantReloads(2, 0)
			}
		})
	}
}
