// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Command tiergate is a Kafka proxy that serves EARLIEST_PENDING_UPLOAD (ListOffsets
// timestamp -6, KIP-1023) for brokers that do not support it. This package is the command
// line; the packages below internal do the work.
package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"slices"

	"tiergate/cmd/tiergate/internal/gateway"
	"tiergate/cmd/tiergate/internal/host"
	"tiergate/cmd/tiergate/output"
	"tiergate/internal/program"
)

// Streams are where commands write: results to Out, everything else to Err. Writing to Err
// never blocks.
type Streams struct {
	Out io.Writer
	Err *output.Queue
}

type cli struct {
	Prepare    PrepareCmd    `cmd:"" help:"Let a broker start without copying what is in remote storage, or restore lost partitions from there."`
	Rebuild    RebuildCmd    `cmd:"" help:"Shorten a copy that the broker of this machine has begun already."`
	Replicas   ReplicasCmd   `cmd:"" help:"List the replicas of tiered partitions, and find those that would delete remote data as leader."`
	Offsets    OffsetsCmd    `cmd:"" help:"List the tiered storage offsets of partitions, EARLIEST_PENDING_UPLOAD among them."`
	Serve      ServeCmd      `cmd:"" help:"Run the proxy."`
	Check      CheckCmd      `cmd:"" help:"Check every broker of a cluster, and a configuration."`
	Init       InitCmd       `cmd:"" help:"Print a configuration that fits a cluster."`
	Reload     ReloadCmd     `cmd:"" help:"Let a running tiergate read its configuration again."`
	Upgrade    UpgradeCmd    `cmd:"" help:"Replace a running tiergate by a new process, without an outage."`
	Demo       DemoCmd       `cmd:"" passthrough:"" help:"Try tiergate in front of a simulated cluster, without Kafka."`
	Version    VersionCmd    `cmd:"" help:"Print the version."`
	Completion CompletionCmd `cmd:"" help:"Print the completion script of a shell."`
	Help       HelpCmd       `cmd:"" help:"Print the help of a command."`
	Man        ManCmd        `cmd:"" hidden:"" help:"Print the manual page."`
}

const description = `Tools and a proxy for Kafka clusters with tiered storage.

Begin with "tiergate demo", or with a cluster of yours. Rebuild a broker without copying what is uploaded, or restore lost partitions:

    tiergate prepare server.properties -b kafka-1:9093 --dry-run

Find damaged replicas and late uploads:

    tiergate replicas -b kafka:9092
    tiergate offsets -b kafka:9092

Serve EARLIEST_PENDING_UPLOAD (ListOffsets timestamp -6, KIP-1023) for brokers of Kafka 3.6 to 4.1, and pass everything else through:

    tiergate check -b kafka:9092                  # what do its brokers support?
    tiergate serve -b kafka:9092                  # serve it on 127.0.0.1:9192
    tiergate init -b kafka:9092 > tiergate.yaml   # a file for more than that`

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
	p := program.Program{Name: "tiergate", Description: description, Commands: &cli{}, Streams: streams}
	return p.Run(args, stop, streams.Out, streams.Err)
}
