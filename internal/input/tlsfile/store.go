// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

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
)

// store is the entries of a PKCS #12 or JKS file. Certificates are in DER.
type store struct {
	trusted [][]byte
	keys    []storedKey
	// pool are all certificates of PKCS #12, among which the chains are found.
	pool [][]byte
	// locked is why parts were skipped, which only happens without a password.
	locked error
}

type storedKey struct {
	alias string
	// own is the key's certificate; nil if the store does not say which that is.
	own []byte
	// chain is the whole chain in JKS. In PKCS #12 it is nil.
	chain [][]byte
	open  func(Password) (crypto.PrivateKey, error)
}

// maxKeys bounds the keys of a store, and the encrypted parts: each costs a key derivation.
const maxKeys = 100

func isJCEKS(content []byte) bool { return bytes.HasPrefix(content, []byte{0xce, 0xce, 0xce, 0xce}) }

func isStore(content []byte) bool { return isJKS(content) || isPKCS12(content) || isJCEKS(content) }

// openStore reads the entries of a store. needed says which keys the caller will open.
func openStore(content []byte, password Password, needed func(alias string) bool) (store, error) {
	switch {
	case isJKS(content):
		return openJKS(content, password)
	case isJCEKS(content):
		return store{}, errors.New(
			"is a JCEKS store; want PKCS #12 or JKS (keytool -importkeystore -srcstoretype JCEKS -srckeystore OLD -destkeystore NEW.p12)")
	}
	return openPKCS12(content, password, needed)
}

// trustedOf returns what Java trusts of a store: the trusted entries, and of each key its own certificate.
func trustedOf(f File, password Password) ([][]byte, error) {
	s, err := openStore(f.Content, password, func(string) bool { return false })
	if err != nil {
		return nil, err
	}
	all := s.trusted
	for _, key := range s.keys {
		if key.own != nil {
			all = append(all, key.own)
		}
	}
	switch {
	case len(all) == 0 && s.locked != nil:
		return nil, s.locked
	case len(all) == 0 && isPKCS12(f.Content):
		return nil, errors.New("has no certificate that is marked as trusted, which Java requires too; want the certificates as PEM " +
			"(openssl pkcs12 -nokeys -in OLD -out NEW.pem)")
	case len(s.trusted) == 0 && slices.ContainsFunc(s.keys, func(key storedKey) bool { return len(key.chain)+len(s.pool) > 1 }):
		f.warn("has no trusted entry: as in Java, the certificate of a key is trusted, but not the CAs of its chain " +
			"(keytool -importcert -alias ca -file CA.pem -keystore STORE)")
	}
	return all, nil
}

// keysOf returns the keys of a store that can be used, at least one.
func keysOf(f File, storePassword, keyPassword Password, alias Alias) ([]namedKey, error) {
	s, err := openStore(f.Content, storePassword, alias.matches)
	switch {
	case err != nil:
		return nil, err
	case s.locked != nil:
		return nil, s.locked
	case len(s.keys) == 0:
		return nil, ErrNoKey
	case len(s.keys) > maxKeys:
		return nil, fmt.Errorf("has %d keys; want at most %d", len(s.keys), maxKeys)
	}
	slices.SortStableFunc(s.keys, func(a, b storedKey) int { return strings.Compare(a.alias, b.alias) })
	var list []namedKey
	var aliases []string
	var faults []error
	pool, _ := parseCertificates(s.pool) // the pool may hold unrelated certificates, so errors are ignored
	for _, key := range s.keys {
		aliases = append(aliases, key.alias)
		if !alias.matches(key.alias) {
			continue
		}
		if pair, err := key.pair(pool, storePassword, keyPassword); errors.Is(err, errBudget) {
			return nil, err
		} else if err != nil {
			faults = append(faults, err)
			if len(s.keys) > 1 {
				f.warn("%v; the key %q is skipped", err, key.alias)
			}
		} else {
			list = append(list, namedKey{key.alias, pair})
		}
	}
	if len(list) == 0 {
		return nil, append(faults, fmt.Errorf("has no key %q; want one of %q in %s", alias.Name, aliases, alias.Setting))[0]
	}
	return list, nil
}

func (k storedKey) pair(pool []*x509.Certificate, storePassword, keyPassword Password) (*tls.Certificate, error) {
	private, err := k.open(keyPassword)
	switch {
	case isRefused(err) && storePassword.Text == "":
		return nil, storePassword.refused()
	case isRefused(err) && keyPassword == storePassword:
		return nil, errors.New("contains a key whose password differs from the store's; want both passwords")
	case isRefused(err) && k.chain == nil: // keytool ignores the password of a key in PKCS #12
		if private, _ = k.open(storePassword); private == nil {
			return nil, err
		}
	case err != nil:
		return nil, err
	}
	all := k.chain
	if all == nil && k.own != nil {
		all = [][]byte{k.own}
	}
	list, faults := parseCertificates(all)
	if len(faults) > 0 {
		return nil, faults[0]
	}
	list = append(list, pool...)
	switch leaf := leafOf(private, list); {
	case leaf < 0:
		return nil, errors.New("contains a key without its certificate")
	case leaf > 0 || k.chain == nil:
		list = chainOf(list[leaf], list)
	}
	return pairOf(private, list), nil
}
