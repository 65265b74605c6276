// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/asn1"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
)

// The bounds of the DER of names, and so of an entry of the cache.
const maxSubjectBytes, maxAlternativeBytes = 1024, 16 << 10

// Subject holds the names of a certificate: its subject, and its subject alternative names. A broker can derive the
// principal from any of them. The zero value identifies nobody.
type Subject struct {
	// der is the subject that issued certificates get. text is the subject that logs show. Subjects with equal text
	// have the same principal.
	der, text string
	// printed are the principals of an earlier and of a later Java. They differ from text only in
	// unusual values, and patterns match each of the three.
	printed [2]string
	// alternative is the DER of the subject alternative names, or empty.
	alternative string
}

// String returns the subject as Kafka's default principal name has it: RFC 2253, as Java writes it.
func (s Subject) String() string { return s.text }

// attribute is an AttributeTypeAndValue of X.501 whose value keeps its encoding.
type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// rdnSET is a relative distinguished name. encoding/asn1 encodes a type as a SET only if its name ends in SET.
type rdnSET []attribute

// keywords are the attribute types that RFC 2253 writes by name.
var keywords = map[string]asn1.ObjectIdentifier{
	"CN": {2, 5, 4, 3}, "C": {2, 5, 4, 6}, "L": {2, 5, 4, 7}, "ST": {2, 5, 4, 8},
	"STREET": {2, 5, 4, 9}, "O": {2, 5, 4, 10}, "OU": {2, 5, 4, 11},
	"UID": {0, 9, 2342, 19200300, 100, 1, 1}, "DC": {0, 9, 2342, 19200300, 100, 1, 25},
}

// special are the characters of a value that Java escapes with a backslash.
const special = `,=+<>#;"\`

// SubjectOf returns the names of a certificate. It does not use pkix.Name, which reorders
// attributes and drops repeated ones: CN=admin,CN=alice would pass for CN=alice.
func SubjectOf(c *x509.Certificate) (Subject, error) {
	s, err := parseSubject(c.RawSubject)
	if err != nil {
		return Subject{}, err
	}
	if e, ok := extension(c, oidAlternativeNames); ok {
		if len(e.Value) > maxAlternativeBytes {
			return Subject{}, fmt.Errorf("the subject alternative names have %d bytes; want at most %d", len(e.Value), maxAlternativeBytes)
		}
		s.alternative = string(e.Value)
	}
	if s.text == "" && len(s.uris()) == 0 {
		return Subject{}, errors.New("the subject is empty, and there is no URI name")
	}
	return s, nil
}

func parseSubject(der []byte) (Subject, error) {
	if len(der) > maxSubjectBytes {
		return Subject{}, fmt.Errorf("the subject has %d bytes; want at most %d", len(der), maxSubjectBytes)
	}
	var name []rdnSET
	if _, err := asn1.Unmarshal(der, &name); err != nil {
		return Subject{}, fmt.Errorf("invalid subject: %w", err)
	}
	again, err := marshalName(name)
	if err != nil || !bytes.Equal(again, der) || slices.ContainsFunc(name, func(rdn rdnSET) bool { return len(rdn) == 0 }) {
		return Subject{}, errors.New("invalid subject: it has an empty part, or extra bytes")
	}
	return Subject{der: string(der), text: format(name, plainText), printed: [2]string{format(name, asUTF8), format(name, byType)}}, nil
}

// marshalName keeps the order within each part, as Java does. encoding/asn1 would sort it.
func marshalName(name []rdnSET) ([]byte, error) {
	sets := make([]asn1.RawValue, len(name))
	for i, rdn := range name {
		sets[i] = asn1.RawValue{Tag: asn1.TagSet, IsCompound: true}
		for _, a := range rdn {
			der, err := asn1.Marshal(a)
			if err != nil {
				return nil, err
			}
			sets[i].Bytes = append(sets[i].Bytes, der...)
		}
	}
	return asn1.Marshal(sets)
}

// decoding returns the text of a value, if it has one.
type decoding func(asn1.RawValue) (text string, ok bool)

func format(name []rdnSET, decode decoding) string {
	var rdns []string
	for _, rdn := range slices.Backward(name) {
		var attributes []string
		for _, a := range rdn {
			attributes = append(attributes, a.format(decode))
		}
		rdns = append(rdns, strings.Join(attributes, "+"))
	}
	return strings.Join(rdns, ",")
}

// keyword returns the name of the attribute's type, or "".
func (a attribute) keyword() string {
	for keyword, oid := range keywords {
		if oid.Equal(a.Type) {
			return keyword
		}
	}
	return ""
}

// format returns TYPE=value. A value that is not text is # and its DER in hexadecimal.
func (a attribute) format(decode decoding) string {
	keyword := a.keyword()
	value, ok := decode(a.Value)
	if keyword == "" || !ok {
		return cmp.Or(keyword, a.Type.String()) + "=#" + hex.EncodeToString(a.Value.FullBytes)
	}
	first, end := len(value)-len(strings.TrimLeft(value, " \r")), len(strings.TrimRight(value, " \r"))
	text := []byte(keyword + "=")
	for i, b := range []byte(value) {
		switch {
		case b == 0:
			text = append(text, `\00`...)
		case i < first || i >= end || strings.IndexByte(special, b) >= 0:
			text = append(text, '\\', b)
		default:
			text = append(text, b)
		}
	}
	return string(text)
}

// plainText decodes the values that every version of Java reads as the same printable text.
func plainText(v asn1.RawValue) (string, bool) {
	text, ok := asUTF8(v)
	switch {
	case !ok || text != string(v.Bytes) || v.Tag == asn1.TagBMPString || v.Tag == asn1.TagGeneralString:
		return "", false
	case v.Tag == asn1.TagUTF8String:
		return text, !strings.ContainsFunc(text, unicode.IsControl)
	}
	return text, !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}

// asUTF8 decodes as Java 17 does: every type of string is UTF-8.
func asUTF8(v asn1.RawValue) (string, bool) {
	isString := slices.Contains([]int{
		asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagIA5String, asn1.TagT61String, asn1.TagBMPString, asn1.TagGeneralString,
	}, v.Tag)
	return string(bytes.Runes(v.Bytes)), isString && v.Class == asn1.ClassUniversal && !v.IsCompound
}

// byType decodes as Java 25 does: each type of string has its own encoding.
func byType(v asn1.RawValue) (string, bool) {
	text, ok := asUTF8(v)
	var units []uint16
	switch v.Tag {
	case asn1.TagT61String:
		for _, b := range v.Bytes {
			units = append(units, uint16(b))
		}
	case asn1.TagBMPString:
		for rest := v.Bytes; len(rest) >= 2; rest = rest[2:] {
			units = append(units, binary.BigEndian.Uint16(rest))
		}
	default:
		return text, ok
	}
	return string(utf16.Decode(units)), ok
}
