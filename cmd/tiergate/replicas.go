// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"

	"tiergate/cmd/tiergate/broker/replicas"
)

// ReplicasCmd is `tiergate replicas`.
type ReplicasCmd struct{ replicas.Options }

// Help returns the text for --help.
func (c *ReplicasCmd) Help() string {
	return `Requests the offsets of every replica of the topics with remote storage, and prints one line per replica: ` +
		`whether it is in sync, the offsets of its log start, local start and end, its lag in records, and its state. ` +
		`It also compares the uploads with __remote_log_metadata, which needs READ on that topic. ` +
		`Each broker reads one record from remote storage, and a broker that has just started gets time for that. ` +
		`If READ on the topics is denied, the configuration has monitor.without_read, or the read gets no records under a quota, ` +
		`the output says that remote storage was not read, and the exit code does not change. ` +
		`Problems come first, with what to do. The command changes nothing, and needs no proxy.

States:

    damaged       as leader it deletes remote data
    unreadable    its remote segments or their metadata are gone, or its broker fails to read them
    inconsistent  as leader it stalls read_committed consumers, or gives them aborted records (needs --read)
    suspect       its log start is above the leader's, it counts records as uploaded that are not, or remote storage has a newer history
    unknown       it could not be checked: its broker is down, it is offline, a permission is missing, or remote storage was not read
    building      it cannot be checked yet: it is not in sync, and is empty or has yet to download the leader epochs
    intact        it has the leader epochs of the whole log, and the remote log has all that it counts as uploaded

With --json, each line is an object with the keys topic, partition, replica, leader, in_sync, log_start, local_log_start, end, lag, ` +
		`state, damaged and remote_log_checked. A value that is not known is null, and so is leader if the partition has none. ` +
		`A replica that is not intact also has reason, and may have error. An inconsistent replica has transaction_offset. ` +
		`If the oldest remote segments are gone, deleted_below is the offset after them. ` +
		`If the log ends below what an earlier leader has uploaded, lost_below is the offset after those uploads. ` +
		`A replica with records that are only remote has read: ok, failed, or skipped if it is not in the sample. ` +
		`Without --read, it is unknown if the read says nothing about remote storage. ` +
		`If a replica must be rebuilt and can be, it has repair, with the replica lists of two reassignments: "without" and "restored". ` +
		`If the remote log has a gap, gap_start and gap_end are its first offset and the offset after it. ` +
		`If there is something to repair, the first line has next, with the steps for all replicas.

Examples:

    tiergate replicas -b kafka:9092
    tiergate replicas tiergate.yaml
    tiergate replicas -b kafka:9092 --node 4 --read
    tiergate replicas -b kafka:9092 --topic 'orders-*' --json | jq 'select(.damaged)'

Exit codes:

    0   all replicas are intact, also those that still catch up. Before Kafka 3.9, or with another metadata manager, the remote log is not checked
    1   the configuration is invalid, no broker can be reached, or a topic or the node does not exist
    2   a replica is not intact, a partition has no leader or has lost uploads, a remote log could not be checked, or this user may not describe all topics
    64  invalid command line`
}

// Run surveys the replicas and prints them.
func (c *ReplicasCmd) Run(ctx context.Context, streams *Streams) error {
	return c.List(ctx, build().Software(), streams.Out, streams.Err)
}
