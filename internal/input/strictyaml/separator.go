// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package strictyaml

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// keyAndRest splits a line into its indentation, the dash of a list item, a word, and what follows it.
var keyAndRest = regexp.MustCompile(`^( *)(- *)?(\w+)(.*)`)

// mistyped says what is wrong with a text that begins with a key, but that YAML does not read as one:
// name:clients, name = clients. It is empty for other text. It quotes no value, which can be a secret.
func (d *Decoder) mistyped(text string) string {
	m := keyAndRest.FindStringSubmatch(text)
	if m == nil || !hasKey(d.root, m[3], map[reflect.Type]bool{}) {
		return ""
	}
	key, rest := m[3], strings.TrimLeft(m[4], " \t")
	switch {
	case m[2] == "-":
		return fmt.Sprintf(`missing space after the dash: want "- %s: ..."`, key)
	case strings.HasPrefix(rest, "="):
		return fmt.Sprintf(`found = after a key: want a colon and a space, "%s: ..."`, key)
	case strings.HasPrefix(rest, ":"):
		if len(rest) > 1 && rest[1] != ' ' && rest[1] != '\t' {
			return fmt.Sprintf(`missing space after the colon: want "%s: ..."`, key)
		}
	case rest == "" || rest != m[4]:
		return fmt.Sprintf(`missing colon after the key: want "%s: ..."`, key)
	}
	return ""
}

// mistypedAt reports a mistyped key as the cause of a syntax error in a line. YAML continues such
// text in the next line, so the library may stop only there.
func (d *Decoder) mistypedAt(text string, number int) bool {
	lines := strings.Split(text, "\n")
	lines = lines[:min(number, len(lines))]
	const looked = 2
	seen := 0
	for i, line := range slices.Backward(lines) {
		content := strings.TrimLeft(line, " ")
		if content == "" || content[0] == '#' {
			continue
		}
		if problem := d.mistyped(line); problem != "" {
			d.FaultAt(Place{i + 1, len(line) - len(content) + 1}, "", "invalid YAML: %s", problem)
			return true
		}
		if seen++; seen == looked {
			break
		}
	}
	return false
}

// hasKey reports whether a block anywhere in a type has a key.
func hasKey(t reflect.Type, key string, seen map[reflect.Type]bool) bool {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || seen[t] {
		return false
	}
	seen[t] = true
	return slices.ContainsFunc(FieldsOf(t), func(f Field) bool {
		return f.Key == key || hasKey(t.FieldByIndex(f.Index).Type, key, seen)
	})
}
