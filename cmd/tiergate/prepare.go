// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"tiergate/cmd/tiergate/broker/prepare"
	"tiergate/internal/program"
)

// PrepareCmd is `tiergate prepare`.
type PrepareCmd struct{ prepare.Options }

// Help returns the text for --help.
func (c *PrepareCmd) Help() string {
	return `Run it as the broker's user, before the broker copies replicas. It writes a small directory for each replica that the ` +
		`broker lacks. The broker then starts where the upload to remote storage ends, and copies only the rest. ` +
		`It needs KRaft and no privilege, and is tested with Kafka 3.9 to 4.4.

For a stopped broker, it also checks whether a start would lose a partition, and prints what to do next. ` +
		`With --plan the broker runs: tiergate says when you may execute the reassignment, and ends when the new replicas are in sync ` +
		`and verified.

A partition that cannot be prepared safely is left to Kafka, with its reason. A prepared replica reads older records from remote ` +
		`storage. docs/prepare.md has the rules, docs/restore.md the steps for --restore, and docs/commands.md the keys of --json.

Examples:

    tiergate prepare /etc/kafka/server.properties -b kafka-1:9092 --dry-run
    tiergate prepare /etc/kafka/server.properties -b kafka-1:9092
    tiergate prepare /etc/kafka/server.properties -b kafka-1:9092 --protect
    tiergate prepare /etc/kafka/server.properties --plan reassignment.json
    tiergate prepare /etc/kafka/server.properties -b kafka-1:9092 --restore
    tiergate prepare /etc/kafka/server.properties -b kafka-1:9092 --restore --checked 2,3,4

Exit codes:

    0   the broker may start, after --checked in the printed order;
        with --plan: the replicas are in sync and verified
    1   it failed; each partition directory is whole or absent
    2   a start could lose a partition, a replica is not checked or verified,
        --timeout is over, or a dry run lacks numbers
    3   stopped by a signal
    64  invalid command line`
}

// withoutEmptyFlags lets `tiergate prepare` run before a broker's start although a variable in its command line is empty.
func withoutEmptyFlags(args []string) []string {
	if len(args) == 0 || args[0] != "prepare" {
		return args
	}
	return prepare.WithoutEmptyFlags(args)
}

// Run prepares the broker.
func (c *PrepareCmd) Run(stop program.Stop, streams *Streams) error {
	return c.Prepare(stop, build().Software(), streams.Out, streams.Err)
}
