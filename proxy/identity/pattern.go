// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package identity

import (
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Pattern is a subject as Subject.String writes it, in which * stands for any text within one
// value, and \* for a star. The pattern * alone matches every subject. It may begin with User:, as in ACLs.
type Pattern struct {
	// example is a subject that matches. It is the only one unless there is a wildcard.
	example Subject
	// literal is the text to match, unless there is a wildcard.
	literal  string
	wildcard *regexp.Regexp
}

const (
	// anyText is what * matches. It never includes a separator, so CN=*,O=a cannot match CN=b,OU=c,O=a.
	anyText = `(?:[^,+\\]|\\.)*`
	// exampleText replaces * in the example.
	exampleText = "tiergate-check"
)

var (
	// exampleHex is exampleText as the value of a type without a keyword.
	exampleHex = fmt.Sprintf("#%02x%02x%x", asn1.TagUTF8String, len(exampleText), exampleText)

	attributeForm = regexp.MustCompile(`^([^=,+]*)=(` + anyText + `)([,+]|$)`)
	escapeOrStar  = regexp.MustCompile(`\\00|\\.|\*`)
)

// ParsePattern checks and compiles a pattern. It refuses one that no subject can match.
func ParsePattern(text string) (Pattern, error) {
	if text = strings.TrimPrefix(text, "User:"); text == "*" {
		p, err := ParsePattern("CN=*")
		p.wildcard = regexp.MustCompile(`.`)
		return p, err
	}
	der, err := encodeSubject(text)
	if err != nil {
		return Pattern{}, err
	}
	var p Pattern
	if p.example, err = parseSubject(der); err != nil {
		return Pattern{}, err
	}
	literals, written := splitAtStars(text), strings.NewReplacer(exampleHex, exampleText).Replace
	p.literal = strings.Join(literals, exampleText)
	if p.literal != written(p.example.text) && p.literal != written(p.example.printed[0]) {
		return Pattern{}, fmt.Errorf("no subject is written like this: want the form '%s'",
			strings.ReplaceAll(written(p.example.text), exampleText, "*"))
	}
	if len(literals) > 1 {
		for i := range literals {
			literals[i] = regexp.QuoteMeta(literals[i])
		}
		p.wildcard, err = regexp.Compile("^" + strings.Join(literals, anyText) + "$")
	}
	return p, err
}

// Matches reports whether the whole subject matches.
func (p Pattern) Matches(s Subject) bool {
	texts := []string{s.text, s.printed[0], s.printed[1]}
	if p.wildcard != nil {
		return slices.ContainsFunc(texts, p.wildcard.MatchString)
	}
	return slices.Contains(texts, p.literal)
}

// splitAtStars returns the texts between the wildcards, with \* as a star.
func splitAtStars(text string) []string {
	literals, from := []string{""}, 0
	for _, at := range escapeOrStar.FindAllStringIndex(text, -1) {
		literals[len(literals)-1] += text[from:at[0]]
		switch found := text[at[0]:at[1]]; found {
		case "*":
			literals = append(literals, "")
		case `\*`:
			literals[len(literals)-1] += "*"
		default:
			literals[len(literals)-1] += found
		}
		from = at[1]
	}
	literals[len(literals)-1] += text[from:]
	return literals
}

// encodeSubject returns the DER of a pattern's example.
func encodeSubject(pattern string) ([]byte, error) {
	name := []rdnSET{nil}
	for {
		found := attributeForm.FindStringSubmatch(pattern)
		if found == nil {
			return nil, errors.New(`want TYPE=value, separated by commas, e.g. "CN=alice,O=example"`)
		}
		a, err := encodeAttribute(strings.TrimSpace(found[1]), found[2])
		if err != nil {
			return nil, err
		}
		name[0] = append(name[0], a)
		switch pattern = pattern[len(found[0]):]; found[3] {
		case "":
			return marshalName(name)
		case ",":
			name = slices.Insert(name, 0, nil) // the text lists the parts in reverse order
		}
	}
}

func encodeAttribute(name, value string) (attribute, error) {
	a := attribute{Type: keywords[strings.ToUpper(name)]}
	if a.Type == nil {
		for arc := range strings.SplitSeq(name, ".") {
			n, err := strconv.ParseUint(arc, 10, 31)
			if err != nil {
				return a, fmt.Errorf("unknown attribute type %q: want CN, OU, O, L, ST, C, STREET, DC, UID, or an OID with a value as #hex",
					name)
			}
			a.Type = append(a.Type, int(n))
		}
	}
	if digits, ok := strings.CutPrefix(value, "#"); ok {
		var err error
		if a.Value.FullBytes, err = hex.DecodeString(digits); err != nil {
			return a, fmt.Errorf("invalid value of %s: want hexadecimal digits after #", name)
		}
		return a, nil
	}
	a.Value.Tag = asn1.TagUTF8String
	if a.Type.Equal(keywords["DC"]) {
		a.Value.Tag = asn1.TagIA5String // name constraints compare this type by its encoding
	}
	a.Value.Bytes = []byte(escapeOrStar.ReplaceAllStringFunc(value, func(found string) string {
		switch found {
		case "*":
			return exampleText
		case `\00`:
			return "\x00"
		}
		return found[1:]
	}))
	return a, nil
}
