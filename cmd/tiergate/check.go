// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"

	"tiergate/cmd/tiergate/internal/check"
	"tiergate/config"
	"tiergate/internal/program"
)

// CheckCmd is `tiergate check`.
type CheckCmd struct {
	Config string `required:"" placeholder:"FILE" help:"YAML configuration: docs/configuration.md."`
}

// Help returns the text for --help.
func (c *CheckCmd) Help() string {
	return `Checks the file, then connects to every broker of the cluster. Prints the address that is advertised for each broker, and how ` +
		`EARLIEST_PENDING_UPLOAD (-6) is served there: by the broker, by tiergate, or not at all, and why. ` +
		`It says whether replicas pass through tiergate, and what they get. ` +
		`It opens no port, so it can run beside a serving tiergate. Problems, insecure settings and notes are printed below the tables, one per line. ` +
		`Only a line with "PROBLEM" changes the exit code.

Example:

    tiergate check --config tiergate.yaml && tiergate serve --config tiergate.yaml

Exit codes:

    0   no problem
    1   the configuration is invalid
    2   a broker cannot be reached, has no port, shares its address with another one, or -6 is unsupported there;
        or bootstrap servers belong to several clusters; or a certificate has expired
    64  invalid command line`
}

// Run checks the file and the brokers.
func (c *CheckCmd) Run(ctx context.Context, streams *Streams) error {
	cfg, err := config.Load(c.Config)
	if err != nil {
		return err
	}
	report, err := check.Probe(ctx, cfg, build().Software())
	if err != nil {
		return err
	}
	if err := report.Print(streams.Out); err != nil || len(report.Problems()) == 0 {
		return err
	}
	return &program.Exit{Code: program.ExitIncomplete}
}
