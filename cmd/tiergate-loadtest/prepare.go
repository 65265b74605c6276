// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"log/slog"

	"tiergate/internal/program"
	"tiergate/loadtest/follower"
	"tiergate/loadtest/rig/kafka"
)

// PrepareCmd is `tiergate-loadtest prepare`.
type PrepareCmd struct {
	Kafka      string `help:"Version of Kafka, 3.9.0 or later. Default: 4.1.1." placeholder:"VERSION"`
	BinaryFlag `embed:""`
}

// Help returns the text for --help.
func (c *PrepareCmd) Help() string {
	return `Starts two real brokers with tiered storage, and wipes one of them twice. It starts once with Kafka alone, and once after ` +
		`"tiergate prepare". The command prints what the broker copied each time. The broker then becomes the leader, and must deliver ` +
		`the same records as the other one. It needs Java 17, Maven and 2 GiB of disk, and no root.

Examples:

    tiergate-loadtest prepare
    tiergate-loadtest prepare --kafka 3.9.1

Exit codes:

    0   the prepared broker skipped what is uploaded, and delivers every record
    1   it did not, or the run could not start, or failed
    64  invalid command line`
}

// Validate is called by kong when the flags are parsed.
func (c *PrepareCmd) Validate() error {
	if c.Kafka != "" && !kafka.AtLeast(c.Kafka, 3, 9) {
		return fmt.Errorf("invalid --kafka=%s: want 3.9.0 or later", c.Kafka)
	}
	return nil
}

// Run ends at the first SIGINT or SIGTERM.
func (c *PrepareCmd) Run(stop program.Stop, env *Env) error {
	version := cmp.Or(c.Kafka, kafka.Kafka41)
	if _, err := kafka.Fetch(stop.Soon, version, slog.New(slog.NewTextHandler(env.Err, nil))); err != nil {
		return err
	}
	return c.withBinary(stop.Soon, func(binary string) error {
		return follower.ShowPrepare(stop.Soon, follower.PrepareOptions{Version: version, Binary: binary, Out: env.Out})
	})
}
