// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package strictyaml

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// mendBudget bounds the bytes that are parsed again after small syntax errors have been repaired.
const mendBudget = 8 << 20

// loadMended is like load, but repairs small syntax errors that have only one meaning and that other YAML libraries
// accept. It also returns the text that was parsed last.
func loadMended(text string) (string, []*Node, error) {
	for spent := len(text); ; spent += len(text) {
		documents, err := load(text)
		mended := text
		if syntax, ok := errors.AsType[*yaml.LoadError](err); ok {
			mended = editLine(text, Place{syntax.Mark.Line, syntax.Mark.Column}, func(before, after string) string {
				return mend(syntax.Message, before, after)
			})
		} else if key := keyWithValue(documents); key != nil {
			mended = editLine(text, PlaceOf(key), func(before, after string) string {
				return before + strings.Replace(after, ":", ": ", 1)
			})
		}
		if mended == text || spent > mendBudget {
			return text, documents, err
		}
		text = mended
	}
}

// surrogates are a character beyond U+FFFF, as JSON escapes it.
var surrogates = regexp.MustCompile(`\\u([dD][89abAB][[:xdigit:]]{2})\\u([dD][c-fC-F][[:xdigit:]]{2})`)

// tabFault matches what the library reports for a tab in an indentation.
var tabFault = regexp.MustCompile(`cannot start any token|tab character`)

// mend returns a line with the syntax error repaired at which the library stopped.
func mend(message, before, after string) string {
	switch {
	case strings.Contains(message, "comment without preceding whitespace"), // "a"# comment
		strings.Contains(message, "expected ','") && strings.HasSuffix(before, ":") && strings.IndexAny(after, "[{") == 0: // {a:[b]}
		return before + " " + after
	case tabFault.MatchString(message) && strings.HasPrefix(before+after, " "): // a tab after the spaces of an indentation
		line := before + after
		rest := strings.TrimLeft(line, " \t")
		return strings.ReplaceAll(strings.TrimSuffix(line, rest), "\t", "") + rest
	case strings.Contains(message, "incompatible YAML document"): // %YAML 1.2
		return "#" + before + after
	case strings.Contains(message, "invalid Unicode character escape"):
		return surrogates.ReplaceAllStringFunc(before+after, func(pair string) string {
			high, _ := strconv.ParseUint(pair[2:6], 16, 16)
			low, _ := strconv.ParseUint(pair[8:], 16, 16)
			return fmt.Sprintf(`\U%08X`, 0x10000+(high&0x3FF)<<10+low&0x3FF)
		})
	}
	return before + after
}

// keyWithValue returns the first key that includes its value for lack of a space: {level:debug}.
func keyWithValue(nodes []*Node) *Node {
	for _, n := range nodes {
		for i := 0; n.Kind == yaml.MappingNode && n.Style&yaml.FlowStyle != 0 && i < len(n.Content); i += 2 {
			if key, value := n.Content[i], n.Content[i+1]; key.Style == 0 &&
				strings.Contains(key.Value, ":") && isNull(value) && value.Value == "" {
				return key
			}
		}
		if key := keyWithValue(n.Content); key != nil {
			return key
		}
	}
	return nil
}

// editLine replaces the line of a place by what edit makes of its parts before and from the place.
func editLine(text string, at Place, edit func(before, after string) string) string {
	start, line := lineAt(text, at.Line)
	runes := []rune(line)
	column := min(max(at.Column-1, 0), len(runes))
	return text[:start] + edit(string(runes[:column]), string(runes[column:])) + text[start+len(line):]
}

// lineAt returns the offset and the text of a line, without its end; "" if there is no such line.
func lineAt(text string, number int) (start int, line string) {
	for line := range strings.Lines(text) {
		number--
		if number == 0 {
			return start, strings.TrimSuffix(line, "\n")
		}
		start += len(line)
	}
	return len(text), ""
}
