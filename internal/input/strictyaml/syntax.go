// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package strictyaml

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

var (
	// bareIPv6 is an IPv6 address without quotes, which YAML parses as a list.
	bareIPv6 = regexp.MustCompile(`(^|[\s:,{])\[[0-9a-fA-F:.]*::?[0-9a-fA-F:.]*\]:\d`)
	// slashComment is a comment as some programs allow it in JSON.
	slashComment = regexp.MustCompile(`(^|\s)//`)
	// wrongIndentation matches messages of the library whose usual cause is the indentation.
	wrongIndentation = regexp.MustCompile(`not allowed in this context|expected key|expected '-'|expected ':'|<document start>|tab character`)
	// unfinished matches messages that the library has only at the end of what they are about.
	unfinished = regexp.MustCompile(`end of stream|document indicator|expected ':'`)
	// invisible is a character that looks like a space, or like nothing, where YAML needs a space.
	invisible = regexp.MustCompile(`^(?:[ \t-]*|[^#]*?:[ \t]*)([\x{A0}\x{2000}-\x{200D}\x{202F}\x{2060}\x{3000}\x{FEFF}])`)
)

// syntax reports an error of the library. The library stops at the first one, so this is the only
// case in which later faults are not reported.
func (d *Decoder) syntax(text string, err error) {
	syntax, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		d.Fault("", "invalid YAML: cannot be parsed") // err may quote a secret
		return
	}
	at, message := Place{syntax.Mark.Line, syntax.Mark.Column}, syntax.Message
	if unfinished.MatchString(message) && syntax.ContextMark.Line > 0 {
		at = Place{syntax.ContextMark.Line, syntax.ContextMark.Column}
	}
	_, above := lineAt(text, at.Line-1)
	_, line := lineAt(text, at.Line)
	switch indentation := line[:len(line)-len(strings.TrimLeft(line, " \t"))]; {
	case strings.Contains(message, errTooDeep.Error()):
		d.FaultAt(at, "", "%v", errTooDeep)
		return
	case strings.Contains(message, "unknown anchor"): // its name can be a secret that begins with *
		message = "an alias has no anchor above it; text that begins with * needs quotes"
	case strings.HasPrefix(line, "```"):
		message = "found the fence of a Markdown code block: remove this line and the last one"
	case slashComment.MatchString(above + "\n" + line):
		message += "; a comment begins with #, not with //"
	case bareIPv6.MatchString(line):
		message += `; an IPv6 address needs quotes: "[::1]:9092"`
	case strings.Contains(message, "cannot start any token") && !strings.Contains(indentation, "\t"):
		message += "; text that begins with it needs quotes"
	case strings.Contains(message, "cannot start any token") || wrongIndentation.MatchString(message):
		message += "; check the indentation of this line and of the one before: keys of one block begin in the same column, after spaces, not tabs"
	case strings.Contains(message, "expected node content"):
		message = "a value is missing, or a bracket above is not closed"
	case syntax.ContextMsg != "" && syntax.ContextMark.Line > 0:
		message += fmt.Sprintf(" %s that begins on line %d", syntax.ContextMsg, syntax.ContextMark.Line)
	}
	d.FaultAt(at, "", "invalid YAML: %s", message)
}

// invisibleSpace returns the cause of faults that follow from a no-break space or the like, which
// comes with text that is copied from a web page. YAML has it as a part of the key or value.
func invisibleSpace(source string, faults []Fault) (cause Fault, ok bool) {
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
			problem := fmt.Sprintf("found %U, a no-break or invisible space: want plain spaces, here and in the lines below", r)
			return Fault{Line: number, Column: utf8.RuneCountInString(m[0]), Problem: problem}, true
		}
	}
	return Fault{}, false
}
