// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package tlsfile

import (
	"encoding/asn1"
	"slices"
)

// maxDepth bounds nested values. A store has about 10 levels.
const maxDepth = 32

const constructed, octetString = 0x20, 0x04

// unmarshalBER is unmarshal for BER, which Bouncy Castle writes and encoding/asn1 does not read.
func unmarshalBER(ber []byte, into any) bool {
	tag, content, _, ok := nextBER(ber, maxDepth)
	return ok && unmarshal(encodeDER(tag, content), into)
}

// nextBER returns the first value. Its content has definite lengths, and octet strings in one piece.
func nextBER(ber []byte, depth int) (tag byte, content, rest []byte, ok bool) {
	if len(ber) < 2 || depth == 0 || ber[0]&0x1f == 0x1f {
		return 0, nil, nil, false
	}
	tag = ber[0]
	length := int64(ber[1])
	rest = ber[2:]
	indefinite := length == 0x80
	if digits := length - 0x80; digits >= 0 {
		if digits > min(4, int64(len(rest))) {
			return 0, nil, nil, false
		}
		length = 0
		for _, b := range rest[:digits] {
			length = length<<8 | int64(b)
		}
		rest = rest[digits:]
	}
	if length > int64(len(rest)) {
		return 0, nil, nil, false
	}
	inner, rest := rest[:length], rest[length:]
	if tag&constructed == 0 {
		return tag, inner, rest, !indefinite
	}
	if indefinite {
		inner = rest
	}
	for indefinite || len(inner) > 0 {
		if indefinite && len(inner) >= 2 && inner[0] == 0 && inner[1] == 0 {
			rest = inner[2:]
			break
		}
		var partTag byte
		var part []byte
		if partTag, part, inner, ok = nextBER(inner, depth-1); !ok {
			return 0, nil, nil, false
		}
		if tag != constructed|octetString {
			part = encodeDER(partTag, part)
		}
		content = append(content, part...)
	}
	if tag == constructed|octetString {
		tag = octetString
	}
	return tag, content, rest, true
}

func encodeDER(tag byte, content []byte) []byte {
	der, _ := asn1.Marshal(content) // marshalling bytes cannot fail
	return slices.Replace(der, 0, 1, tag)
}
