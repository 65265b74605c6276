// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package render

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/broker/prepare/advice"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/codec"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
)

// holdText says why the broker is held back.
func holdText(o *outcome.Outcome) string {
	why := "an earlier run has held it back, and this run could not check that again.\n"
	switch held := o.Judgments.Where(func(j *outcome.Judgment) bool { return j.Hold }); {
	case !o.HeldBack:
		return ""
	case len(held) > 0:
		verb := "WOULD"
		if len(held) == len(o.Judgments.Holding(outcome.UncheckedReplica, outcome.LeaderStopped, outcome.Unfinished)) {
			verb = "COULD"
		}
		why = fmt.Sprintf("A START %s LOSE %s, or some of the records.\n%s",
			verb, strings.ToUpper(program.Count(len(held), "partition")), explain(held))
	case o.IsStranger:
		why = "A START COULD LOSE THE WHOLE CLUSTER.\n"
	case o.Latched:
		why = "a restore on its disk is not finished.\n"
	case o.Connected || o.Disk != "new":
	case o.Cluster == outcome.ClusterExists:
		why = "its disk is new, but the cluster is not, so Kafka could elect it with empty logs. " +
			"First start a broker that still has its disk.\n"
	case o.Cluster == outcome.ClusterNoQuorum:
		why = "its disk is new, and the controllers have no quorum. First start the other controllers.\n"
	}
	return fmt.Sprintf("DO NOT START NODE %d YET: %s", o.Node, why)
}

// latchText says whether Kafka can start on the disk of a restore.
func latchText(o *outcome.Outcome) string {
	if !o.Latched && o.LatchErr != nil {
		return fmt.Sprintf("NOTHING KEEPS KAFKA FROM STARTING, so turn off whatever would start the broker: %s\n",
			program.Printable(o.LatchErr.Error()))
	}
	if !o.Latched {
		return ""
	}

	text := "Kafka refuses to start on this disk until a run with --restore has finished the restore."
	if o.Postponed && len(o.Options.DiscardLocal) > 0 {
		text += " Give --discard-local in that run too."
	}
	if o.LatchErr != nil {
		text += fmt.Sprintf("\nWARNING: a directory could not be marked: %s.", program.Printable(o.LatchErr.Error()))
	}
	if o.RisksCleanShutdown {
		text += "\nTURN OFF WHATEVER RESTARTS THE BROKER. Its metadata log is missing or could not be marked, " +
			"so a refused start counts as a crash, and its partitions may then wait for another broker."
	}
	return text + "\n"
}

func unlatchedText(o *outcome.Outcome) string {
	switch {
	case !o.Unlatched:
		return ""
	case o.DryRun:
		return "A real run would let Kafka start on this disk again.\n"
	case !o.Judged:
		return "The restore is given up because of --accept-loss, and NOTHING WAS CHECKED. Kafka can start on this disk again, " +
			"in spite of the error.\n"
	}
	return "Kafka can start on this disk again.\n"
}

// orderText says which broker goes first. Only a dry run needs it, because that has no step that names the records.
func orderText(o *outcome.Outcome) string {
	if !o.DryRun || o.Options.InPod {
		return ""
	}
	if len(o.Judgments.ToRestore().Stopped()) == 0 || len(o.Judgments.Holding(outcome.UncheckedReplica)) > 0 {
		return ""
	}
	return "The broker with the most records beyond remote storage goes first. " + advice.BeyondRemoteText(o) + "\n"
}

