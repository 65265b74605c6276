// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package strictyaml

import "testing"

// A tab after the spaces of an indentation has no width, as in the YAML library of earlier releases.
func TestTabAfterSpaces(t *testing.T) {
	const indentation = "; check the indentation of this line and of the one before: keys of one block begin in the same column, after spaces, not tabs"
	check(t, map[string]string{
		"map:\n  \ta: b":                     "map[a:b]",
		"map:\n  a: b\n  \tc: d\n  \t\te: f": "map[a:b c:d e:f]",
		"map:\n  a: 'b'\n \t c: \"d\te\"":    "map[a:b c:d\te]",
		"list:\n  \t- a\n  \t- b":            "[a b]",
		"prose: |\n  a\n  \tb":               "a\n\tb",

		"map:\n\ta: b": "f:2:1: invalid YAML: found character that cannot start any token" + indentation,
	})
}
