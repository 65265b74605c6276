// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Command tiergate is a Kafka proxy that serves EARLIEST_PENDING_UPLOAD (ListOffsets
// timestamp -6, KIP-1023) for brokers that do not support it. This package is the command
// line; the packages below internal do the work.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/cmd/tiergate/server/gateway"
	"tiergate/cmd/tiergate/server/host"
	"tiergate/internal/output"
	"tiergate/internal/program"
)

// Streams are where commands write: results to Out, everything else to Err. Writing to Err
// never blocks.
type Streams struct {
	Out io.Writer
	Err *output.Queue
}

type cli struct {
	Serve      ServeCmd      `cmd:"" help:"Run the proxy."`
	Check      CheckCmd      `cmd:"" help:"Check every broker of a cluster, and a configuration."`
	Init       InitCmd       `cmd:"" help:"Print a configuration that fits a cluster."`
	Offsets    OffsetsCmd    `cmd:"" help:"List the tiered storage offsets of partitions, and say whether uploads are late."`
	Reload     ReloadCmd     `cmd:"" help:"Make a running proxy read its configuration again."`
	Upgrade    UpgradeCmd    `cmd:"" help:"Replace a running proxy by a new process, without an outage."`
	Demo       DemoCmd       `cmd:"" passthrough:"" help:"Try the proxy in front of a simulated cluster, without Kafka."`
	Prepare    PrepareCmd    `cmd:"" help:"Let a broker start without copying what is in remote storage, or restore lost partitions from there."`
	Rebuild    RebuildCmd    `cmd:"" help:"Let the new replicas of a running broker skip what is in remote storage, without a plan."`
	Replicas   ReplicasCmd   `cmd:"" help:"Check the replicas of tiered partitions, and find those that would delete remote data as leader."`
	Version    VersionCmd    `cmd:"" help:"Print the version."`
	Completion CompletionCmd `cmd:"" help:"Print the completion script of a shell."`
	Help       HelpCmd       `cmd:"" help:"Print the help of a command."`
	Man        ManCmd        `cmd:"" hidden:"" help:"Print the manual page."`
}

const description = `A Kafka proxy that adds ListOffsets timestamp -6, the earliest pending upload offset (KIP-1023), to Kafka 3.6 to 4.1. ` +
	`That offset is the first one that is not in tiered storage yet.

Begin with "tiergate demo", or serve -6 for a cluster of yours:

    tiergate check -b kafka:9092                  # what do its brokers support?
    tiergate serve -b kafka:9092                  # serve -6 on 127.0.0.1:9192
    tiergate offsets -b 127.0.0.1:9192            # request -6 through the proxy
    tiergate init -b kafka:9092 > tiergate.yaml   # write a configuration

Find out whether uploads are late, where, and why. From Kafka 3.9 on, that needs no proxy:

    tiergate offsets -b kafka:9092 --check

The broker tools need no proxy either. "prepare" rebuilds a broker without copying what is uploaded, or restores lost partitions. ` +
	`"replicas" finds damaged replicas.

    tiergate prepare server.properties -b kafka-1:9091 --dry-run
    tiergate replicas -b kafka:9092`

func main() {
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		signal.Ignore(gateway.SignalReload) // until serve handles it, which is before it reads the file
		host.SlowSysmon()                   // before signals are handled, which takes threads
	}
	stop, done := program.StopAtSignals()
	code := run(os.Args[1:], stop, os.Stdout, host.SplitStderr())
	done()
	os.Exit(code)
}

// run parses args, runs the command and returns the exit code.
func run(args []string, stop program.Stop, stdout, stderr io.Writer) int {
	streams := &Streams{Out: stdout, Err: output.NewQueue(stderr)}
	defer func() { _ = streams.Err.CloseInTime(context.Background()) }() // there is no other place to report it
	if slices.Equal(args, []string{"-v"}) {
		args = []string{"version"}
	}
	args = withoutEmptyFlags(args)
	p := program.Program{Name: "tiergate", Description: description, Commands: &cli{}, Streams: streams}
	code := p.Run(args, stop, streams.Out, streams.Err)
	if hint := usageHint(args); code == program.ExitUsage && hint != "" {
		fmt.Fprintln(streams.Err, program.Printable(hint))
	}
	return code
}

// usageHint returns the right form of an invalid command line whose intent is clear, or "".
func usageHint(args []string) string {
	switch {
	case len(args) > 0 && args[0] == "restore", len(args) > 1 && args[0] == "help" && args[1] == "restore":
		return "To restore lost partitions, use: tiergate prepare server.properties -b HOST:PORT --restore"
	case len(args) > 1 && slices.Contains([]string{"check", "serve", "init", "offsets", "replicas"}, args[0]) && bootstrap.IsBrokers(args[1]):
		return bootstrap.BrokersHint(args[1])
	}
	return ""
}
