// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package shell writes the commands that operators paste into a POSIX shell, and the steps around them.
// Names in them can come from the network, so every word is quoted here.
package shell

import (
	"regexp"
	"slices"
	"strings"

	"tiergate/internal/program"
)

var plainWord = regexp.MustCompile(`^[\w./:,=@+-]+$`)

// Line returns a text that a shell splits into these words. Control characters are shown as escapes.
func Line(words ...string) string {
	quoted := slices.Clone(words)
	for i, word := range words {
		if !plainWord.MatchString(word) {
			quoted[i] = "'" + strings.ReplaceAll(program.Printable(word), "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}

// Require returns the beginning of a line, which "&&" joins to a command. If the pipeline test fails, the line fails too,
// and says why the command has not run. Otherwise an operator would take the silence for success.
func Require(test, otherwise string) string {
	return test + " || ! " + Line("echo", "NOT RUN: "+otherwise) + " >&2"
}
