// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tlsfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"tiergate/internal/output"
)

// Alias is the name of one key of a store, or empty for all, and the setting that users give it in.
type Alias struct{ Name, Setting string }

func (a Alias) matches(name string) bool { return a.Name == "" || strings.EqualFold(a.Name, name) }

// Keys are those of one file, at least one, sorted by alias.
type Keys struct {
	file, setting string
	list          []namedKey
}

type namedKey struct {
	alias string
	pair  *tls.Certificate
}

// First returns the key with the first alias.
func (k Keys) First() *tls.Certificate { return k.list[0].pair }

// All returns all keys.
func (k Keys) All() (all []*tls.Certificate) {
	for _, key := range k.list {
		all = append(all, key.pair)
	}
	return all
}

// Several returns a warning for a user of First, or "" if there is only one key.
func (k Keys) Several() string {
	if len(k.list) == 1 {
		return ""
	}
	return fmt.Sprintf("%q has the keys %s, and the first is used; set %s to choose one", k.file, describe(k.list), k.setting)
}

// Choose implements tls.Config.GetClientCertificate. If there are several keys, it returns the key whose CA the server
// names, or no key, as Java does. If several keys fit, Java's choice is arbitrary, so Choose returns an error unless
// these keys have the same names. A single key is always sent, so that the server's log says what is wrong with it.
func (k Keys) Choose(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	if len(k.list) == 1 {
		return k.First(), nil
	}
	fitting := slices.DeleteFunc(slices.Clone(k.list), func(key namedKey) bool { return request.SupportsCertificate(key.pair) != nil })
	if len(fitting) == 0 {
		return &tls.Certificate{}, nil
	}
	chosen := fitting[0].pair
	for _, key := range fitting[1:] {
		if !sameNames(chosen.Leaf, key.pair.Leaf) {
			return nil, fmt.Errorf("%q has several keys from CAs that the broker trusts: %s; set %s to choose one",
				k.file, describe(fitting), k.setting)
		}
		if now := time.Now(); now.Before(chosen.Leaf.NotBefore) || now.After(chosen.Leaf.NotAfter) {
			chosen = key.pair
		}
	}
	return chosen, nil
}

func sameNames(a, b *x509.Certificate) bool {
	names := func(c *x509.Certificate) string { return fmt.Sprint(c.URIs, c.DNSNames, c.EmailAddresses) }
	return bytes.Equal(a.RawSubject, b.RawSubject) && names(a) == names(b)
}

func describe(list []namedKey) string {
	return output.Join(list, ", ", func(key namedKey) string { return fmt.Sprintf("%q (%s)", key.alias, key.pair.Leaf.Subject) })
}
