// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Command tiergate is a Kafka proxy that serves EARLIEST_PENDING_UPLOAD (ListOffsets
// timestamp -6, KIP-1023) for brokers that do not support it. This package is the only one
// that imports all the others: it turns the configuration into their options.
package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"time"

	"tiergate/cmd/tiergate/output"
	"tiergate/internal/program"
	"tiergate/proxy"
)

// Streams are where commands write: results to Out, everything else to Err. Writing to Err
// never blocks.
type Streams struct {
	Out io.Writer
	Err *output.Queue
	// Trace is the client whose requests and responses serve prints to Out, or nil.
	Trace *proxy.Trace
	// Changes has the signals for a reload or an upgrade; nil: serve gets none.
	Changes <-chan os.Signal
}

type cli struct {
	Serve      ServeCmd      `cmd:"" help:"Run the proxy."`
	Check      CheckCmd      `cmd:"" help:"Check a configuration, and every broker of its cluster."`
	Offsets    OffsetsCmd    `cmd:"" help:"List the tiered storage offsets of partitions, EARLIEST_PENDING_UPLOAD among them."`
	Reload     ReloadCmd     `cmd:"" help:"Let a running tiergate read its configuration again."`
	Upgrade    UpgradeCmd    `cmd:"" help:"Replace a running tiergate by a new process, without an outage."`
	Version    VersionCmd    `cmd:"" help:"Print the version."`
	Completion CompletionCmd `cmd:"" help:"Print the completion script of a shell."`
	Man        ManCmd        `cmd:"" hidden:"" help:"Print the manual page."`
}

const description = `A Kafka proxy that serves EARLIEST_PENDING_UPLOAD (ListOffsets timestamp -6, KIP-1023) for brokers of ` +
	`Kafka 3.9 to 4.1, which do not support it. Everything else passes through.

Begin with "tiergate-loadtest demo". Then write a configuration, try it with "tiergate check" and run it with "tiergate serve".`

func main() {
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		signal.Ignore(signalReload) // until serve handles it, which is before it reads the file
		slowSysmon()                // before signals are handled, which takes threads
	}
	stop, done := program.StopAtSignals()
	code := run(os.Args[1:], stop, os.Stdout, splitStderr())
	done()
	os.Exit(code)
}

// flushTime is how long the exit waits for a stalled reader of standard error, or a stalled
// disk.
const flushTime = time.Second

// run parses args, runs the command and returns the exit code.
func run(args []string, stop program.Stop, stdout, stderr io.Writer) int {
	streams := &Streams{Out: stdout, Err: output.NewQueue(stderr)}
	defer func() {
		ctx, cancel := context.WithTimeout(context.Background(), flushTime)
		defer cancel()
		_ = streams.Err.Close(ctx) // there is no other place to report it
	}()
	p := program.Program{Name: "tiergate", Description: description, Commands: &cli{}, Streams: streams}
	return p.Run(args, stop, streams.Out, streams.Err)
}
