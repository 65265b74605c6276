// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package tlsfile parses certificates, private keys and revocation lists in the formats that Kafka's users have: PEM
// with a plain or an encrypted key, DER, PKCS #12 and JKS. The format is detected from the content of a file. Key
// stores and trust stores are interpreted as Java interprets them.
package tlsfile

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"tiergate/internal/input/textfile"
)

// MaxSize bounds a file of certificates: the system's own bundles have 250 KB.
const MaxSize textfile.MiB = 16

// File is the content of a file, and its name for errors.
type File struct {
	Name    string
	Content []byte
	// SkipDamaged ignores PEM blocks that cannot be read, if others can.
	SkipDamaged bool
	// Warn, unless nil, gets a sentence for each entry that is not used.
	Warn func(text string)
}

func (f File) warn(format string, args ...any) {
	if f.Warn != nil {
		f.Warn(fmt.Sprintf("%q ", f.Name) + fmt.Sprintf(format, args...))
	}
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
func (p Password) refused() error { return passwordError{p.Setting, p.Text != ""} }

type passwordError struct {
	setting string
	given   bool
}

func (e passwordError) Error() string {
	if !e.given {
		return "needs a password; want it in " + e.setting
	}
	return fmt.Sprintf("is damaged, or the password in %s is wrong", e.setting)
}

func isRefused(err error) bool { return errors.As(err, new(passwordError)) }

// Error is a problem of one file.
type Error struct {
	File string
	// Problem follows the name: "is not a PEM file".
	Problem error
}

func (e *Error) Error() string { return fmt.Sprintf("%q %v", e.File, e.Problem) }

func (e *Error) Unwrap() error { return e.Problem }

// ErrNoKey means that a file has certificates, but not the private key that it was expected to have.
var ErrNoKey = errors.New("contains no private key")

// Authorities returns the trusted certificates of a file. There is at least one, because without any, crypto/tls would
// trust the system's CAs. A certificate that cannot be parsed is skipped with a warning. The error is an *Error.
func Authorities(f File, password Password) ([]*x509.Certificate, error) {
	read := certificates
	if isStore(f.Content) {
		read = func(f File) ([][]byte, error) { return trustedOf(f, password) }
	}
	all, err := read(f)
	if err != nil {
		return nil, &Error{f.Name, err}
	}
	list, faults := parseCertificates(all)
	if len(list) == 0 {
		return nil, &Error{f.Name, append(faults, errors.New("contains no certificate"))[0]}
	}
	for _, fault := range faults {
		f.warn("%v; it is skipped", fault)
	}
	return list, nil
}

// Pool returns a pool of CA certificates.
func Pool(list []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range list {
		pool.AddCert(c)
	}
	return pool
}

// parseCertificates returns the certificates that can be parsed, and an error for each of the others.
func parseCertificates(all [][]byte) (list []*x509.Certificate, faults []error) {
	for i, der := range all {
		if c, err := x509.ParseCertificate(der); err != nil {
			faults = append(faults,
				fmt.Errorf("contains an invalid certificate, number %d: %s", i+1, strings.TrimPrefix(err.Error(), "x509: ")))
		} else {
			list = append(list, c)
		}
	}
	return list, faults
}

// KeyPair is ReadKeys for a single certificate: that of Keys.First.
func KeyPair(cert, key File, storePassword, keyPassword Password) (tls.Certificate, error) {
	keys, err := ReadKeys(cert, key, storePassword, keyPassword, Alias{})
	if err != nil {
		return tls.Certificate{}, err
	}
	return *keys.First(), nil
}

// ReadKeys returns the keys of a store, or the key of another file, each with its certificate and
// intermediates. cert and key can be one file, as they are for a store. Each password stands in for
// the other. The error is an *Error.
func ReadKeys(cert, key File, storePassword, keyPassword Password, alias Alias) (Keys, error) {
	storePassword, keyPassword = storePassword.or(keyPassword), keyPassword.or(storePassword)
	keys := Keys{file: cert.Name, setting: alias.Setting}
	var err error
	switch {
	case isStore(cert.Content) && !bytes.Equal(cert.Content, key.Content):
		err = fmt.Errorf("is a key store, which has its own key; remove %q", key.Name)
	case isStore(cert.Content):
		keys.list, err = keysOf(cert, storePassword, keyPassword, alias)
	case alias.Name != "":
		err = fmt.Errorf("is not a key store, so it has no aliases; remove %s", alias.Setting)
	default:
		pair, err := plainPair(cert, key, keyPassword)
		keys.list = []namedKey{{pair: pair}}
		return keys, err
	}
	if err != nil {
		return Keys{}, &Error{cert.Name, err}
	}
	return keys, nil
}

// plainPair reads files in PEM or DER.
func plainPair(cert, key File, password Password) (*tls.Certificate, error) {
	all, err := certificates(cert)
	if err != nil {
		return nil, &Error{cert.Name, err}
	}
	list, faults := parseCertificates(all)
	if len(faults) > 0 {
		return nil, &Error{cert.Name, faults[0]}
	}
	private, err := privateKey(key.Content, password)
	if err != nil {
		return nil, &Error{key.Name, err}
	}
	switch leaf := leafOf(private, list); {
	case leaf < 0:
		return nil, &Error{key.Name, fmt.Errorf("is not the key of the certificate in %q; want the matching key", cert.Name)}
	case leaf > 0: // in any order, and perhaps with unrelated CAs
		list = chainOf(list[leaf], list)
	}
	return pairOf(private, list), nil
}

func pairOf(private crypto.PrivateKey, chain []*x509.Certificate) *tls.Certificate {
	pair := &tls.Certificate{PrivateKey: private, Leaf: chain[0]}
	for _, c := range chain {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return pair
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

// maxChain bounds the search for a chain. Java accepts 10 certificates.
const maxChain = 32

// chainOf returns leaf, followed by the certificates in the list that have issued it, directly or indirectly.
func chainOf(leaf *x509.Certificate, list []*x509.Certificate) []*x509.Certificate {
	chain := []*x509.Certificate{leaf}
	for i := 0; i < len(chain); i++ {
		for _, c := range list {
			otherKey := len(c.SubjectKeyId) > 0 && len(chain[i].AuthorityKeyId) > 0 && !bytes.Equal(c.SubjectKeyId, chain[i].AuthorityKeyId)
			if bytes.Equal(c.RawSubject, chain[i].RawIssuer) && !otherKey && len(chain) < maxChain && !slices.ContainsFunc(chain, c.Equal) {
				chain = append(chain, c)
			}
		}
	}
	return chain
}
