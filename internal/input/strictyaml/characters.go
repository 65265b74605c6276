// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package strictyaml

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// Text that is copied from a web page or a word processor has characters that only look like those of YAML.
const (
	curlyQuotes   = "“”„‘’‚«»"
	wantStraight  = `found a typographic quotation mark: want straight ones, " or ', here and in the lines below`
	wantPlainText = "found %U, a no-break or invisible space: want plain spaces, here and in the lines below"
)

var (
	// invisible is a character that looks like a space, or like nothing, where YAML needs a space.
	invisible = regexp.MustCompile(`^(?:[ \t-]*|[^#]*?:[ \t]*)([\x{A0}\x{2000}-\x{200D}\x{202F}\x{2060}\x{3000}\x{FEFF}])`)
	// curly is a typographic quotation mark where a key or a value begins.
	curly = regexp.MustCompile(`^(?:[ \t-]*|[^#]*?[:\[{,][ \t]*)[` + curlyQuotes + `]`)
)

// noteCharacters remarks on a value that may not be what it looks like. It is valid YAML, and may be meant.
func (d *Decoder) noteCharacters(path string, n *Node) {
	if first, _ := utf8.DecodeRuneInString(n.Value); n.Style == 0 && strings.ContainsRune(curlyQuotes, first) {
		d.Note(path, `the typographic quotation mark is a part of this value: to quote it, write straight ones, " or '`)
	}
}

// lookalike explains faults that are caused by a look-alike character, which YAML reads as a part of the key or value.
func lookalike(source string, faults []Fault) (cause Fault, ok bool) {
	faulty := map[int]bool{}
	for _, f := range faults {
		faulty[f.Line] = true
	}
	number := 0
	for line := range strings.Lines(source) {
		if number++; !faulty[number] && !faulty[number+1] {
			continue
		}
		if m := invisible.FindStringSubmatch(line); m != nil {
			r, _ := utf8.DecodeRuneInString(m[1])
			return Fault{Line: number, Column: utf8.RuneCountInString(m[0]), Problem: fmt.Sprintf(wantPlainText, r)}, true
		}
		if found := curly.FindString(line); found != "" && faulty[number] {
			return Fault{Line: number, Column: utf8.RuneCountInString(found), Problem: wantStraight}, true
		}
	}
	return Fault{}, false
}
