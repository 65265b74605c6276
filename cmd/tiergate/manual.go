// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"

	"github.com/alecthomas/kong"
)

// This file writes the manual page and the completion scripts of shells. Both are
// generated from kong's model of the command line, so a new flag or command is in them.

// manualPage returns the manual page of section 1, in the macros of man(7). In help texts, lines
// that are indented by four spaces are printed as they are.
func manualPage(app *kong.Application, version string) string {
	var page strings.Builder
	name, _, _ := strings.Cut(app.Help, ". ")
	fmt.Fprintf(&page, ".TH %s 1 \"\" %q \"User Commands\"\n", strings.ToUpper(app.Name), app.Name+" "+version)
	fmt.Fprintf(&page, ".SH NAME\n%s \\- %s\n", roff(app.Name), roff(name))
	fmt.Fprintf(&page, ".SH SYNOPSIS\n.B %s\n.I command\n[flags]\n.SH DESCRIPTION\n", roff(app.Name))
	paragraphs(&page, app.Help)
	page.WriteString(".SH COMMANDS\n")
	for _, command := range app.Leaves(true) {
		fmt.Fprintf(&page, ".SS %s\n", roff(app.Name+" "+command.Summary()))
		paragraphs(&page, command.Help)
		for _, f := range command.Flags {
			if !f.Hidden {
				fmt.Fprintf(&page, ".TP\n.B %s\n%s\n", roff(f.String()), roff(f.Help))
			}
		}
		paragraphs(&page, command.Detail)
		paragraphs(&page, appendixOf(command))
	}
	return page.String()
}

// paragraphs writes a help text.
func paragraphs(page *strings.Builder, text string) {
	for block := range strings.SplitSeq(strings.Trim(text, "\n"), "\n\n") {
		switch example, indented := strings.CutPrefix(block, "    "); {
		case block == "":
		case indented:
			fmt.Fprintf(page, ".PP\n.RS 4\n.nf\n%s\n.fi\n.RE\n", roff(strings.ReplaceAll(example, "\n    ", "\n")))
		default:
			fmt.Fprintf(page, ".PP\n%s\n", roff(block))
		}
	}
}

// roff escapes what is special to troff: the backslash, the hyphen, which it may print as
// another character, and a dot or quote at the start of a line.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "\n.", "\n\\&.", "\n'", "\n\\&'").Replace("\n" + text)
	return text[1:]
}
