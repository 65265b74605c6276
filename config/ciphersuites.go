// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"crypto/tls"
	"errors"
	"fmt"
	"strings"

	"tiergate/internal/input/ciphersuite"
	"tiergate/internal/input/parse"
)

// cipherSuites are names of TLS cipher suites, separated by commas. Empty means the defaults of crypto/tls. It is not a
// slice, so that the blocks with TLS settings are comparable.
type cipherSuites string

const wantCipherSuites = "names of cipher suites as in Java or Go, e.g. [default, TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256]"

func (*cipherSuites) kind() string   { return "cipher suite" }
func (*cipherSuites) wanted() string { return wantCipherSuites }

func (s *cipherSuites) parse(text string) error {
	names := parse.List(text)
	if len(names) == 0 {
		return errors.New("want " + wantCipherSuites)
	}
	for _, name := range names {
		if ciphersuite.Lookup(name) == nil {
			return fmt.Errorf("%q is misspelled or not supported (no suite with DHE or CBC_SHA384 is supported); want %s", name, wantCipherSuites)
		}
	}
	*s = cipherSuites(strings.Join(names, ", "))
	return nil
}

// cipherSuites checks the suites of the tls block at path, and notes effects that their names do not show.
func (d *decoder) cipherSuites(path string, suites cipherSuites, oldest TLSVersion) {
	path += ".cipher_suites"
	if !d.Given(path) || suites == "" {
		return
	}
	switch named, all := ciphersuite.OfTLS13(parse.List(string(suites))); {
	case named == 0 && oldest == TLSVersion13:
		d.Fault(path, "has no suite of TLS 1.3, which min_version requires: add TLS_AES_128_GCM_SHA256, or remove one of the keys")
	case named == 0:
		d.Note(path, "has no suite of TLS 1.3, so only TLS 1.2 is used; to keep TLS 1.3, add default or TLS_AES_128_GCM_SHA256")
	case named < all:
		d.Note(path, "names only some suites of TLS 1.3, but all of them are enabled: Go cannot switch single ones off")
	}
}

// serverKey checks that the server of the tls block at path can use its key, which is nil after a fault. If only one
// version of TLS fails, all clients may be using the other, so that is a note.
func (d *decoder) serverKey(path string, t *ListenerTLS, key *tls.Certificate) {
	if key == nil || d.Faulty[path+".cipher_suites"] || d.Faulty[path+".min_version"] {
		return
	}
	oldest := uint16(tls.VersionTLS12)
	if t.MinVersion == TLSVersion13 {
		oldest = tls.VersionTLS13
	}
	switch err := ciphersuite.CheckKey(*key, parse.List(string(t.CipherSuites)), oldest); {
	case err == nil:
	case err.OtherWorks:
		d.Note(path+".cert_file", err.Error())
	default:
		d.Fault(path+".cert_file", "%v", err)
	}
}
