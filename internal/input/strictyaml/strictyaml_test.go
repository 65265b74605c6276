// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package strictyaml

import (
	"fmt"
	"strings"
	"testing"
)

type sample struct {
	Text  string            `yaml:"text"`
	Prose string            `yaml:"prose" expand:"no"`
	List  []string          `yaml:"list"`
	Map   map[string]string `yaml:"map"`
	N     int               `yaml:"n"`
}

// decoded returns the values of a file that are set, with its notes, or its faults.
func decoded(yaml string) string {
	d := NewDecoder("f", Schema{Empty: "keys", Scalar: func(any) *Scalar { return nil }})
	var s sample
	d.Decode([]byte(yaml), &s)
	if err := d.Err(); err != nil {
		return err.Error()
	}
	all := strings.NewReplacer(" [] ", " ", "map[] ", "").Replace(fmt.Sprint(s.Text, s.Prose, " ", s.List, " ", s.Map, " "))
	return strings.TrimSpace(all + strings.Join(d.Notes(), "\n"))
}

func check(t *testing.T, cases map[string]string) {
	t.Helper()
	for yaml, want := range cases {
		if got := decoded(yaml); got != want {
			t.Errorf("%.200q\ngot  %.300s\nwant %s", yaml, got, want)
		}
	}
}

func TestVariables(t *testing.T) {
	t.Setenv("A", "a")
	t.Setenv("EMPTY", "")
	t.Setenv("YAML", "x\nn: ${A}")
	t.Setenv("LARGE", strings.Repeat("x", 100_000))
	check(t, map[string]string{
		"text: ${A}-${A}":                       "a-a",
		"list: [${A}, '${A}', ${NONE:-b,c}]":    "[a a b,c]",
		"text: <${EMPTY}${EMPTY:-b}${NONE:-}>":  "<b>",
		"text: ${YAML}":                         "x\nn: ${A}",
		"text: $${A} $${NONE:-b}":               "${A} ${NONE:-b}",
		"text: pa$$word $A ${ ${} $${ ${a.b} $": "pa$$word $A ${ ${} $${ ${a.b} $",
		"text: ${file:/etc/kafka/secrets:key}":  "${file:/etc/kafka/secrets:key}",
		"prose: ${NONE} $${A} # ${NONE}":        "${NONE} $${A}",
		"map: {${A}: ${A}}":                     "map[${A}:a]",

		"text: ${env:A}": "${env:A} f:1:7: text: this ${...} is used as text: a variable is ${NAME} or ${NAME:-default}",
		"n: ${A}":        `f:1:4: n: invalid value "${A}" (the values of variables are not shown): want a whole number`,
		"text: ${NONE}": "f:1:7: text: the environment variable NONE is not set: set it, give a default as in ${NONE:-value}, " +
			"or write $${NONE} for the literal text",
		"text: " + strings.Repeat("${LARGE}", 10_000): "f:1:7: text: the values of the variables are larger than 4 MiB together",
	})
}

func TestAnchors(t *testing.T) {
	check(t, map[string]string{
		"text: &t a\nlist: [*t, *t]": "a [a a]",
		"x-a: &a {k: a, l: a}\nx-b: &b {l: b, m: b}\nmap: {<<: [*a, *b], k: c}": "map[k:c l:a m:b]",

		"defaults: &a {}":  "f:1:1: defaults: unknown key: a key that only defines an anchor must begin with x-",
		"text: *a":         "f:1:7: invalid YAML: an alias has no anchor above it; text that begins with * needs quotes",
		"map: &a {<<: *a}": "f:1:14: the alias is inside its own anchor, or the anchor is in another document",
	})
}

func TestOddButValid(t *testing.T) {
	check(t, map[string]string{
		`{"text":"😀\/", "list":["b"]}`:              "😀/ [b]",
		"# Gr\xf6\xdfe \f \u2028 \u0085 x\ntext: a": "a",
		"text:\ta\n  \t\nlist: [?b]":                "a [?b]",
		"prose: |\n  \u00a0a":                       "a",
		"prose: |\n  a\n  \tb":                      "a\n\tb",
		"map: {a:1: b}":                             "map[a:1:b]",
	})
}

