// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package ciphersuite

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
)

// KeyError says that a server cannot use its key with a version of TLS that its settings enable.
type KeyError struct {
	// Version is the newest version whose handshakes fail.
	Version uint16
	// OtherWorks is true if clients of the other version can still connect.
	OtherWorks bool
	// cause includes the remedy.
	cause string
}

// Error says who cannot connect, why, and what to change.
func (e *KeyError) Error() string {
	if e.OtherWorks {
		return fmt.Sprintf("no client can connect with %s, because %s", tls.VersionName(e.Version), e.cause)
	}
	return "no client can connect, because " + e.cause
}

// CheckKey tries a server's key with the named suites, in each version from oldest on that Apply leaves enabled. It
// returns nil if all of those versions work. Each version costs one signature.
func CheckKey(key tls.Certificate, names []string, oldest uint16) *KeyError {
	server := &tls.Config{Certificates: []tls.Certificate{key}, MinVersion: max(oldest, tls.VersionTLS12)}
	Apply(server, names)

	var failed *KeyError
	works := false
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		if version < server.MinVersion || server.MaxVersion != 0 && version > server.MaxVersion {
			continue
		}
		if err := answerHello(server, version); err != nil {
			failed = &KeyError{Version: version, cause: explain(key, version, err)}
		} else {
			works = true
		}
	}
	if failed != nil {
		failed.OtherWorks = works
	}
	return failed
}

// explain returns the cause of a failed handshake. If the key works with the default suites, the cause is the list of
// suites.
func explain(key tls.Certificate, version uint16, err error) string {
	kind := key.Leaf.PublicKeyAlgorithm
	if answerHello(&tls.Config{Certificates: []tls.Certificate{key}, MinVersion: tls.VersionTLS12}, version) != nil {
		return fmt.Sprintf("the certificate's %s key cannot be used (%v): use an RSA key of at least 2048 bits, or an ECDSA key with P-256",
			kind, err)
	}
	fitting := tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384 // It also serves Ed25519 (RFC 8422).
	if kind == x509.RSA {
		fitting = tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
	}
	return fmt.Sprintf("cipher_suites has no suite of TLS 1.2 for the certificate's %s key: add %s, or use a key that fits the suites",
		kind, tls.CipherSuiteName(fitting))
}

// answerHello has the server respond to a client that offers every suite of one version. The handshake goes no further,
// because only the server is in question: Go's client refuses keys that other clients accept.
func answerHello(server *tls.Config, version uint16) error {
	client := &tls.Config{ServerName: "trial.invalid", MinVersion: version, MaxVersion: version}
	for _, suite := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		client.CipherSuites = append(client.CipherSuites, suite.ID)
	}
	var hello bytes.Buffer
	_ = tls.Client(flight{in: new(bytes.Buffer), out: &hello}, client).Handshake() // It ends with errPeersTurn.

	err := tls.Server(flight{in: &hello, out: io.Discard}, server).Handshake()
	if errors.Is(err, errPeersTurn) {
		return nil
	}
	return err
}

// errPeersTurn ends a handshake that has sent its messages, and waits for those of its peer.
var errPeersTurn = errors.New("the peer has sent nothing more")

// flight is a connection for one step of a handshake. It has only the methods that a handshake calls.
type flight struct {
	net.Conn
	in  *bytes.Buffer
	out io.Writer
}

func (f flight) Read(p []byte) (int, error) {
	if f.in.Len() == 0 {
		return 0, errPeersTurn
	}
	return f.in.Read(p)
}

func (f flight) Write(p []byte) (int, error) { return f.out.Write(p) }
