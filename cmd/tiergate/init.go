// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"tiergate/cmd/tiergate/inspect/bootstrap"
)

// InitCmd is `tiergate init`.
type InitCmd struct {
	bootstrap.Ports    `embed:""`
	bootstrap.Features `embed:""`
	bootstrap.Flags    `embed:""`
}

// Help returns the text for --help.
func (c *InitCmd) Help() string {
	return `Reads the broker list, and prints a configuration with a port of 127.0.0.1 for each broker. ` +
		`It names three brokers as bootstrap servers, so that tiergate can start while one is down. ` +
		`The upload monitor is on in it, unless you add --no-monitor. ` +
		`The configuration refers to secrets by file or environment variable, and never contains one. ` +
		`Notes on standard error say which variables to set.

If the login has a client certificate, the file must say whether clients may use it. Add --share-identity, or choose in the file.

Example:

    tiergate init --bootstrap-servers kafka:9092 > tiergate.yaml

Exit codes:

    0   the configuration was printed
    1   no broker can be reached
    64  invalid command line`
}

// Validate is called by kong.
func (c *InitCmd) Validate() error {
	if len(c.BootstrapServers) == 0 {
		return errors.New("want the brokers (--bootstrap-servers HOST:PORT)")
	}
	return nil
}

// Run prints the configuration.
func (c *InitCmd) Run(ctx context.Context, streams *Streams) error {
	cluster, err := bootstrap.DiscoverForFile(ctx, c.Flags, c.Features, build().Software(), streams.Err)
	if err != nil {
		return err
	}
	text, err := cluster.Init(c.Ports)
	if err != nil {
		return err
	}
	for _, note := range cluster.InitNotes(c.Ports) {
		fmt.Fprintln(streams.Err, "note: before you use the configuration,", note)
	}
	_, err = io.WriteString(streams.Out, text)
	return err
}
