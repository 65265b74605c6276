// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Command tiergate-loadtest puts load on Kafka through tiergate and other proxies, verifies
// every record, and reports what each proxy costs. docs/loadtest.md is its manual.
package main

import (
	"io"
	"os"
	"runtime/debug"

	"tiergate/internal/program"
	"tiergate/loadtest/rig/raw"
)

// Env is what commands get from the process.
type Env struct {
	// Out takes results, and Err everything else.
	Out, Err io.Writer
	// Version is that of this program.
	Version string
}

type cli struct {
	Demo           DemoCmd           `cmd:"" help:"Show what tiergate does, on a simulated cluster, without Kafka."`
	Prepare        PrepareCmd        `cmd:"" help:"Show a wiped real broker with \"tiergate prepare\", compared with Kafka alone."`
	Run            RunCmd            `cmd:"" help:"Run a scenario, and write a report."`
	Scenarios      ScenariosCmd      `cmd:"" help:"List the built-in scenarios, or show one."`
	Compare        CompareCmd        `cmd:"" help:"Compare two reports, and name the figures that became worse."`
	Follower       FollowerCmd       `cmd:"" help:"Measure what -6 saves replicas that catch up (KIP-1023)."`
	Abuse          AbuseCmd          `cmd:"" help:"Attack tiergate and HAProxy: memory, CPU, and whether other clients are served."`
	ClientRecovery ClientRecoveryCmd `cmd:"" help:"Compare how clients recover from broker faults, directly and through tiergate."`
	Version        VersionCmd        `cmd:"" help:"Print the version."`
}

const description = `Puts load on Kafka through tiergate, through other proxies and directly, verifies every record, and reports what each proxy costs.

Begin with "tiergate-loadtest run quick": it needs only this program and tiergate.`

// version is set by -ldflags "-X main.version=..." and never changed.
var version string

func main() {
	raw.Main()
	info, _ := debug.ReadBuildInfo()
	stop, done := program.StopAtSignals()
	stop, unhook := stopAtHangup(stop)
	code := run(os.Args[1:], stop, &Env{Out: os.Stdout, Err: os.Stderr, Version: program.Version(version, info)})
	unhook()
	done()
	os.Exit(code)
}

// run parses args, runs the command and returns the exit code.
func run(args []string, stop program.Stop, env *Env) int {
	p := program.Program{Name: "tiergate-loadtest", Description: description, Commands: &cli{}, Streams: env}
	return p.Run(args, stop, env.Out, env.Err)
}