// A slip is refused with its position, and its message quotes no value.
func TestSlips(t *testing.T) {
	const (
		separator   = `want a colon and a space after a key, as in "key: value"`
		encoding    = "this text is not UTF-8: save the file as UTF-8"
		indentation = "; check the indentation of this line and of the one before: keys of one block begin in the same column, after spaces, not tabs"
	)
	check(t, map[string]string{
		"{text:secret}":            "f:1:2: " + separator,
		`map: {a: b, d:"e, f"}`:    "f:1:13: " + separator,
		"{text = secret}":          "f:1:2: " + separator,
		"map: password=secret":     "f:1:6: map: " + separator,
		"{list:[b,c]}":             "f:1:7: invalid YAML: did not find expected ',' or '}'; " + separator,
		"text: 'ä'#one":            "f:1:10: invalid YAML: found a comment without preceding whitespace",
		`{"text": "\ud83d\ude00"}`: "f:1:13: invalid YAML: found invalid Unicode character escape code while scanning a quoted scalar that begins on line 1",
		"%YAML 1.2\n---\ntext: a":  "f:1:1: invalid YAML: this version is not supported: remove the line with %YAML",
		"map:\n  \ta: b":           "f:2:3: invalid YAML: found a tab character where an indentation space is expected" + indentation,
		"map:\n  a: b\n  \tc: d":   "f:3:3: invalid YAML: found a tab character that violates indentation" + indentation,
		"list:\n  \t- a":           "f:2:3: invalid YAML: found a tab character where an indentation space is expected" + indentation,
		"map:\n\ta: b":             "f:2:1: invalid YAML: found character that cannot start any token" + indentation,
		"text: gr\xfcn":            "f:1:7: " + encoding,
		"prose: |\n  gr\xfcn":      "f:1:8: " + encoding,
		"map: {gr\xfcn: a}":        "f:1:7: " + encoding,
		"n: 1\ntext:\xa0a\n":       "f:2:1: invalid YAML: " + encoding,
	})
}

func TestCauses(t *testing.T) {
	const space = "found U+00A0, a no-break or invisible space: want plain spaces, here and in the lines below"
	check(t, map[string]string{
		"map:\n\u00a0\u00a0a: b": "f:2:1: " + space,
		"n: 1\ntext:\u00a0a\n":   "f:2:6: " + space,
		"text:\u00a0a\nn: 1\n":   "f:1:6: " + space,
		"text: @a":               "f:1:7: invalid YAML: found character that cannot start any token; text that begins with it needs quotes",
		"list: [a\nn: 1":         "f:2:2: invalid YAML: did not find expected ',' or ']' while parsing a flow sequence that begins on line 1",
		"```yaml\nn: 1\n```":     "f:1:1: invalid YAML: found the fence of a Markdown code block: remove this line and the last one",
		"// one\nn: 1":           "f:2:2: invalid YAML: mapping values are not allowed in this context; a comment begins with #, not with //",
		"\x7fELF\x02\x00":        "f: the file is not text: want YAML",
	})
}

func TestLimits(t *testing.T) {
	var bomb, deep strings.Builder
	bomb.WriteString("x-0: &0 [a, a]\n")
	deep.WriteString("x-0: &0 [a]\n")
	for i := range 70 {
		fmt.Fprintf(&bomb, "x-%d: &%[1]d [%s]\n", i+1, strings.Repeat(fmt.Sprintf("*%d, ", i), 9))
		fmt.Fprintf(&deep, "x-%d: &%[1]d [*%d]\n", i+1, i)
	}
	const tooMany, tooDeep = "more than 500000 values or 4 MiB, counting what aliases stand for", "nested more than 64 levels deep"
	for _, c := range []struct{ yaml, want string }{
		{strings.Repeat("#", 4<<20+1), "the file is larger than 4 MiB"},
		{"list: " + strings.Repeat("[", 100_000) + strings.Repeat("]", 100_000), tooDeep},
		{strings.Repeat("- ", 100_000), tooDeep},
		{strings.Repeat("{a: ", 100_000), tooDeep},
		{deep.String(), tooDeep},
		{"list: [" + strings.Repeat("a,", 1<<20) + "]", "the file has more than 500000 lines and commas"},
		{bomb.String(), tooMany},
		{"text: &a " + strings.Repeat("x", 100_000) + "\nlist: [" + strings.Repeat("*a, ", 50) + "]", tooMany},
		{"list: [" + strings.Repeat("[], ", 150) + "]", "50 more faults are not shown"},
		{"n: " + strings.Repeat("x", 100_000), `"` + strings.Repeat("x", 39) + "..." + strings.Repeat("x", 39) + `": want a whole number`},
	} {
		if got := decoded(c.yaml); !strings.HasSuffix(got, c.want) {
			t.Errorf("%.40q: got %.200s, want %s", c.yaml, got, c.want)
		}
	}
}
