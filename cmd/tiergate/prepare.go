// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"github.com/alecthomas/kong"

	"tiergate/cmd/tiergate/broker/prepare"
	"tiergate/internal/program"
)

// PrepareCmd is `tiergate prepare`.
type PrepareCmd struct{ prepare.Options }

// sharedReasons lists, for --help, the reasons against a skip that both prepare and rebuild report.
const sharedReasons = `    in_sync                  the replica is in the ISR already
    not_tiered               the topic has no remote storage
    not_chosen               --topic or --exclude-topic leaves the topic out
    nothing_to_skip          no uploaded record would be copied, or no record
                             is pending
    no_upload_known          the leader knows of no upload, which is normal for
                             up to 30 s after its start
    small_saving             it saves less than --min-saving, or the replica has
                             records and is less than a segment behind
    large_local_log          it would delete over four times what it saves
    unclean_election         the topic allows unclean elections
    full_local_retention     the topic's local retention equals its retention
    copy_disabled            the topic has remote.log.copy.disable=true
    epoch_boundary           a leader epoch begins at the pending offset; try
                             again after the next upload
    aborted_transaction      an aborted transaction spans the start; try again
                             after the next upload
    lagging_replica          another replica is down, or ends below the start
    metadata_at_risk         __remote_log_metadata has one replica, no leader,
                             or no in-sync replica on another broker
    other_metadata_manager   see --trust-metadata-manager
    denied                   DESCRIBE or READ on the topic is missing
    config_denied            DESCRIBE_CONFIGS on the topic is missing
    metadata_denied          DESCRIBE on __remote_log_metadata is missing, or
                             READ for prepare
    unknown                  the leader's offsets or the config were not read
    failed, timeout          a request failed, was throttled or took too long`

// restoreReasons lists, for --help, why a partition is not restored or holds the broker back.
const restoreReasons = `If a partition is not restored, or holds the broker back, --json has one of the following reasons. ` +
	`These are about the remote log:

    not_requested            --restore is missing
    not_chosen               --topic or --exclude-topic leaves the partition out
    metadata_offline         its partition of __remote_log_metadata has no
                             leader; start a broker that has it, never a wiped
                             one
    metadata_stalled         that partition has a new leader and too few in-sync
                             replicas; lower its min.insync.replicas as printed,
                             and restart its leader
    metadata_denied          READ on __remote_log_metadata is missing
    metadata_missing         that topic does not exist, or DESCRIBE is missing
    unknown, not_written     a lookup failed, or the run ended early; run again
    unreadable_record        the metadata has an unknown format; use a newer
                             tiergate

After these, only a broker's disk can bring the partition back:

    metadata_truncated       retention has deleted the start of the metadata
    gap                      no segment has some of the offsets
    ambiguous_history        segments from before and after an unclean election
                             cannot be told apart
    no_segment, not_tiered   nothing of the partition is in remote storage
    other_metadata_manager   the broker does not use Kafka's metadata manager
    too_many_segments        the partition has over 500,000 segments

These are about the replicas, and the output has the steps:

    diverged                 the local log has another history
    epochs_missing           the local log lacks the first leader epochs
    unreadable_log           it is unknown how Kafka will load the local log
    longer_replica           a running replica has more records
    short_replica            a running replica lacks records, and Kafka may
                             elect it or truncate it
    diverged_replica         a running replica has other records, which may be
                             committed, at offsets that remote storage lacks
    unchecked_replica        a stopped broker has a replica, and is not listed
                             in --checked
    leader_stopped           Kafka cannot elect this broker, and the last leader
                             is stopped
    unknown_replica          a running broker did not say what it has; wait
                             until it has started, or grant READ
    unclean_election         the topic allows unclean elections, so the first
                             broker to start would lead
    leader_behind            the leader lacks the last records of the local log;
                             see docs/early-start.md

A log in not_compared has the reason unreadable_log, epochs_missing, unknown_replica or not_chosen. ` +
	`If its partition has no leader and --accept-loss names it, the reason is loss_accepted.

A log in recovery has the key unprotected if it is left to Kafka, although its leader would empty it. ` +
	`The value is unclean_election, full_local_retention, copy_disabled, unknown, no_leader or no_room.`

