// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/cmd/tiergate/inspect/check"
	"tiergate/internal/program"
)

// CheckCmd is `tiergate check`.
type CheckCmd struct {
	File            string `arg:"" optional:"" help:"YAML configuration; - is standard input. \"tiergate init\" prints one."`
	Config          string `short:"c" placeholder:"FILE" help:"The configuration file, as an alternative to the argument."`
	JSON            bool   `name:"json" help:"Print one JSON object."`
	bootstrap.Flags `embed:""`
}

// Validate is called by kong.
func (c *CheckCmd) Validate() error {
	_, err := c.source()
	return err
}

func (c *CheckCmd) source() (bootstrap.Source, error) {
	return bootstrap.NewSource(c.Config, c.File, c.Flags, bootstrap.Ports{}, bootstrap.Features{})
}

// Help returns the text for --help.
func (c *CheckCmd) Help() string {
	return `Checks the file, then connects to every broker of the cluster. Prints the address that is advertised for each broker, and how ` +
		`EARLIEST_PENDING_UPLOAD (-6) is served there: by the broker, by tiergate, or not at all, and why. ` +
		`It also says whether replication passes through tiergate, and whether replicas can skip uploaded records. ` +
		`It opens no port, so it can run beside a serving tiergate. Problems, warnings and notes are printed below the tables, one per line. ` +
		`Only a line with "PROBLEM" changes the exit code. If the terminal is too small, some details are left out. ` +
		`Output to a pipe is always complete.

With --bootstrap-servers it checks only the brokers.

With --json it prints an object with the keys ok, clusters (name, addresses, brokers, replication), problems, insecure, warnings and notes.

Examples:

    tiergate check --bootstrap-servers kafka:9092
    tiergate check --config tiergate.yaml && tiergate serve --config tiergate.yaml

Exit codes:

    0   no problem
    1   the configuration is invalid
    2   a broker cannot be reached, has no port, shares its address with another one, or -6 is unsupported there;
        or the brokers belong to several clusters; or a certificate has expired;
        or clients would refuse the certificate of a listener;
        or a broker refuses a certificate of client_identity;
        or an ACL allows the address that tiergate connects from;
        or tiergate's password or token would cross the network unencrypted
    64  invalid command line`
}

// Run checks the file and the brokers.
func (c *CheckCmd) Run(ctx context.Context, streams *Streams) error {
	source, _ := c.source()
	report, err := check.Run(ctx, source, build().Software(), streams.Err)
	if err != nil {
		return err
	}
	write := report.Print
	if c.JSON {
		write = report.PrintJSON
	}
	if err := write(streams.Out); err != nil || len(report.Problems()) == 0 {
		return err
	}
	return &program.Exit{Code: program.ExitIncomplete}
}
