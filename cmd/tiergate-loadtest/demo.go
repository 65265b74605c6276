// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"math"
	"time"

	"tiergate/internal/program"
	"tiergate/loadtest/demo"
)

// DemoCmd is `tiergate-loadtest demo`.
type DemoCmd struct {
	Keep       bool          `help:"Keep the cluster and tiergate running until Ctrl-C, for your own clients. Meanwhile the logs change, and the status page shows the uploads."`
	Brokers    int           `default:"3" help:"Number of simulated brokers, 1 to 9."`
	Port       uint16        `default:"0" help:"Port of tiergate's bootstrap address on 127.0.0.1; the next ports are for the brokers. 0: free ports."`
	Pace       time.Duration `default:"2s" help:"With --keep, time between two changes of the logs."`
	BinaryFlag `embed:""`
}

// Help returns the text for --help.
func (c *DemoCmd) Help() string {
	return `"tiergate demo" runs this command, with the same flags. It needs only the two programs: no Kafka, no Java, no network except 127.0.0.1.

This process simulates a Kafka 4.1 cluster with tiered storage, and runs tiergate in front of it. ` +
		`It requests the earliest pending upload offset (ListOffsets timestamp -6) of every partition, directly and through ` +
		`tiergate. It compares tiergate's responses with those of a Kafka 4.2+ broker for the same log.

The simulated topics have records: clients can produce and consume. Remote storage holds no data: only its offsets are simulated.

Examples:

    tiergate demo
    tiergate demo --keep --port 9192

Exit codes:

    0   every response equals that of a Kafka 4.2+ broker
    1   the demo could not run
    2   a response differs
    64  invalid command line`
}

// Validate is called by kong when the flags are parsed.
func (c *DemoCmd) Validate() error {
	switch {
	case c.Brokers < 1 || c.Brokers > 9:
		return fmt.Errorf("invalid --brokers=%d: want 1 to 9", c.Brokers)
	case int(c.Port)+c.Brokers > math.MaxUint16:
		return fmt.Errorf("invalid --port=%d: want a port with %d more ports after it", c.Port, c.Brokers)
	case c.Pace <= 0:
		return fmt.Errorf("invalid --pace=%v: want a time above 0", c.Pace)
	}
	return nil
}

// Run ends at the first SIGINT or SIGTERM.
func (c *DemoCmd) Run(stop program.Stop, env *Env) error {
	o := demo.Options{Brokers: c.Brokers, Port: int(c.Port), Out: env.Out}
	if c.Keep {
		o.Pace = c.Pace
	}
	err := c.withBinary(stop.Soon, func(binary string) error {
		o.Binary = binary
		return demo.Run(stop.Soon, o)
	})
	if errors.Is(err, demo.ErrDiffers) {
		fmt.Fprintln(env.Err, "tiergate-loadtest:", err)
		return &program.Exit{Code: program.ExitIncomplete}
	}
	return err
}
