// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tlsfile

import (
	"crypto"
	"crypto/hmac"
	"crypto/sha1" //nolint:gosec // Older key stores have a MAC with SHA-1.
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"strconv"
	"strings"
	"unicode/utf16"
)

// These are the structures of RFC 7292. The Go libraries are not enough: they return only one key, and do not say which
// certificates are trusted.
type (
	pfx struct {
		Version  int
		AuthSafe contentInfo
		MAC      macData `asn1:"optional"`
	}
	contentInfo struct {
		Type    asn1.ObjectIdentifier
		Content asn1.RawValue `asn1:"tag:0"`
	}
	macData struct {
		Digest struct {
			Algorithm pkix.AlgorithmIdentifier
			Value     []byte
		}
		Salt       []byte
		Iterations int `asn1:"optional,default:1"`
	}
	safeBag struct {
		Type       asn1.ObjectIdentifier
		Value      asn1.RawValue `asn1:"tag:0"`
		Attributes []struct {
			Type   asn1.ObjectIdentifier
			Values []asn1.RawValue `asn1:"set"`
		} `asn1:"set,optional"`
	}
)

const (
	oidData           = "1.2.840.113549.1.7.1"
	oidEncryptedData  = "1.2.840.113549.1.7.6"
	oidKeyBag         = "1.2.840.113549.1.12.10.1.1"
	oidShroudedKeyBag = "1.2.840.113549.1.12.10.1.2"
	oidCertBag        = "1.2.840.113549.1.12.10.1.3"
	oidFriendlyName   = "1.2.840.113549.1.9.20"
	oidLocalKeyID     = "1.2.840.113549.1.9.21"
	oidTrusted        = "2.16.840.1.113894.746875.1.1" // Java's mark
	oidPBMAC1         = "1.2.840.113549.1.5.14"

	convertStore = "keytool -importkeystore -srckeystore OLD -destkeystore NEW.jks -deststoretype JKS"
)

var errPKCS12 = errors.New("cannot be read as PKCS #12: it is damaged, or not protected by a password (" + convertStore + ")")

// isPKCS12 reports whether content is a sequence that begins with the version 3.
func isPKCS12(content []byte) bool {
	var head struct {
		Version  int
		AuthSafe asn1.RawValue
	}
	return len(content) > 0 && content[0] == 0x30 && unmarshalBER(content, &head) && head.Version == 3
}

// openPKCS12 reads a store as sun.security.pkcs12.PKCS12KeyStore does. Without a password it skips
// what needs one, and the MAC. needed says which keys the caller will open: their work counts too.
func openPKCS12(content []byte, password Password, needed func(alias string) bool) (s store, err error) {
	var file pfx
	var safe []byte
	var parts []contentInfo
	if !unmarshalBER(content, &file) || file.AuthSafe.Type.String() != oidData || !unmarshal(file.AuthSafe.Content.Bytes, &safe) ||
		!unmarshalBER(safe, &parts) || len(parts) > maxKeys {
		return s, errPKCS12
	}
	work := new(budget)
	// The dry run ignores errors: the real one reports them.
	affordable := work.covers(func(dry *budget) {
		if password.Text != "" {
			_ = file.MAC.verify(dry, safe, password)
		}
		var visible []safeBag
		for _, part := range parts {
			bags, _ := part.bags(dry, password)
			visible = append(visible, bags...)
		}
		countKeys(dry, visible, needed)
	})
	if !affordable {
		return s, errBudget
	}
	if password.Text != "" {
		if err := file.MAC.verify(work, safe, password); err != nil {
			return s, err
		}
	}
	var all []safeBag
	for _, part := range parts {
		bags, err := part.bags(work, password)
		if isRefused(err) && password.Text == "" {
			s.locked = err
		} else if err != nil {
			return s, err
		}
		all = append(all, bags...)
	}
	// Keys inside encrypted parts have only now shown their iterations.
	if !work.covers(func(dry *budget) { countKeys(dry, all, needed) }) {
		return s, errBudget
	}
	s.add(work, all)
	return s, nil
}

// countKeys adds the work of opening the needed keys to a dry run.
func countKeys(dry *budget, bags []safeBag, needed func(alias string) bool) {
	var s store
	s.add(dry, bags)
	if len(s.keys) > maxKeys {
		return // keysOf refuses the store, and opens no key
	}
	for _, key := range s.keys {
		if needed(key.alias) {
			_, _ = key.open(Password{})
		}
	}
}

