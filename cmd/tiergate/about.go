// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"io"

	"github.com/alecthomas/kong"

	"tiergate/cmd/tiergate/server/host"
	"tiergate/internal/program"
)

// version is set by -ldflags "-X main.version=..." and never changed.
var version string

func build() host.Build { return host.ReadBuild(version) }

// VersionCmd is `tiergate version`.
type VersionCmd struct{}

// Help returns the text for --help.
func (c *VersionCmd) Help() string {
	return `Prints one line: the version, the commit it was built from, the Go release and the platform.
If this build needs more CPU time, because it uses cgo or an untested Go release, a note on standard error says so.

Example:

    $ tiergate version
    tiergate v1.0.0 (commit 1a2b3c4d5e6f, 2026-01-02T03:04:05Z) go1.27.5 linux/amd64`
}

// Run prints the version.
func (c *VersionCmd) Run(streams *Streams) error {
	for _, note := range build().Notes() {
		fmt.Fprintln(streams.Err, "note:", note)
	}
	_, err := fmt.Fprintln(streams.Out, "tiergate", build())
	return err
}

// HelpCmd is `tiergate help`.
type HelpCmd struct {
	Command []string `arg:"" optional:"" help:"Default: the list of commands."`
}

// Run prints what --help does.
func (c *HelpCmd) Run(ctx *kong.Context) error {
	of, err := kong.Trace(ctx.Kong, c.Command)
	if err = cmp.Or(err, of.Error); err != nil {
		return &program.Exit{Code: program.ExitUsage, Err: err}
	}
	return of.PrintUsage(false)
}

// CompletionCmd is `tiergate completion`.
type CompletionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

// Help returns the text for --help.
func (c *CompletionCmd) Help() string {
	return `Prints the script that completes commands and flags of tiergate in a shell. The packages for Debian and Red Hat install it.

Examples:

    source <(tiergate completion bash)                                      # in ~/.bashrc
    source <(tiergate completion zsh)                                       # in ~/.zshrc
    tiergate completion fish > ~/.config/fish/completions/tiergate.fish     # once`
}

// Run prints the script.
func (c *CompletionCmd) Run(ctx *kong.Context, streams *Streams) error {
	script, err := completionScript(ctx.Model, c.Shell)
	if err != nil {
		return err
	}
	_, err = io.WriteString(streams.Out, script)
	return err
}

// ManCmd is `tiergate man`, for packages. It is not in the help.
type ManCmd struct{}

// Run prints the manual page.
func (c *ManCmd) Run(ctx *kong.Context, streams *Streams) error {
	_, err := io.WriteString(streams.Out, manualPage(ctx.Model, build().Version))
	return err
}
