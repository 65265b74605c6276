// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"crypto/tls"
	"crypto/x509"

	"tiergate/internal/textfile"
	"tiergate/internal/tlsfile"
)

// TLS is how a client verifies brokers, and how it identifies itself.
type TLS struct {
	// CAs are the authorities of broker certificates; empty: the system's.
	CAs []*x509.Certificate
	// Certificate is the client's own; nil: none.
	Certificate *tls.Certificate
	// AnyHost accepts a valid certificate of any host.
	AnyHost bool
	// CAFile, CertFile and KeyFile are where FromProperties has read them; empty: none, or inline.
	// KeyFile is also empty if the key is in CertFile.
	CAFile, CertFile, KeyFile string
	// Passwords are the keys of the passwords that were given, such as ssl.keystore.password.
	Passwords []string
}

// Config returns a new configuration for handshakes with brokers. The dialer sets ServerName.
func (t *TLS) Config() *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if len(t.CAs) > 0 {
		c.RootCAs = x509.NewCertPool()
		for _, ca := range t.CAs {
			c.RootCAs.AddCert(ca)
		}
	}
	if t.Certificate != nil {
		c.Certificates = []tls.Certificate{*t.Certificate}
	}
	if t.AnyHost {
		c.InsecureSkipVerify = true
		c.VerifyConnection = func(state tls.ConnectionState) error { return verifyChain(state, c.RootCAs) }
	}
	return c
}

// verifyChain verifies a broker's certificate, but not its name.
func verifyChain(state tls.ConnectionState, roots *x509.CertPool) error {
	between := x509.NewCertPool()
	for _, c := range state.PeerCertificates[1:] {
		between.AddCert(c)
	}
	_, err := state.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: between})
	return err
}

// readTLSFile reads a file of certificates or keys.
func readTLSFile(name string) (tlsfile.File, error) {
	content, err := textfile.Read(name, tlsfile.MaxSize)
	return tlsfile.File{Name: name, Content: content, SkipDamaged: true}, err
}

// readCAs reads authorities from a file.
func readCAs(name string, password tlsfile.Password) ([]*x509.Certificate, error) {
	f, err := readTLSFile(name)
	if err != nil {
		return nil, err
	}
	return tlsfile.Authorities(f, password)
}

// readKeyPair reads a certificate and its key. Without keyName, the key is in the certificate's file.
func readKeyPair(certName, keyName string, ofStore, ofKey tlsfile.Password) (*tls.Certificate, error) {
	cert, err := readTLSFile(certName)
	key := cert
	if err == nil && keyName != "" && keyName != certName {
		key, err = readTLSFile(keyName)
	}
	if err != nil {
		return nil, err
	}
	pair, err := tlsfile.KeyPair(cert, key, ofStore, ofKey)
	return &pair, err
}
