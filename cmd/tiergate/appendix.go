// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"go/doc/comment"

	"github.com/alecthomas/kong"
)

// appendixProvider is a command with reference text that would hide its examples and flags if it came before them.
type appendixProvider interface {
	// Appendix returns the text that ends --help, in the format of Help.
	Appendix() string
}

// appendixOf returns "" if the command has no appendix, or is nil.
func appendixOf(command *kong.Node) string {
	if command == nil {
		return ""
	}
	if provider, ok := command.Target.Addr().Interface().(appendixProvider); ok {
		return provider.Appendix()
	}
	return ""
}

// BeforeReset implements kong's hook, which runs before that of --help.
func (*cli) BeforeReset(ctx *kong.Context) error {
	return kong.Help(printHelp).Apply(ctx.Kong)
}

// printHelp adds the appendix to kong's help, which always ends with the flags.
func printHelp(options kong.HelpOptions, ctx *kong.Context) error {
	err := kong.DefaultHelpPrinter(options, ctx)
	appendix := appendixOf(ctx.Selected())
	if err != nil || appendix == "" {
		return err
	}

	printer := comment.Printer{TextCodePrefix: "    ", TextWidth: 80}
	_, err = fmt.Fprintf(ctx.Stdout, "\n%s", printer.Text(new(comment.Parser).Parse(appendix)))
	return err
}
