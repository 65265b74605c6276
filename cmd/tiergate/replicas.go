// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"

	"tiergate/cmd/tiergate/internal/replicas"
)

// ReplicasCmd is `tiergate replicas`.
type ReplicasCmd struct{ replicas.Options }

// Help returns the text for --help.
func (c *ReplicasCmd) Help() string {
	return `Requests the offsets of every replica of the topics with remote storage, and prints one line per replica: ` +
		`whether it is in sync, the offsets of its log start, local start and end, its lag in records, and its state. ` +
		`Problems come first, with what to do. The command changes nothing, and needs no proxy.

States:

    damaged    as leader it deletes remote data
    unreadable its broker fails to read its remote segments; only --read finds that
    suspect    its log start is above the leader's; as leader it deletes the records between
    unknown    it could not be checked: its broker is down, it is offline, or a right is missing
    building   it is empty and not in sync, and has not downloaded the leader epochs yet
    intact     it has the leader epochs of the whole log

With --json, each line is an object with the keys topic, partition, replica, leader, in_sync, log_start, local_log_start, end, lag, ` +
		`state and damaged. What is not known is null. A replica that is not intact also has reason, and maybe error. ` +
		`With --read, one with records that are only remote has read: ok, failed, or skipped if it is not in the sample. ` +
		`A damaged one has repair, unless no intact replica is in sync: the replicas of two reassignments, without and restored.

Examples:

    tiergate replicas -b kafka:9092
    tiergate replicas -b kafka:9092 --node 4 --read
    tiergate replicas -b kafka:9092 --topic 'orders-*' --json | jq 'select(.damaged)'

Exit codes:

    0   no problem; replicas may be building or not in sync
    1   no broker can be reached, or a topic or the node does not exist
    2   a replica is damaged, unreadable, suspect or unknown; or this user may not describe all topics
    64  invalid command line`
}

// Run surveys the replicas and prints them.
func (c *ReplicasCmd) Run(ctx context.Context, streams *Streams) error {
	return c.List(ctx, build().Software(), streams.Out, streams.Err)
}
