// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tlsfile

import (
	"bytes"
	"crypto"
	"crypto/sha1"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"
)

func isJKS(content []byte) bool { return bytes.HasPrefix(content, []byte{0xfe, 0xed, 0xfe, 0xed}) }

// isPKCS12 reports whether content is a sequence that begins with the version 3 (RFC 7292, section 4).
func isPKCS12(content []byte) bool {
	var pfx struct {
		Version  int
		AuthSafe asn1.RawValue
	}
	return unmarshal(content, &pfx) && pfx.Version == 3
}

// pkcs12Authorities returns all certificates of a trust store, or of a store that also has a key.
func pkcs12Authorities(content []byte, password Password) ([]*x509.Certificate, error) {
	list, err := pkcs12.DecodeTrustStore(content, password.Text)
	if err == nil {
		return list, nil
	}
	if list, _, err = pkcs12KeyPair(content, password); errors.Is(err, ErrNoKey) {
		return nil, errors.New("has no certificate that is marked as trusted, which Java requires too; want the certificates as PEM")
	}
	return list, err
}

func pkcs12KeyPair(content []byte, password Password) ([]*x509.Certificate, crypto.PrivateKey, error) {
	key, first, others, err := pkcs12.DecodeChain(content, password.Text)
	switch {
	case err == nil:
		return append([]*x509.Certificate{first}, others...), key, nil
	case errors.Is(err, pkcs12.ErrIncorrectPassword):
		return nil, nil, password.refused()
	case strings.Contains(err.Error(), "private key missing"): // the library has no type for it
		return nil, nil, ErrNoKey
	}
	return nil, nil, fmt.Errorf("cannot be read as PKCS #12: %s", strings.TrimPrefix(err.Error(), "pkcs12: "))
}

func openJKS(content []byte, password Password) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases())
	if store.Load(bytes.NewReader(content), []byte(password.Text)) != nil {
		return store, password.refused()
	}
	return store, nil
}

// jksAuthorities returns the trusted certificates of a store, or if there are none, those of its keys.
func jksAuthorities(content []byte, password Password) ([]*x509.Certificate, error) {
	if password.Text == "" && len(content) > sha1.Size {
		// Java then does not verify the digest at the end. The library always does.
		body := content[:len(content)-sha1.Size]
		digest := sha1.Sum(append([]byte("Mighty Aphrodite"), body...))
		content = append(slices.Clone(body), digest[:]...)
	}
	store, err := openJKS(content, password)
	if err != nil {
		return nil, err
	}
	var trusted, ofKeys []keystore.Certificate
	for _, alias := range store.Aliases() {
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			trusted = append(trusted, entry.Certificate)
		} else if chain, err := store.GetPrivateKeyEntryCertificateChain(alias); err == nil {
			ofKeys = append(ofKeys, chain...)
		}
	}
	if len(trusted) == 0 {
		trusted = ofKeys
	}
	return parseJKSCertificates(trusted)
}

// jksKeyPair returns the key with the first alias in alphabetical order, and its chain.
func jksKeyPair(content []byte, storePassword, keyPassword Password) ([]*x509.Certificate, crypto.PrivateKey, error) {
	store, err := openJKS(content, storePassword)
	if err != nil {
		return nil, nil, err
	}
	aliases := store.Aliases()
	i := slices.IndexFunc(aliases, store.IsPrivateKeyEntry)
	if i < 0 {
		return nil, nil, ErrNoKey
	}
	entry, err := store.GetPrivateKeyEntry(aliases[i], []byte(keyPassword.Text))
	switch {
	case err != nil && keyPassword == storePassword:
		return nil, nil, errors.New("contains a key whose password is not that of the store; want both passwords")
	case err != nil:
		return nil, nil, keyPassword.refused()
	}
	list, err := parseJKSCertificates(entry.CertificateChain)
	if err != nil {
		return nil, nil, err
	}
	key, err := parseKey(entry.PrivateKey)
	return list, key, err
}

func parseJKSCertificates(entries []keystore.Certificate) ([]*x509.Certificate, error) {
	list := make([]*x509.Certificate, len(entries))
	for i, entry := range entries {
		var err error
		if list[i], err = x509.ParseCertificate(entry.Content); err != nil {
			return nil, fmt.Errorf("contains an invalid certificate, number %d: %s", i+1, strings.TrimPrefix(err.Error(), "x509: "))
		}
	}
	return list, nil
}
