// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package textfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

var byteOrderMark = []byte("\uFEFF")

// Decode converts UTF-16 and UTF-32 to UTF-8, and removes a byte order mark. All other content,
// such as a key store, is returned unchanged.
func Decode(content []byte) ([]byte, error) {
	order, width := wideEncoding(content)
	if order == nil {
		return bytes.TrimPrefix(content, byteOrderMark), nil
	}
	if len(content)%width != 0 {
		return nil, fmt.Errorf("begins as UTF-%d, but is damaged or incomplete; want UTF-8", 8*width)
	}
	text := make([]byte, 0, len(content)/width)
	for ; len(content) > 0; content = content[width:] {
		r := rune(order.Uint16(content))
		switch {
		case width == 4:
			r = rune(min(order.Uint32(content), utf8.MaxRune+1))
		case utf16.IsSurrogate(r) && len(content) >= 4:
			content = content[2:]
			r = utf16.DecodeRune(r, rune(order.Uint16(content)))
		}
		text = utf8.AppendRune(text, r)
	}
	return bytes.TrimPrefix(text, byteOrderMark), nil
}

// wideEncoding returns the byte order and the bytes of a code unit, or nil for other content. As
// in YAML (section 5.2), text begins with a byte order mark or with an ASCII character.
func wideEncoding(content []byte) (order binary.ByteOrder, width int) {
	begins := func(unit uint32) bool { return unit == 0xFEFF || unit > 0 && unit < utf8.RuneSelf }
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		switch {
		case len(content) >= 4 && begins(order.Uint32(content)):
			return order, 4
		case len(content) >= 2 && begins(uint32(order.Uint16(content))):
			return order, 2
		}
	}
	return nil, 0
}

// windows1252 are the characters of the bytes 0x80 to 0x9F. The others are those of Unicode.
var windows1252 = []rune("€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008dŽ\u008f\u0090‘’“”•–—˜™š›œ\u009džŸ")

// GuessWindows1252 reads each byte that is not UTF-8 as Windows-1252, which includes ISO 8859-1.
// guessed has these characters, each once: another encoding may have been meant.
func GuessWindows1252(content []byte) (text, guessed string) {
	var b strings.Builder
	for len(content) > 0 {
		r, size := utf8.DecodeRune(content)
		if r == utf8.RuneError && size == 1 {
			if r = rune(content[0]); r < 0xA0 {
				r = windows1252[r-0x80]
			}
			if !strings.ContainsRune(guessed, r) {
				guessed += string(r)
			}
		}
		b.WriteRune(r)
		content = content[size:]
	}
	return b.String(), guessed
}