// warningsText names the problems that do not hold the broker back.
func warningsText(o *outcome.Outcome) string {
	var waiting, gone, doubtful, failed outcome.Judgments
	for _, j := range o.Judgments {
		switch {
		case j.Hold || j.Problem == recovery.NoProblem:
		case j.Failed:
			failed = append(failed, j)
		case j.State != recovery.Absent:
			doubtful = append(doubtful, j)
		case j.Facts.MayLead():
			gone = append(gone, j)
		default:
			waiting = append(waiting, j)
		}
	}

	var out strings.Builder
	warn := func(all outcome.Judgments, heading string) {
		if len(all) > 0 {
			fmt.Fprintf(&out, heading+"\n%s", program.Count(len(all), "partition"), explain(all))
		}
	}
	warn(failed, "NOT RESTORED because of an error: %s. Fix the error, and run this command again.")
	warn(gone, "NOTHING TO RESTORE: %s will start empty. If a disk is not mounted, mount it first.")
	if o.Options.Protect && len(waiting) > 0 {
		// The broker that Kafka will elect has its own run, which gives the advice.
		fmt.Fprintf(&out, "NO LEADER yet for %s. Kafka will elect another broker, and node %d will copy from it.\n",
			program.Count(len(waiting), "partition"), o.Node)
		waiting = nil
	}
	warn(waiting, fmt.Sprintf("NO LEADER, and no log on node %d: %%s. ", o.Node)+
		"Another broker had the last replica. If that broker has lost its disk too:")
	warn(doubtful, "NOT VERIFIED: %s without a leader could not be compared with remote storage.")
	return out.String()
}

// quorumText says what the state of the controllers means for a broker that starts.
func quorumText(o *outcome.Outcome) string {
	const risk = "If the cluster is not new, Kafka can elect this broker with empty logs, and LOSE THOSE PARTITIONS.\n"
	switch {
	case o.HeldBack, o.IsStranger:
	case o.WithoutQuorum && advice.YieldsToVoter(o) && !o.Options.InPod:
		return "The controllers have no quorum, and this node has lost its copy of the cluster's metadata.\n"
	case o.WithoutQuorum && o.Disk == "used":
		return fmt.Sprintf("The controllers have no quorum, so node %d is needed. Where a running broker is in sync, that broker will lead, "+
			"and node %[1]d will drop the records that it alone has. Those were not acknowledged with acks=all.\n", o.Node)
	case o.WithoutQuorum:
		text := fmt.Sprintf("The controllers have no quorum, so node %d is needed. "+
			"Kafka will copy its replicas in full from the brokers that run.\n", o.Node)
		if !o.Outage.HasMetadataLog && !o.Options.InPod {
			text += "IF A STOPPED CONTROLLER STILL HAS ITS DISK, give that node its turn first, and then run this command again. " +
				"With the vote of a new disk, the quorum can forget its latest changes.\n"
		}
		return text
	case o.Connected:
	case o.Cluster == outcome.ClusterNew:
		return "Nothing to do: the controllers say that the cluster is new.\n"
	case o.Cluster == outcome.ClusterNoQuorum:
		return "The controllers have no quorum, and no broker can be asked before they have one. " + risk
	case o.Cluster == outcome.ClusterUnknown:
		return "No controller says whether the cluster is new. " + risk
	}
	return ""
}

func restoredText(o *outcome.Outcome) string {
	if len(o.Restored) == 0 {
		return ""
	}
	lines := [][]string{{"PARTITION", "FIRST", "LAST", "NEWEST RECORD", "OTHER REPLICAS"}}
	for _, p := range o.Restored {
		newest := "unknown"
		if p.Newest != nil {
			newest = p.Newest.Format(time.RFC3339)
		}
		lines = append(lines, []string{p.ID().String(), fmt.Sprint(p.Start), fmt.Sprint(p.End - 1), newest, advice.NodeList(p.Others)})
	}
	verb := "Restored"
	if o.DryRun {
		verb = "Would restore"
	} else if o.Postponed {
		verb = "Will restore"
	}
	return fmt.Sprintf("%s %s from remote storage:\n%s", verb, program.Count(len(o.Restored), "partition"), tableText(lines)) +
		"Records after LAST were not uploaded. Unless another replica has them, they are lost, and their offsets are given out again.\n" +
		"IF YOU HAVE REPLACED A DISK THAT CAN STILL BE READ, it may have them. Copy it back before the start: see docs/restore.md.\n" +
		undeletedText(o)
}

