// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package tlsfile parses certificates and private keys in the forms that Kafka's users have: PEM
// with a plain or an encrypted key, DER, PKCS #12 and JKS. The content of a file tells its form.
package tlsfile

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"tiergate/internal/textfile"
)

// MaxSize bounds a file of certificates: the system's own bundles have 250 KB.
const MaxSize textfile.MiB = 16

// File is the content of a file, and its name for errors.
type File struct {
	Name    string
	Content []byte
	// SkipDamaged ignores PEM blocks that cannot be read, if others can.
	SkipDamaged bool
}

// Password is a password, which can be empty, and the setting that users give it in.
type Password struct{ Text, Setting string }

// or returns other if only that is given.
func (p Password) or(other Password) Password {
	if p.Text == "" && other.Text != "" {
		return other
	}
	return p
}

// refused is the error of a file that the password does not open.
func (p Password) refused() error {
	if p.Text == "" {
		return fmt.Errorf("needs a password; want it in %s", p.Setting)
	}
	return fmt.Errorf("is damaged, or the password in %s is wrong", p.Setting)
}

// Error is a problem of one file.
type Error struct {
	File string
	// Problem follows the name: "is not a PEM file".
	Problem error
}

func (e *Error) Error() string { return fmt.Sprintf("%q %v", e.File, e.Problem) }

func (e *Error) Unwrap() error { return e.Problem }

// ErrNoKey is the problem of a file that has certificates, and is expected to have a key.
var ErrNoKey = errors.New("contains no private key")

// Authorities returns the certificates of a file, at least one: without any, crypto/tls would trust
// those of the system. The error is an *Error.
func Authorities(f File, password Password) ([]*x509.Certificate, error) {
	var list []*x509.Certificate
	var err error
	switch {
	case isJKS(f.Content):
		list, err = jksAuthorities(f.Content, password)
	case isPKCS12(f.Content):
		list, err = pkcs12Authorities(f.Content, password)
	default:
		list, err = certificates(f)
	}
	if err == nil && len(list) == 0 {
		err = errors.New("contains no certificate")
	}
	if err != nil {
		return nil, &Error{f.Name, err}
	}
	return list, nil
}

// KeyPair returns a certificate with its intermediates and its key. cert and key can be one file,
// as they are for a key store. Each password stands in for the other. The error is an *Error.
func KeyPair(cert, key File, storePassword, keyPassword Password) (tls.Certificate, error) {
	storePassword, keyPassword = storePassword.or(keyPassword), keyPassword.or(storePassword)
	var list []*x509.Certificate
	var private crypto.PrivateKey
	var err error
	switch isStore := isJKS(cert.Content) || isPKCS12(cert.Content); {
	case isStore && !bytes.Equal(cert.Content, key.Content):
		err = fmt.Errorf("is a key store, which has its own key; remove %q", key.Name)
	case isJKS(cert.Content):
		list, private, err = jksKeyPair(cert.Content, storePassword, keyPassword)
	case isStore:
		list, private, err = pkcs12KeyPair(cert.Content, storePassword)
	default:
		list, err = certificates(cert)
	}
	if err != nil {
		return tls.Certificate{}, &Error{cert.Name, err}
	}
	if private == nil {
		if private, err = privateKey(key.Content, keyPassword); err != nil {
			return tls.Certificate{}, &Error{key.Name, err}
		}
	}
	leaf := leafOf(private, list)
	if leaf < 0 {
		return tls.Certificate{}, &Error{key.Name, fmt.Errorf("is not the key of the certificate in %q; want the matching key", cert.Name)}
	}
	if leaf > 0 || isPKCS12(cert.Content) { // these are in any order, and can include unrelated authorities
		list = chainOf(list[leaf], list)
	}
	pair := tls.Certificate{PrivateKey: private, Leaf: list[0]}
	for _, c := range list {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return pair, nil
}

// leafOf returns the index of the certificate of a key, or -1.
func leafOf(private crypto.PrivateKey, list []*x509.Certificate) int {
	signer, ok := private.(crypto.Signer)
	if !ok {
		return -1
	}
	public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	return slices.IndexFunc(list, func(c *x509.Certificate) bool { return ok && public.Equal(c.PublicKey) })
}

// chainOf returns leaf, followed by those of the list that have issued it, directly or not.
func chainOf(leaf *x509.Certificate, list []*x509.Certificate) []*x509.Certificate {
	chain := []*x509.Certificate{leaf}
	for i := 0; i < len(chain); i++ {
		for _, c := range list {
			if bytes.Equal(c.RawSubject, chain[i].RawIssuer) && !slices.ContainsFunc(chain, c.Equal) {
				chain = append(chain, c)
			}
		}
	}
	return chain
}
