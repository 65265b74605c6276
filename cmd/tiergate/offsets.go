// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"

	"tiergate/cmd/tiergate/inspect/bootstrap"
	"tiergate/cmd/tiergate/inspect/offsets"
	"tiergate/upstream/monitor/overdue"
)

// OffsetsCmd is `tiergate offsets`.
type OffsetsCmd struct{ offsets.Options }

// Help returns the text for --help.
func (c *OffsetsCmd) Help() string {
	return `Requests the tiered storage offsets from the leader of each partition and prints one line per partition: ` +
		`the log start (-2), the local log start (-4), the latest offset in remote storage (-5), the earliest offset that is not uploaded yet (-6), ` +
		`the end (-1), and the number of records that are not uploaded yet. "-" means none: the leader returned no offset. ` +
		`"unknown" means that the offsets do not show how many records are pending, as after a restart of the leader; a note has the reason. ` +
		`If the broker returns an error, its name is printed instead of the offset. "unsupported" means that the broker is too old. ` +
		`Internal topics are listed only if they are named.

Brokers of Kafka 3.9 to 4.1 do not serve -6, so the command computes it, and says so in a note. ` +
		`For Kafka 3.6 to 3.8, give tiergate's bootstrap address to -b. With a configuration, the command connects to the brokers of its upstream.

In a terminal, the verdict follows the table: which partitions are overdue, why, and the commands that help. ` +
		`A partition is overdue once a closed segment has been due for upload for more than 2 minutes, or --overdue-after. ` +
		`--check prints only the verdict, and waits until there is one, and until the causes are known. ` +
		`It also ends if only a missing ACL or an old broker prevents a verdict. ` +
		`While partitions are catching up, it waits until they are on time, or until --timeout. ` +
		`With --without-read, or monitor.without_read in the configuration, it needs no READ on the topics, but a closed segment can wait unnoticed. ` +
		`The command changes nothing in the cluster.

--until-uploaded answers another question: is everything up to now in remote storage? ` +
		`It notes each partition's topic id, log end and leader epoch, and waits until __remote_log_metadata shows finished segments ` +
		`from the log start up to that end. Later writes do not prolong the wait. Without --topic, it takes all tiered topics. ` +
		`It needs DESCRIBE and DESCRIBE_CONFIGS on the topics, and READ only on __remote_log_metadata. ` +
		`Unless --topic has full names, it also needs DESCRIBE on the cluster. It reads the metadata topic itself, so it needs no proxy. ` +
		`Kafka never uploads the active segment of a partition. If only active segments remain, the command prints the steps that close them, after about 35 s. ` +
		`The proof is Kafka's own record, and "tiergate replicas --read" tests the storage, once segments have left the disks. ` +
		`Exit code 0 does not permit a wipe by itself: Kafka still needs __remote_log_metadata and an intact replica, and deleting a topic deletes its uploads.

A narrow terminal shows fewer columns. --watch shows as many partitions as fit: overdue ones first, and then the largest backlog. ` +
		`Output to a pipe is always complete.

With --json, each line is an object with the keys topic, partition, leader, log_start, local_log_start, latest_tiered, ` +
		`earliest_pending_upload, end and records_pending. An offset is null if the table has "-" or an error. ` +
		`The object "errors" maps the key of each failed offset to its error. ` +
		`If the pending records are unknown, records_pending is null, and errors has the reason. ` +
		`"computed" is true if the leader does not serve -6. ` +
		`--watch and --check add state, cause, finding, next_step, next (the steps and their commands), oldest_pending, bytes_pending (an estimate), ` +
		`local_bytes, overdue and overdue_seconds, where they are known.

With --until-uploaded, the keys are topic, partition, topic_id, leader_epoch, target (the offset after the last record that counts), ` +
		`target_is (log_end, high_watermark or time), log_start, uploaded_to, records_pending, bytes_pending, result, cause, finding and next. ` +
		`The result is uploaded, pending, impossible or unknown. ` +
		`The causes of impossible are no_remote_storage, copy_disabled, gap, diverged_segment, topic_deleted, topic_recreated, truncated and deleted. ` +
		`Those of unknown are denied, other_manager, metadata_unusable and no_epochs. ` +
		`Those of pending are active_segment, copying, copies_fail, open_transaction, not_replicated, delayed, not_started and unavailable.

Examples:

    tiergate offsets -b 127.0.0.1:9092 --topic 'orders-*'
    tiergate offsets -b 127.0.0.1:9092 --check
    tiergate offsets tiergate.yaml --check
    tiergate offsets -b 127.0.0.1:9092 --topic 'orders-*' --until-uploaded
    tiergate offsets --bootstrap-servers 127.0.0.1:9192 --topic orders --json | jq .records_pending
    tiergate offsets --bootstrap-servers kafka.example.com:9094 --command-config client.properties --watch

Exit codes:

    0   every offset was returned; with --check, no partition is overdue or catching up
        with --without-read: none is known to be
        with --until-uploaded: all records below the targets are in remote storage
    1   the configuration is invalid, no broker can be reached, or a topic does not exist
    2   some offsets are missing because of errors, or because a broker is too old
    4   with --check: a partition is overdue
        with --until-uploaded: a partition cannot finish
    5   with --check: a partition is catching up or has no verdict, or none is tiered
        with --until-uploaded: the time is up, the command was stopped, or it cannot tell
    64  invalid command line`
}

// Validate implements kong's hook.
func (c *OffsetsCmd) Validate() error {
	if c.Check && c.Watch {
		return errors.New("--check ends with a verdict, and --watch never ends: use one of them")
	}
	if c.UntilUploaded && (c.Check || c.Watch) {
		return errors.New("--until-uploaded waits for all records, while --check and --watch look for late uploads: use one of them")
	}
	if !c.Before.IsZero() && !c.UntilUploaded {
		return errors.New("--before needs --until-uploaded")
	}
	if c.OverdueAfter != 0 && c.OverdueAfter < overdue.LeastAfter {
		return fmt.Errorf("invalid --overdue-after %v: want at least %v, because brokers look for closed segments only that often", c.OverdueAfter, overdue.LeastAfter)
	}
	return c.ConfigFile.Check(bootstrap.Flags{BootstrapServers: c.BootstrapServers, Forwards: c.Forwards, Flags: c.Flags})
}

// Run requests the offsets and prints them.
func (c *OffsetsCmd) Run(ctx context.Context, streams *Streams) error {
	return c.List(ctx, build().Software(), streams.Out, streams.Err)
}