func (m macData) verify(work *budget, safe []byte, password Password) error {
	algorithm := m.Digest.Algorithm
	digest := map[string]func() hash.Hash{
		"1.3.14.3.2.26": sha1.New, "2.16.840.1.101.3.4.2.4": sha256.New224,
		"2.16.840.1.101.3.4.2.1": sha256.New, "2.16.840.1.101.3.4.2.2": sha512.New384,
		"2.16.840.1.101.3.4.2.3": sha512.New, "2.16.840.1.101.3.4.2.5": sha512.New512_224, "2.16.840.1.101.3.4.2.6": sha512.New512_256,
	}[algorithm.Algorithm.String()]
	var key []byte
	var pbmac1 struct{ Derivation, HMAC pkix.AlgorithmIdentifier } // RFC 9579
	switch {
	case algorithm.Algorithm == nil:
		return nil
	case algorithm.Algorithm.String() == oidPBMAC1 && unmarshal(algorithm.Parameters.FullBytes, &pbmac1):
		digest = hmacDigest(pbmac1.HMAC)
		key = work.pbkdf2Key(pbmac1.Derivation, password.Text, 0)
	case digest != nil && work.spend(digest, m.Iterations, digest().Size(), 1):
		key = pkcs12Key(digest, forMAC, m.Salt, bmpPassword(password.Text), m.Iterations, digest().Size())
	}
	if digest == nil || key == nil {
		return work.or(fmt.Errorf("has a damaged or unsupported MAC (%v); want SHA-1 or SHA-2 (%s)", algorithm.Algorithm, convertStore))
	}
	mac := hmac.New(digest, key)
	mac.Write(safe)
	if !hmac.Equal(mac.Sum(nil), m.Digest.Value) {
		return password.refused()
	}
	return nil
}

func (c contentInfo) bags(work *budget, password Password) (bags []safeBag, err error) {
	var plain []byte
	if c.Type.String() == oidData && unmarshal(c.Content.Bytes, &plain) && unmarshalBER(plain, &bags) {
		return bags, nil
	}
	var encrypted struct {
		Version int
		Info    struct {
			Type   asn1.ObjectIdentifier
			Scheme pkix.AlgorithmIdentifier
			Data   asn1.RawValue `asn1:"tag:0"`
		}
	}
	if c.Type.String() != oidEncryptedData || !unmarshal(c.Content.Bytes, &encrypted) {
		return nil, errPKCS12
	}
	data := encrypted.Info.Data.Bytes
	if encrypted.Info.Data.IsCompound && !unmarshalBER(encodeDER(constructed|octetString, data), &data) {
		return nil, errPKCS12
	}
	switch plain, supported := work.decrypt(encrypted.Info.Scheme, data, password.Text); {
	case !supported:
		return nil, work.or(fmt.Errorf("has a damaged or unsupported encryption (%v); want AES, 3DES or RC2 (%s)",
			encrypted.Info.Scheme.Algorithm, convertStore))
	case !unmarshalBER(plain, &bags):
		return nil, password.refused()
	}
	return bags, nil
}

// attribute returns the content of an attribute's first value, or nil.
func (b safeBag) attribute(oid string) []byte {
	for _, a := range b.Attributes {
		if a.Type.String() == oid && len(a.Values) > 0 {
			return a.Values[0].Bytes
		}
	}
	return nil
}

func (b safeBag) alias() string {
	var units []uint16
	for name := b.attribute(oidFriendlyName); len(name) >= 2; name = name[2:] {
		units = append(units, binary.BigEndian.Uint16(name))
	}
	return strings.ToLower(string(utf16.Decode(units)))
}

// add sorts bags into entries. Other bags, such as secret keys, are ignored.
func (s *store) add(work *budget, bags []safeBag) {
	var pool [][]byte
	var keys []safeBag
	byID, byAlias := map[string][]byte{}, map[string][]byte{}
	for _, bag := range bags {
		var certificate struct {
			Type asn1.ObjectIdentifier
			DER  []byte `asn1:"explicit,tag:0"`
		}
		switch kind := bag.Type.String(); {
		case kind == oidKeyBag || kind == oidShroudedKeyBag:
			keys = append(keys, bag)
		case kind != oidCertBag || !unmarshal(bag.Value.Bytes, &certificate):
		case bag.attribute(oidTrusted) != nil:
			pool = append(pool, certificate.DER)
			s.trusted = append(s.trusted, certificate.DER)
		default:
			pool = append(pool, certificate.DER)
			byID[string(bag.attribute(oidLocalKeyID))], byAlias[bag.alias()] = certificate.DER, certificate.DER
		}
	}
	delete(byID, "")
	delete(byAlias, "")
	s.pool = pool
	for i, bag := range keys {
		key := storedKey{alias: bag.alias(), own: byID[string(bag.attribute(oidLocalKeyID))]}
		key.open = func(password Password) (crypto.PrivateKey, error) { return bag.key(work, password) }
		if key.own == nil {
			key.own = byAlias[key.alias]
		}
		if key.alias == "" {
			key.alias = strconv.Itoa(i + 1)
		}
		s.keys = append(s.keys, key)
	}
}

func (b safeBag) key(work *budget, password Password) (crypto.PrivateKey, error) {
	if b.Type.String() == oidKeyBag {
		return parseKey(b.Value.Bytes)
	}
	return work.decryptPKCS8(b.Value.Bytes, password)
}
