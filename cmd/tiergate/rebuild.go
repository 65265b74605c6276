// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"tiergate/cmd/tiergate/broker/rebuild"
	"tiergate/internal/program"
)

// RebuildCmd is `tiergate rebuild`.
type RebuildCmd struct{ rebuild.Options }

// Help returns the text for --help.
func (c *RebuildCmd) Help() string {
	return `Run this command on a broker's machine before it gets replicas: a wiped broker, a new one, or the target of a reassignment. ` +
		`The replicas then skip the records that are in remote storage, and copy only the rest. No broker is restarted or reconfigured.

tiergate uses nftables to redirect the broker's connections to other brokers through itself. ` +
		`It ends when all replicas are in sync and verified. After Ctrl-C, a kill or a freeze, the broker replicates directly again within seconds. ` +
		`If the broker cannot get through or falls behind, tiergate stops redirecting. ` +
		`It needs Linux 5.13 or later and Kafka 3.9 to 4.4. Run it as the broker's user, with the capability NET_ADMIN.

A replica skips only if Kafka would build it from remote storage anyway, because its leader has deleted local segments. ` +
		`For a replica that is copying already, the command prints how to use tiergate prepare. ` +
		`A replica that has skipped reads older records from remote storage when it leads. ` +
		`docs/skipping.md has the rules, docs/rebuild.md the risks that remain, and docs/commands.md the keys of --json.

A replica that does not skip is left to Kafka, which copies it as usual. The output says why, and --json has one of these reasons. ` +
		`The proxy between the brokers uses the same names for its outcomes.

` + sharedReasons + `
    no_safe_start            an aborted transaction spans the leader's local
                             start too; do not let the replica lead until
                             tiergate replicas --read shows it as intact
    not_built                the follower did not start at the pending offset
                             in time
    segment_overlap          it twice started above the offset that was checked
    broker_error             the leader refused a request, which is repeated
    copying                  the leader's disk has all that the replica lacks
    remote_storage_unproven  the broker has not delivered the remote records of
                             the first replica that skipped
    no_progress              the skip made no progress
    offline                  the replica's log directory has failed
    only_replica             no other replica is in sync
    not_seen                 the broker did not fetch it through tiergate

A replica that could not be verified is in doubt. It has a state of tiergate replicas, or one of these:

    lost             the broker had the only copy, and has started without it
    offline          the replica's log directory has failed
    unreadable       the broker fails to read the replica's remote records
    not_read         the broker delivered none of them in three tries
    moving           the run ended while the replica was skipping
    no_epochs, unchecked_start
                     the run ended while the replica was kept out of the ISR

Examples:

    tiergate rebuild /etc/kafka/server.properties --dry-run
    sudo setpriv --reuid kafka --regid kafka --init-groups \
      --inh-caps +net_admin --ambient-caps +net_admin \
      tiergate rebuild /etc/kafka/server.properties

If the broker has not started yet, add -b with the inter-broker listener of another broker.

Exit codes:

    0   all replicas are in sync and verified, or a dry run is complete
    1   something is missing and nothing was changed, or the run failed
    2   a replica is in doubt, or --timeout is over; in a dry run: some bytes
        are unknown, or a replica is offline or would be lost
    3   stopped before all were in sync; no replica is in doubt
    64  invalid command line`
}

// Run rebuilds the broker.
func (c *RebuildCmd) Run(stop program.Stop, streams *Streams) error {
	return c.Rebuild(stop, build().Software(), streams.Out, streams.Err)
}