// undeletedText names the partitions whose deletions the restore may undo.
func undeletedText(o *outcome.Outcome) string {
	var starts []string
	for _, p := range o.Restored {
		if p.IgnoredLogStart > 0 {
			starts = append(starts, fmt.Sprintf("%s at %d", p.ID(), p.IgnoredLogStart))
		}
	}
	if len(starts) == 0 {
		return ""
	}
	return fmt.Sprintf("RECORDS BELOW THE OLD LOG START COME BACK, because remote storage still has whole segments there: %s. "+
		"If those records were deleted on purpose, delete them again with kafka-delete-records.sh.\n", output.Listed(starts))
}

// localLogsText compares the logs that stay as they are with remote storage, where the operator needs that.
func localLogsText(o *outcome.Outcome) string {
	lines := [][]string{{"PARTITION", "LOCAL LOG", "LOCAL END", "REMOTE END", "DIVERGES AT"}}
	for _, j := range o.Judgments {
		matters := j.Facts.Restore || j.Hold
		if !matters || j.Action != recovery.None || j.Facts.Local.Presence != recovery.Found || j.Facts.Remote.Knowledge != recovery.Known {
			continue
		}
		fork := "-"
		if offset, found := j.Facts.Local.Fork(j.Facts.Remote.History); found {
			fork = fmt.Sprint(offset)
		}
		lines = append(lines, []string{j.ID().String(), string(j.State), fmt.Sprint(j.Facts.Local.End), fmt.Sprint(j.Facts.Remote.End), fork})
	}
	if len(lines) == 1 {
		return ""
	}
	if slices.ContainsFunc(o.Judgments, isPutBack) {
		return "These logs have no leader:\n" + tableText(lines)
	}
	return "These logs have no leader, and were left as they are:\n" + tableText(lines)
}

// changesText names the directories that were set aside, and the partitions whose loss was accepted.
func changesText(o *outcome.Outcome) string {
	var notNeeded, keptIn, accepted []string
	for _, j := range o.Judgments {
		switch {
		case j.Action != recovery.SetAside, isContradicted(j):
		case hasPrepared(o, j.ID()): // Its new directory is reported with the prepared ones.
		default:
			notNeeded = append(notNeeded, j.ID().String())
		}
		for _, path := range j.OldDirs {
			keptIn = append(keptIn, filepath.Dir(path))
		}
		if j.IsLeftToKafka {
			accepted = append(accepted, j.ID().String())
		}
	}
	var out strings.Builder
	if n := len(o.Elected); n > 0 {
		fmt.Fprintf(&out, "Elected the longest running replica of %s.\n", program.Count(n, "partition"))
	}
	if len(notNeeded) > 0 {
		fmt.Fprintf(&out, "Another replica has more than remote storage, so Kafka will copy these partitions from it: %s.\n", output.Listed(notNeeded))
	}
	out.WriteString(setAsideText(o) + putBackText(o))
	if len(keptIn) > 0 {
		fmt.Fprintf(&out, "The old directories are kept in %s. Delete them when you have checked the partitions.\n",
			output.Listed(slices.Compact(slices.Sorted(slices.Values(keptIn)))))
	}
	if left := o.Judgments.Where(staysDespiteDiscard); len(left) > 0 {
		fmt.Fprintf(&out, "NOT MOVED ASIDE in spite of --discard-local, since no leader or remote log can take their place: %s.\n", advice.Listed(left))
	}
	if len(accepted) > 0 {
		fmt.Fprintf(&out, "Left to Kafka because of --accept-loss: %s.\n", output.Listed(accepted))
	}
	out.WriteString(unlatchedText(o))
	if err := o.GroupsErr; err != nil {
		fmt.Fprintf(&out, "Not all groups could be checked for offsets beyond the new end: %s\n", program.Printable(err.Error()))
	}
	return out.String()
}

