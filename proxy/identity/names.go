// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

var oidAlternativeNames = asn1.ObjectIdentifier{2, 5, 29, 17}

// The kinds of a GeneralName (RFC 5280, 4.2.1.6).
const (
	kindEmail     = 1
	kindDNS       = 2
	kindDirectory = 4
	kindURI       = 6
	kindIP        = 7
)

// generalName is an alternative name, or the base of a name constraint.
type generalName struct {
	kind  int
	value string
}

func (n generalName) String() string {
	switch n.kind {
	case kindEmail:
		return "email:" + n.value
	case kindDNS:
		return "DNS:" + n.value
	case kindURI:
		return "URI:" + n.value
	case kindIP:
		return "IP:" + net.IP(n.value).String()
	case kindDirectory:
		s, _ := parseSubject([]byte(n.value))
		return "dirName:" + s.text
	}
	return fmt.Sprintf("[%d]:%x", n.kind, n.value)
}

func extension(c *x509.Certificate, oid asn1.ObjectIdentifier) (pkix.Extension, bool) {
	i := slices.IndexFunc(c.Extensions, func(e pkix.Extension) bool { return e.Id.Equal(oid) })
	if i < 0 {
		return pkix.Extension{}, false
	}
	return c.Extensions[i], true
}

// parseNames returns the names of an extension that crypto/x509 has checked. That package drops some kinds.
func parseNames(der []byte) (names []generalName) {
	var list []asn1.RawValue
	_, _ = asn1.Unmarshal(der, &list)
	for _, v := range list {
		names = append(names, generalName{v.Tag, string(v.Bytes)})
	}
	return names
}

func (s Subject) names() []generalName { return parseNames([]byte(s.alternative)) }

func (s Subject) uris() (uris []string) {
	for _, n := range s.names() {
		if n.kind == kindURI {
			uris = append(uris, n.value)
		}
	}
	return uris
}

// Label returns the subject and the URI names, for messages.
func (s Subject) Label() string {
	if s.text == "" {
		return strings.Join(s.uris(), " ")
	}
	return strings.Join(append([]string{s.text}, s.uris()...), " ")
}

// key returns the names that a supplied certificate and its client must have in common. They include the URI names,
// because a broker that reads URI names gives a different principal, often the anonymous one, to a certificate that has
// none.
func (s Subject) key() string { return fmt.Sprintf("%q %q", s.text, s.uris()) }

// hasNamesOf reports whether s has all alternative names of other.
func (s Subject) hasNamesOf(other Subject) bool {
	own := s.names()
	return !slices.ContainsFunc(other.names(), func(n generalName) bool { return !slices.Contains(own, n) })
}

// withURI returns s with one alternative name.
func (s Subject) withURI(uri string) Subject {
	der, _ := asn1.Marshal([]asn1.RawValue{{Class: asn1.ClassContextSpecific, Tag: kindURI, Bytes: []byte(uri)}}) // raw values cannot fail
	s.alternative = string(der)
	return s
}

// URIPattern is a URI name, in which * stands for any text without a slash.
type URIPattern struct {
	example string
	form    *regexp.Regexp
}

// ParseURIPattern checks and compiles a pattern.
func ParseURIPattern(text string) (URIPattern, error) {
	p := URIPattern{example: strings.ReplaceAll(text, "*", exampleText)}
	notVisibleASCII := func(r rune) bool { return r <= ' ' || r > '~' }
	if u, err := url.Parse(p.example); err != nil || u.Scheme == "" || strings.ContainsFunc(text, notVisibleASCII) {
		return p, errors.New(`want a URI with a scheme, e.g. "spiffe://example.org/ns/*/sa/billing"`)
	}
	var err error
	p.form, err = regexp.Compile("^" + strings.ReplaceAll(regexp.QuoteMeta(text), `\*`, `[^/]*`) + "$")
	return p, err
}
