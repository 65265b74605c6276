// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package program is what the commands of both binaries share: parsing the command line, signals,
// exit codes, and how errors are printed.
package program

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/alecthomas/kong"
	"github.com/dustin/go-humanize/english"

	"tiergate/internal/input/strictyaml"
)

// Exit codes; each command's --help says which of them it uses for what.
const (
	ExitOK = 0
	// ExitFault: the configuration is invalid, or the command could not start, or failed.
	ExitFault = 1
	// ExitIncomplete: the command ran and found problems, or did not finish its work.
	ExitIncomplete = 2
	// ExitCutShort means that the command was stopped before all requests had finished. A service manager counts it as
	// a success. The code is not 2, because Go exits with 2 after a panic.
	ExitCutShort = 3
	// ExitCannotTell: the command has found no problem, but cannot rule one out.
	ExitCannotTell = 5
	// ExitUsage: the command line is invalid; EX_USAGE of sysexits.h.
	ExitUsage = 64
)

// Exit makes a command exit with this code. A nil Err means that the problem is already printed.
type Exit struct {
	Code int
	Err  error
}

// Error returns the text of Err.
func (e *Exit) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit code %d", e.Code)
	}
	return e.Err.Error()
}

// Unwrap returns Err.
func (e *Exit) Unwrap() error { return e.Err }

// Stop is canceled by signals. Commands that need only the first signal take a
// context.Context, which is Soon.
type Stop struct {
	// Soon is canceled at the first SIGINT or SIGTERM: finish the work in progress.
	Soon context.Context
	// Now is canceled at the second one: stop at once.
	Now context.Context
}

// StopAtSignals returns a Stop that SIGINT and SIGTERM cancel. A third signal kills the
// process, because the system's default action is restored by then.
func StopAtSignals() (stop Stop, done func()) {
	soon, cancelSoon := context.WithCancel(context.Background())
	now, cancelNow := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	go func() {
		<-signals
		cancelSoon()
		<-signals
		cancelNow()
		signal.Stop(signals)
	}()
	return Stop{Soon: soon, Now: now}, func() {
		signal.Stop(signals)
		cancelSoon()
		cancelNow()
	}
}

// Program is a binary with commands.
type Program struct {
	// Name is that of the binary.
	Name string
	// Description begins the text of --help.
	Description string
	// Commands is a pointer to a struct with kong's tags.
	Commands any
	// Streams is passed to the Run methods of commands.
	Streams any
}

// Run parses args, runs the command and returns the exit code. Help is written to out, errors to
// stderr.
func (p Program) Run(args []string, stop Stop, out, stderr io.Writer) int {
	exited := -1
	parser, err := kong.New(p.Commands,
		kong.Name(p.Name),
		kong.Description(p.Description),
		kong.Writers(out, stderr),
		kong.Exit(func(code int) { exited = code }),
		kong.ConfigureHelp(kong.HelpOptions{WrapUpperBound: 100, NoExpandSubcommands: true}),
		kong.BindTo(stop.Soon, (*context.Context)(nil)),
		kong.Bind(stop, p.Streams),
		flagTypes(),
	)
	if err != nil {
		fmt.Fprintf(stderr, "%s: %v\n", p.Name, err)
		return ExitFault
	}
	switch {
	case len(args) == 0:
		args = []string{"--help"}
	case len(args) == 1 && args[0] == "--version":
		args = []string{"version"}
	}
	ctx, err := parser.Parse(args)
	if exited >= 0 { // --help has printed its text; the rest of the command line is ignored
		return exited
	}
	if err != nil {
		command := p.Name
		var parseErr *kong.ParseError
		if errors.As(err, &parseErr) && parseErr.Context.Selected() != nil {
			command = parseErr.Context.Selected().FullPath()
		}
		fmt.Fprintf(stderr, "%s: %v\nRun \"%s --help\" for usage.\n", p.Name, err, command)
		return ExitUsage
	}
	return p.exitCode(ctx.Run(), stderr)
}

// exitCode prints the error of a command, if any, and returns the exit code for it.
func (p Program) exitCode(err error, stderr io.Writer) int {
	var faults *strictyaml.Error
	var exit *Exit
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &faults):
		fmt.Fprintf(stderr, "%v\n%s: %s in %s\n", faults, p.Name, Count(len(faults.Faults), "fault"), faults.File)
		return ExitFault
	case errors.As(err, &exit):
		if exit.Err != nil {
			fmt.Fprintf(stderr, "%s: %s\n", p.Name, printableLines(exit.Err))
		}
		return exit.Code
	default:
		fmt.Fprintf(stderr, "%s: %s\n", p.Name, printableLines(err))
		return ExitFault
	}
}

// Count returns "1 fault" or "3 faults". Unlike output.Count, it puts no commas into the number.
func Count(n int, noun string) string {
	return fmt.Sprintf("%d %s", n, english.PluralWord(n, noun, ""))
}
