// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package strictyaml

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	// variable is ${NAME} or ${NAME:-default}, or its escape with $$. Every other $ is text.
	variable = regexp.MustCompile(`\$(\$?)\{([A-Za-z_]\w*)(:-[^{}\n]*)?\}`)
	// foreignVariable has the forms of other programs that are easily mistaken for a variable.
	foreignVariable = regexp.MustCompile(`\$\{(env:|\w+(:?[?+=]|-|:-[^}]*\{))`)

	// Within brackets, YAML would end a value at the braces and commas of a variable. So these characters are replaced
	// with Unicode noncharacters, which are reserved for such use, before the library sees the text.
	mask   = strings.NewReplacer("{", "\uFDD0", "}", "\uFDD1", ",", "\uFDD2")
	unmask = strings.NewReplacer("\uFDD0", "{", "\uFDD1", "}", "\uFDD2", ",")
)

func maskVariables(text string) string { return variable.ReplaceAllStringFunc(text, mask.Replace) }

// textOf returns the text of a scalar as the file has it.
func textOf(n *Node) string { return unmask.Replace(n.Value) }

// expansion is a value with variables. Any of them can be a secret.
type expansion struct {
	// spelling is the value as the file has it.
	spelling string
	// values are those that came from the environment.
	values []string
}

// expand returns the text of a scalar with its variables replaced; false after a fault. The value of
// a variable stays text: it is neither parsed as YAML nor expanded again.
func (d *Decoder) expand(path string, n *Node) (string, bool) {
	e := expansion{spelling: textOf(n)}
	if d.literal {
		return e.spelling, true
	}
	d.noteCharacters(path, n)
	if !strings.Contains(e.spelling, "${") {
		return e.spelling, true
	}
	if foreignVariable.MatchString(e.spelling) {
		d.note(d.Places[path], path, "this ${...} is used as text: a variable is ${NAME} or ${NAME:-default}")
	}
	text := variable.ReplaceAllStringFunc(e.spelling, func(match string) string {
		m := variable.FindStringSubmatch(match)
		value, isSet := os.LookupEnv(m[2])
		switch {
		case m[1] != "":
			return match[1:]
		case value == "" && m[3] != "":
			return strings.TrimPrefix(m[3], ":-")
		case d.Faulty[path]:
			return ""
		case !isSet:
			d.Fault(path, "the environment variable %[1]s is not set: "+
				"set it, give a default as in ${%[1]s:-value}, or write $${%[1]s} for the literal text", m[2])
		case MaxSize.Check(d.expandedBytes) != nil:
			d.Fault(path, "the values of the variables are larger than %d MiB together", MaxSize)
		}
		d.expandedBytes += int64(len(value))
		e.values = append(e.values, value)
		return value
	})
	if len(e.values) > 0 {
		d.expanded[path] = e
	}
	return text, !d.Faulty[path]
}

// hide replaces each quoted text that contains the value of a variable with its spelling in the file, so that no secret
// is shown.
func (e expansion) hide(problem string) string {
	return quoted.ReplaceAllStringFunc(problem, func(q string) string {
		text, err := strconv.Unquote(q)
		shows := func(value string) bool {
			value = strings.TrimSpace(value)
			return value != "" && (strings.Contains(text, value) || strings.Contains(text, path.Clean(value))) // as a file name
		}
		if err == nil && slices.ContainsFunc(e.values, shows) {
			return fmt.Sprintf("%q", e.spelling)
		}
		return q
	})
}

// Spellings returns, by path, how the file has the values that came from the environment; nil if
// there are none. They are to be shown instead of these values.
func (d *Decoder) Spellings() map[string]string {
	if len(d.expanded) == 0 {
		return nil
	}
	spellings := make(map[string]string, len(d.expanded))
	for path, e := range d.expanded {
		spellings[path] = e.spelling
	}
	return spellings
}
