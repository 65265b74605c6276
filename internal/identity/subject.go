// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxSubjectBytes bounds the DER of a subject, and so an entry of the cache.
const maxSubjectBytes = 1024

// Subject is the subject of a certificate. The zero value is nobody's.
type Subject struct {
	// der is what certificates get; text is what patterns match.
	der, text string
}

// String returns the subject as Kafka's default principal name has it: RFC 2253, as Java writes it.
func (s Subject) String() string { return s.text }

// attribute is an AttributeTypeAndValue of X.501 whose value keeps its encoding.
type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// rdnSET is a relative distinguished name. encoding/asn1 wants the suffix.
type rdnSET []attribute

// keywords are the attribute types that RFC 2253 writes by name.
var keywords = map[string]asn1.ObjectIdentifier{
	"CN": {2, 5, 4, 3}, "C": {2, 5, 4, 6}, "L": {2, 5, 4, 7}, "ST": {2, 5, 4, 8}, "STREET": {2, 5, 4, 9}, "O": {2, 5, 4, 10}, "OU": {2, 5, 4, 11},
	"UID": {0, 9, 2342, 19200300, 100, 1, 1}, "DC": {0, 9, 2342, 19200300, 100, 1, 25},
}

// special are the characters of a value that Java escapes with a backslash.
const special = `,=+<>#;"\`

// SubjectOf returns the subject of a certificate. It does not use pkix.Name, which reorders
// attributes and drops repeated ones: CN=admin,CN=alice would pass for CN=alice.
func SubjectOf(c *x509.Certificate) (Subject, error) { return parseSubject(c.RawSubject) }

func parseSubject(der []byte) (Subject, error) {
	if len(der) > maxSubjectBytes {
		return Subject{}, fmt.Errorf("the subject has %d bytes; want at most %d", len(der), maxSubjectBytes)
	}
	var name []rdnSET
	if _, err := asn1.Unmarshal(der, &name); err != nil {
		return Subject{}, fmt.Errorf("invalid subject: %w", err)
	}
	if len(name) == 0 {
		return Subject{}, errors.New("the subject is empty")
	}
	var rdns []string
	for _, rdn := range slices.Backward(name) {
		var attributes []string
		for _, a := range rdn {
			attributes = append(attributes, a.String())
		}
		rdns = append(rdns, strings.Join(attributes, "+"))
	}
	return Subject{der: string(der), text: strings.Join(rdns, ",")}, nil
}

// String returns TYPE=value. A value that is not plain text is # and its DER in hexadecimal.
func (a attribute) String() string {
	name, named := a.Type.String(), false
	for keyword, oid := range keywords {
		if oid.Equal(a.Type) {
			name, named = keyword, true
		}
	}
	if !named || !isText(a.Value) {
		return name + "=#" + hex.EncodeToString(a.Value.FullBytes)
	}
	value := string(a.Value.Bytes)
	first, end := len(value)-len(strings.TrimLeft(value, " ")), len(strings.TrimRight(value, " "))
	text := []byte(name + "=")
	for i, b := range a.Value.Bytes {
		if i < first || i >= end || strings.IndexByte(special, b) >= 0 {
			text = append(text, '\\')
		}
		text = append(text, b)
	}
	return string(text)
}

// isText reports whether every version of Java reads a value as the same printable text.
func isText(v asn1.RawValue) bool {
	if v.Class != asn1.ClassUniversal || v.IsCompound {
		return false
	}
	text := string(v.Bytes)
	switch v.Tag {
	case asn1.TagUTF8String:
		return utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
	case asn1.TagPrintableString, asn1.TagIA5String, asn1.TagT61String:
		return !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
	}
	return false
}