// droppedText says how many records the start drops.
func droppedText(o *outcome.Outcome) string {
	if len(o.Dropped) == 0 {
		return ""
	}
	lines := [][]string{{"PARTITION", "NODE", "FIRST", "LAST", "RECORDS"}}
	partitions := map[outcome.Name]bool{}
	sum := outcome.Dropped{Exact: true}
	for _, d := range o.Dropped {
		records := upTo(d) + fmt.Sprint(d.Records)
		lines = append(lines, []string{d.ID().String(), fmt.Sprint(d.Node), fmt.Sprint(d.Start), fmt.Sprint(d.End - 1), records})
		partitions[d.Name] = true
		sum.Records += d.Records
		sum.Exact = sum.Exact && d.Exact
	}
	return fmt.Sprintf("A START OF NODE %d DROPS %s of %s, because the leader lacks them. Kafka alone does the same.\n%s",
		o.Node, strings.ToUpper(upTo(sum)+advice.CountRecords(sum.Records)), program.Count(len(partitions), "partition"), tableText(lines)) +
		"Kafka may have acknowledged these records, for example to producers with acks=1.\n"
}

func upTo(d outcome.Dropped) string {
	if d.Exact {
		return ""
	}
	return "up to "
}

func strangerText(o *outcome.Outcome) string {
	if !o.IsStranger {
		return ""
	}
	why := "Voters with new disks may have formed an empty cluster. " +
		"This disk may then have the last copy of the cluster's metadata, which a start destroys."
	if len(o.EmptyMinority) > 0 {
		why = fmt.Sprintf("It is an empty cluster of %s, but tiergate has not found most of the voters in it. No log was checked.",
			advice.NodeNames(o.EmptyMinority))
	}
	return fmt.Sprintf("THE CLUSTER KNOWS NONE OF THE TOPICS ON THE DISK OF NODE %d. %s\n", o.Node, why)
}

// Refusal says what follows if the controllers refuse tiergate.
func Refusal(refusal error) string {
	return fmt.Sprintf("%v. Until that is fixed, --protect cannot hold back a new disk while no broker responds.", refusal)
}

// membershipText says what is wrong between the node and the controllers, also where no steps follow.
func membershipText(o *outcome.Outcome) string {
	var text string
	// Elsewhere a note has said it, but a termination message has no notes.
	if refusal := o.Membership.Refusal; refusal != nil && o.Options.InPod {
		text = program.Printable(Refusal(refusal)) + "\n"
	}
	if len(o.Membership.Servers) > 0 {
		text += "The broker's settings name no other controller that responds, so a new disk does not find the quorum.\n"
	}
	switch j := o.Membership.Join; {
	case j == nil:
	case j.OldID == "":
		text += fmt.Sprintf("Node %d is a controller, but not a voter of the quorum.\n", o.Node)
	default:
		text += fmt.Sprintf("The quorum knows node %d by the directory id %s of an earlier disk. With another id, the node does not vote.\n",
			o.Node, j.OldID)
	}
	return text
}

// staysDespiteDiscard reports whether --discard-local names a log that nothing can replace.
func staysDespiteDiscard(j *outcome.Judgment) bool {
	return j.Facts.DiscardLocal && j.Leader < 0 && j.Facts.Remote.Knowledge != recovery.Known && j.Facts.Local.End > 0
}

// hasPrepared reports whether this run has written a directory with which the replica skips.
func hasPrepared(o *outcome.Outcome, p lookup.Partition) bool {
	_, found := slices.BinarySearchFunc(o.Prepared, p, func(row outcome.Prepared, p lookup.Partition) int { return row.ID().Compare(p) })
	return found
}

const lastResort = "Bring back a broker that still has its disk. " +
	"Before this broker starts, copy the partition's objects in remote storage elsewhere, because Kafka deletes them."

