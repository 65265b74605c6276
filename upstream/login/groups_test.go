// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"crypto/tls"
	"fmt"
	"net"
	"path/filepath"
	"testing"

	"tiergate/loadtest/rig/authority"
)

func TestGroupsOfProperties(t *testing.T) {
	for groups, want := range map[string]string{
		"X25519:prime256v1:secp384r1":    "[X25519 CurveP256 CurveP384], ignored [], 0 warnings",
		"x25519mlkem768:P-521:X448":      "[X25519MLKEM768 CurveP521], ignored [], 1 warnings",
		"brainpoolP256r1:brainpoolP384r": "[], ignored [ssl.curves.list], 0 warnings",
	} {
		dir := files(t, "security.protocol=SSL\nssl.curves.list="+groups)
		l, ignored, err := FromProperties(filepath.Join(dir, "client.properties"))
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprintf("%v, ignored %v, %d warnings", l.TLS.Config().CurvePreferences, ignored, len(l.TLS.Warnings))
		if got != want {
			t.Errorf("%q: got %s, want %s", groups, got, want)
		}
	}
}

// Brokers on Java 17 to 25 have no ML-KEM. P-384 would cost both sides about twice the CPU time of X25519.
func TestGroupOfAHandshake(t *testing.T) {
	pair, err := authority.SelfSigned(authority.Leaf{Name: "kafka"})
	if err != nil {
		t.Fatal(err)
	}
	classical := []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384}
	for _, c := range []struct {
		groups []string
		broker []tls.CurveID
		want   tls.CurveID
	}{
		{broker: classical, want: tls.X25519},
		{broker: classical, groups: []string{"X25519", "P-256", "P-384"}, want: tls.X25519},
		{broker: classical, groups: []string{"P-384"}, want: tls.CurveP384},
		{want: tls.X25519MLKEM768},
	} {
		near, far := net.Pipe()
		broker := tls.Server(far, &tls.Config{Certificates: []tls.Certificate{pair.TLS()}, CurvePreferences: c.broker, SessionTicketsDisabled: true})
		go func() { _ = broker.Handshake() }()
		config := (&TLS{Groups: c.groups}).Config()
		config.InsecureSkipVerify = true
		client := tls.Client(near, config)
		err := client.Handshake()
		near.Close()
		if state := client.ConnectionState(); err != nil || state.CurveID != c.want || state.HelloRetryRequest {
			t.Errorf("%v with a broker of %v: %v, second hello: %t, error %v; want %v at once", c.groups, c.broker, state.CurveID, state.HelloRetryRequest, err, c.want)
		}
	}
}
