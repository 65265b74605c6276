// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package strictyaml

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"
)

var (
	// bareIPv6 is an IPv6 address without quotes, which YAML parses as a list.
	bareIPv6 = regexp.MustCompile(`(^|[\s:,{])\[[0-9a-fA-F:.]*::?[0-9a-fA-F:.]*\]:\d`)
	// slashComment is a comment as some programs allow it in JSON.
	slashComment = regexp.MustCompile(`(^|\s)//`)
	// wrongIndentation matches messages of the library whose usual cause is the indentation.
	wrongIndentation = regexp.MustCompile(`not allowed in this context|expected key|expected '-'|expected ':'|<document start>|tab character`)
	// noSeparator is a key that has no colon and space after it. A host with a port does not match.
	noSeparator = regexp.MustCompile(`(?m)^[ -]*\w+( *=|:[^\s\d])`)
	// unfinished matches messages that the library has only at the end of what they are about.
	unfinished = regexp.MustCompile(`end of stream|document indicator|expected ':'`)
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
	above := lineAt(text, at.Line-1)
	line := lineAt(text, at.Line)
	content, _, _ := strings.Cut(line, "#")
	switch indentation := line[:len(line)-len(strings.TrimLeft(line, " \t"))]; {
	case strings.Contains(message, errTooDeep.Error()):
		d.FaultAt(at, "", "%v", errTooDeep)
		return
	case strings.Contains(content, notUTF8):
		message = errNotUTF8.Error()
	case strings.Contains(message, "incompatible YAML document"):
		message = "this version is not supported: remove the line with %YAML"
	case strings.Contains(syntax.ContextMsg, "scanning an alias"):
		message = `text that begins with * needs quotes, as in "*"`
	case strings.Contains(syntax.ContextMsg, "scanning an anchor"):
		message = "text that begins with & needs quotes"
	case strings.Contains(message, "unknown anchor"): // its name can be a secret that begins with *
		message = "an alias has no anchor above it; text that begins with * needs quotes"
	case strings.HasPrefix(line, "```"):
		message = "found the fence of a Markdown code block: remove this line and the last one"
	case slashComment.MatchString(above + "\n" + line):
		message += "; a comment begins with #, not with //"
	case strings.Contains(message, "expected ','") && (strings.Contains(line, ":[") || strings.Contains(line, ":{")):
		message += "; " + errSeparator.Error()
	case bareIPv6.MatchString(line):
		message += `; an IPv6 address needs quotes: "[::1]:9092"`
	case wrongIndentation.MatchString(message) && noSeparator.MatchString(above+"\n"+line):
		message += "; check this line and the one before: " + errSeparator.Error()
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

// lineAt returns a line without its end, or "" if there is no such line.
func lineAt(text string, number int) string {
	if lines := strings.Split(text, "\n"); number >= 1 && number <= len(lines) {
		return lines[number-1]
	}
	return ""
}
