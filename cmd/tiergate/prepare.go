// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"tiergate/cmd/tiergate/internal/prepare"
	"tiergate/internal/program"
)

// PrepareCmd is `tiergate prepare`.
type PrepareCmd struct{ prepare.Options }

// Help returns the text for --help.
func (c *PrepareCmd) Help() string {
	return `Run it as the broker's user, before the broker copies replicas. It writes a small folder for each replica that the broker lacks. ` +
		`The broker then starts where the upload to remote storage ends, and copies only the rest. It needs Kafka 3.9 to 4.4 with KRaft, and no privilege.

For a stopped broker (wiped, or with a replaced disk) it ends when the folders are written. With --plan the broker runs: ` +
		`tiergate says when you may execute the reassignment, and ends when the new replicas are in sync and proven.

A partition that cannot be prepared safely is left to Kafka, with its reason. A prepared replica reads older records from remote storage. ` +
		`docs/prepare.md has the rules and the keys of --json, and docs/restore.md the steps for --restore.

Examples:

    tiergate prepare /etc/kafka/server.properties -b kafka-1:9093 --dry-run
    tiergate prepare /etc/kafka/server.properties -b kafka-1:9093
    tiergate prepare /etc/kafka/server.properties --plan reassignment.json
    tiergate prepare /etc/kafka/server.properties -b kafka-1:9093 --restore

Exit codes:

    0   the broker may start; with --plan: the replicas are in sync and proven
    1   it failed; each folder is whole or absent
    2   a start would lose a partition, a replica is not proven, --timeout is
        over, or a dry run lacks numbers
    3   stopped by a signal
    64  invalid command line`
}

// Run prepares the broker.
func (c *PrepareCmd) Run(stop program.Stop, streams *Streams) error {
	return c.Prepare(stop, build().Software(), streams.Out, streams.Err)
}
