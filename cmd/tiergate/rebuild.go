// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"tiergate/cmd/tiergate/internal/rebuild"
	"tiergate/internal/program"
)

// RebuildCmd is `tiergate rebuild`.
type RebuildCmd struct{ rebuild.Options }

// Help returns the text for --help.
func (c *RebuildCmd) Help() string {
	return `Run it beside a broker that has to copy replicas: a wiped one, a new one, or the target of a reassignment. ` +
		`The replicas then start where the upload to remote storage ends, and copy only the rest. No broker is restarted or reconfigured.

It redirects the broker's connections to the other brokers through itself, with nftables, and ends when all replicas are in sync and proven whole. ` +
		`After Ctrl-C, a kill or a freeze, the broker replicates directly again within seconds. It steps out by itself if the broker does not get through, or falls behind. ` +
		`It needs Linux 5.13 or later, Kafka 3.9 to 4.4, and the broker's user with NET_ADMIN, or root.

A replica skips only if it is out of sync, saves at least a segment, and drops at most four times that of its own log. ` +
		`Topics with unclean elections never skip. A replica that has skipped reads older records from remote storage when it leads. ` +
		`docs/rebuild.md has the rules, the keys of --json, and what remains unprotected.

Examples:

    tiergate rebuild /etc/kafka/server.properties --dry-run
    sudo tiergate rebuild /etc/kafka/server.properties
    sudo tiergate rebuild server.properties -b kafka-1:9093   # before it starts

Exit codes:

    0   all replicas are in sync and proven whole, or a dry run is complete
    1   something is missing and nothing was changed, or the run failed
    2   a replica is in doubt, --timeout is over, or a plan is incomplete
    3   stopped before all were in sync; no replica is in doubt
    64  invalid command line`
}

// Run rebuilds the broker.
func (c *RebuildCmd) Run(stop program.Stop, streams *Streams) error {
	return c.Rebuild(stop, build().Software(), streams.Out, streams.Err)
}
