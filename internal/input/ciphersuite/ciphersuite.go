// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package ciphersuite reads the names of TLS cipher suites, and applies a list of them as Kafka applies
// ssl.cipher.suites.
package ciphersuite

import (
	"crypto/tls"
	"slices"
	"strings"
)

// Default is the name that stands for all suites that crypto/tls enables by itself.
const Default = "default"

// Lookup returns the suites that a name stands for, or nil if crypto/tls has no such suite. It accepts the names of
// Java and of Go, in any case, and with or without their prefix.
func Lookup(name string) []*tls.CipherSuite {
	if strings.EqualFold(name, Default) {
		return tls.CipherSuites()
	}
	// Java has the prefix SSL_ for suites that are older than TLS.
	name = "TLS_" + strings.TrimPrefix(strings.TrimPrefix(strings.ToUpper(name), "TLS_"), "SSL_")
	if strings.HasSuffix(name, "_CHACHA20_POLY1305") { // Go has constants with and without the hash.
		name += "_SHA256"
	}
	for _, suite := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		if suite.Name == name {
			return []*tls.CipherSuite{suite}
		}
	}
	return nil
}

// split returns the ids of the named suites of TLS 1.2 and of TLS 1.3, without duplicates.
func split(names []string) (tls12, tls13 []uint16) {
	for _, name := range names {
		for _, suite := range Lookup(name) {
			ids := &tls12
			if slices.Contains(suite.SupportedVersions, tls.VersionTLS13) {
				ids = &tls13
			}
			if !slices.Contains(*ids, suite.ID) {
				*ids = append(*ids, suite.ID)
			}
		}
	}
	return tls12, tls13
}

// OfTLS13 returns how many suites of TLS 1.3 the names contain, and how many exist.
func OfTLS13(names []string) (named, all int) {
	_, some := split(names)
	_, every := split([]string{Default})
	return len(some), len(every)
}

// Apply restricts c to the named suites. As in Java, a version of TLS is off if none of its suites is named. crypto/tls
// cannot choose among the suites of TLS 1.3, so one of them stands for all. Unknown names are skipped, and without a
// known name, c does not change.
func Apply(c *tls.Config, names []string) {
	tls12, tls13 := split(names)
	c.CipherSuites = tls12
	switch {
	case len(tls12) > 0 && len(tls13) == 0:
		c.MaxVersion = tls.VersionTLS12 //nolint:gosec // The operator has named no suite of TLS 1.3.
	case len(tls12) == 0 && len(tls13) > 0:
		c.MinVersion = tls.VersionTLS13
	}
}

// OfVersion returns the names of those named suites that belong to one version, TLS 1.2 or 1.3. So Apply switches the
// other version off. No names stand for Default.
func OfVersion(names []string, version uint16) []string {
	if len(names) == 0 {
		names = []string{Default}
	}
	ids, tls13 := split(names)
	if version == tls.VersionTLS13 {
		ids = tls13
	}
	var kept []string
	for _, id := range ids {
		kept = append(kept, tls.CipherSuiteName(id))
	}
	return kept
}