// explanations say what is wrong, and what is left to try if no step can do it.
var explanations = map[outcome.Reason]string{
	outcome.NotRequested: "The local log is missing or too short. A run with --restore brings back what is in remote storage.",
	outcome.NotTiered:    "The topic has no remote storage. Only a broker that still has its disk can bring the partition back.",
	outcome.NotChosen:    "--topic or --exclude-topic leaves the partition out.",
	outcome.NoConfig:     "The topic's config could not be read.",
	outcome.OtherManager: "The broker has another remote.log.metadata.manager.class.name, whose data tiergate cannot read. " + lastResort,
	outcome.NoSegment:    "Only a broker that still has its disk can bring the partition back.",
	outcome.Gap:          lastResort,
	outcome.Ambiguous:    lastResort,
	outcome.Unreadable:   "Try a newer tiergate. " + lastResort,
	outcome.MetadataOffline: "Start a broker that still has its disk with that partition of " + codec.RemoteLogMetadata + ". " +
		"Do not start a wiped broker for this.",
	outcome.MetadataMissing: "If the topic exists, allow DESCRIBE and READ on it.",
	outcome.MetadataStalled: "Fewer replicas of " + codec.RemoteLogMetadata + " are in sync than its min.insync.replicas. " +
		"Do not start a wiped broker for this.",
	outcome.MetadataCut:     lastResort,
	outcome.MetadataDenied:  "Allow READ on " + codec.RemoteLogMetadata + ".",
	outcome.TooManySegments: lastResort,
	outcome.Unfinished:      "The run ended before it had checked or restored the partition.",

	outcome.Diverged:        "The local log has records that remote storage lacks, and lacks records that remote storage has.",
	outcome.EpochsMissing:   "The local log does not know the start of the remote log, so as leader it would delete or hide remote segments.",
	outcome.UnreadableLog:   "tiergate cannot tell what Kafka will make of the local log.",
	outcome.LongerReplica:   "Running replicas HAVE MORE RECORDS than this broker. If this broker led, those records would be deleted.",
	outcome.ShortReplica:    "A running replica lacks records that remote storage or this broker has. Kafka may elect it, or truncate it.",
	outcome.DivergedReplica: "A running replica has records that this broker and remote storage lack. If this broker leads, the replica drops them.",
	outcome.UnknownReplica:  "A running broker did not say what it has of the partition. It may be starting, or the principal may lack READ.",
	outcome.UncleanElection: "Unclean elections are enabled. If a shorter replica starts first, it leads, and the restored replica is damaged.",
	outcome.LeaderBehind: "The leader lacks the last records of the local log. If this broker starts, it drops them. " +
		"A leader that was wiped may also have deleted remote segments already.",
	outcome.UncheckedReplica: "A stopped broker has a replica, and is not listed in --checked. " +
		"Its log may be the longest, or so short that it destroys the remote log as leader.",
	outcome.LeaderStopped: "Kafka cannot elect this broker, and the last leader is stopped. If that leader returned with a short log, " +
		"the restored replica would be damaged, and would delete the remote segments as a later leader.",
}

// explain groups partitions by their explanation. Of the errors behind one explanation, it shows the first.
func explain(all outcome.Judgments) output.Groups {
	var groups output.Groups
	sentences := map[outcome.Reason]string{}
	for _, j := range all {
		why := j.Reason
		if sentences[why] == "" {
			sentences[why] = strings.TrimSuffix(explanations[why], ".")
			if detail := j.Detail; detail != "" {
				sentences[why] = program.Printable(detail) + ". " + sentences[why]
			}
		}
		groups.Add(sentences[why], j.ID().String())
	}
	return groups
}

var uncomparedSentences = map[outcome.Reason]string{
	outcome.UnreadableLog:  "the local log could not be read",
	outcome.EpochsMissing:  "the local log has no leader epochs",
	outcome.UnknownReplica: "the leader did not say what it has",
	outcome.LossAccepted:   "--accept-loss leaves the partition to Kafka",
	outcome.NotChosen:      "--topic or --exclude-topic leaves the partition out",
}

// notComparedText admits that a start may drop records. Of the errors behind one reason, it shows the first.
func notComparedText(o *outcome.Outcome) string {
	if len(o.NotCompared) == 0 {
		return ""
	}
	var groups output.Groups
	sentences := map[outcome.Reason]string{}
	for _, row := range o.NotCompared {
		if sentences[row.Reason] == "" {
			sentences[row.Reason] = uncomparedSentences[row.Reason]
			if row.Detail != "" {
				sentences[row.Reason] += ": " + program.Printable(row.Detail)
			}
		}
		groups.Add(sentences[row.Reason], row.ID().String())
	}
	return fmt.Sprintf("NOT COMPARED: %s, so it is unknown whether a start drops records there.\n%s",
		program.Count(len(o.NotCompared), "log"), groups)
}
