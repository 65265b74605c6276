// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/internal/program"
)

// InitCmd is `tiergate init`.
type InitCmd struct {
	bootstrap.Ports    `embed:""`
	bootstrap.Features `embed:""`
	bootstrap.Public   `embed:"" group:"Clients on other machines"`
	bootstrap.Flags    `embed:""`
}

// Help returns the text for --help.
func (c *InitCmd) Help() string {
	return `Reads the broker list, and prints a configuration. ` +
		`It names three brokers as bootstrap servers, so that tiergate can start while one is down. ` +
		`The upload monitor is on in it, unless you add --no-monitor. With --without-read, it needs no READ on the topics. ` +
		`The configuration refers to the file of --command-config, or to other files and variables, and never contains a secret. ` +
		`Notes on standard error say what is left to do. "tiergate check" then prints the commands for any ACLs that tiergate lacks.

Without --host, tiergate listens only on 127.0.0.1. With --host, it listens on all interfaces, and the admin port stays on 127.0.0.1. ` +
		`If the brokers have TLS, --host needs --listener-cert. ` +
		`If that certificate has a wildcard below the host, one port serves all brokers (sni), and a new broker needs no change of the file. ` +
		`Otherwise each broker gets a port, and some ports are left for new brokers.

If the login has a client certificate, choose how clients reach the brokers: with their own identity (--issuer-cert), ` +
		`or all with that certificate (--share-identity). With --host, both need --client-ca. Without --host, you can also choose in the file.

Examples:

    tiergate init --bootstrap-servers kafka:9092 > tiergate.yaml
    tiergate init -b kafka:9093 --command-config gate.properties \
        --host kafka.example.com --listener-cert tls.crt --listener-key tls.key > tiergate.yaml

Exit codes:

    0   the configuration was printed
    1   no broker can be reached, or a file is invalid, or clients would refuse --listener-cert
    64  invalid command line, or the listener would be less protected than the brokers`
}

// Validate is called by kong.
func (c *InitCmd) Validate() error {
	if len(c.BootstrapServers) == 0 {
		return errors.New("want the brokers (--bootstrap-servers HOST:PORT)")
	}
	return c.Check(c.Ports)
}

// Run prints the configuration.
func (c *InitCmd) Run(ctx context.Context, streams *Streams) error {
	cluster, err := bootstrap.DiscoverForFile(ctx, c.Flags, c.Features, build().Software(), streams.Err)
	if err != nil {
		return err
	}
	text, notes, err := cluster.Init(c.Ports, c.Public)
	if err != nil {
		return err
	}
	for _, note := range notes {
		fmt.Fprintln(streams.Err, "note:", program.Printable(note))
	}
	_, err = io.WriteString(streams.Out, text)
	return err
}