// Help returns the text for --help.
func (c *PrepareCmd) Help() string {
	return `Run it as the broker's user, before the broker copies replicas. It writes a small directory for each replica that the ` +
		`broker lacks. The broker then starts where the upload to remote storage ends, and copies only the rest. ` +
		`It needs KRaft and no privilege, and is tested with Kafka 3.9 to 4.4.

For a stopped broker, it also checks whether a start would lose a partition, and prints what to do next. ` +
		`With --plan the broker runs: tiergate says when you may execute the reassignment, and ends when the new replicas are in sync ` +
		`and verified.

A prepared replica reads older records from remote storage. docs/skipping.md says what that gives up. ` +
		`docs/prepare.md has the steps, docs/restore.md those for --restore, and docs/commands.md the keys of --json. ` +
		`The reason codes are at the end of this help.

Examples:

    tiergate prepare /etc/kafka/server.properties -b kafka-1:9091 --dry-run
    tiergate prepare /etc/kafka/server.properties -b kafka-1:9091
    tiergate prepare /etc/kafka/server.properties -b kafka-1:9091 --protect
    tiergate prepare /etc/kafka/server.properties -b kafka-1:9091 --protect --topic '*'
    tiergate prepare /etc/kafka/server.properties --plan reassignment.json
    tiergate prepare /etc/kafka/server.properties -b kafka-1:9091 --restore
    tiergate prepare /etc/kafka/server.properties -b kafka-1:9091 --restore --checked 2,3,4

To start a broker that is held back, WHICH CAN LOSE RECORDS FOR GOOD, give --accept-loss='*'. ` +
		`If a restore keeps Kafka from starting, a run with --dry-run and without --restore also prints the command that undoes it.

Exit codes:

    0   the broker may start, after --checked in the printed order;
        with --plan: the replicas are in sync and verified
    1   it failed; each partition directory is whole or absent, and another
        run does the rest
    2   a start could lose a partition, a replica is not checked or verified,
        the cluster knows none of the topics on the disk,
        --timeout is over, or a dry run lacks numbers
    3   stopped by a signal
    64  invalid command line`
}

// Appendix implements appendixProvider.
func (c *PrepareCmd) Appendix() string {
	return `A replica that does not skip is left to Kafka, which copies it as usual. The output says why, and --json has one of these reasons:

` + sharedReasons + `
    leader_damaged           the leader lacks leader epochs; repair it first
    not_in_remote_storage    the leader reports uploads that are not there
    diverged_segment         a remote segment has records that an election lost
    metadata_unread          __remote_log_metadata was not read within 2 minutes
                             and half of what was left of --timeout
    only_protected           --protect without --topic lets no replica skip
    kept_local               --keep-local keeps all that could be skipped
    no_leader                the partition has no leader
    eligible_leader          --replace: Kafka may still elect this replica
    has_folder               --plan: the broker has the partition's directory
    log_dir_refused          --plan: the broker did not accept the log directory
    not_written              the run ended before the directory was written

` + restoreReasons
}

// withoutEmptyFlags lets `tiergate prepare` run before a broker's start although a variable in its command line is empty.
func withoutEmptyFlags(args []string) []string {
	if len(args) == 0 || args[0] != "prepare" {
		return args
	}
	return prepare.WithoutEmptyFlags(args)
}

// Run prepares the broker.
func (c *PrepareCmd) Run(stop program.Stop, streams *Streams, parsed *kong.Context) error {
	c.Args = parsed.Args
	return c.Prepare(stop, build().Software(), streams.Out, streams.Err)
}
