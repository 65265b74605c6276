// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/output"
	"tiergate/internal/program"
)

// holdText says why the broker is held back.
func (r *report) holdText() string {
	res := r.result
	why := "an earlier run has held it back, and this run could not check that again.\n"
	switch held := r.where(func(j *judgment) bool { return j.Hold }); {
	case !res.HeldBack:
		return ""
	case len(held) > 0:
		verb := "WOULD"
		if len(held) == len(r.holding(uncheckedReplica, leaderStopped, unfinished)) {
			verb = "COULD"
		}
		why = fmt.Sprintf("A START %s LOSE %s, or some of the records.\n%s",
			verb, strings.ToUpper(program.Count(len(held), "partition")), explain(held))
	case res.Latched:
		why = "a restore on its disk is not finished.\n"
	case r.connected || res.Disk != "new":
	case res.Cluster == clusterExists:
		why = "its disk is new, but the cluster is not, so Kafka could elect it with empty logs. " +
			"First start a broker that still has its disk.\n"
	case res.Cluster == clusterNoQuorum:
		why = "its disk is new, and the controllers have no quorum. First start the other controllers.\n"
	}
	return fmt.Sprintf("DO NOT START NODE %d YET: %s", res.Node, why)
}

// latchText says whether Kafka can start on the disk of a restore.
func (r *report) latchText() string {
	res := r.result
	if !res.Latched && res.latchErr != nil {
		return fmt.Sprintf("NOTHING KEEPS KAFKA FROM STARTING, so turn off whatever would start the broker: %s\n",
			program.Printable(res.latchErr.Error()))
	}
	if !res.Latched {
		return ""
	}

	text := "Kafka refuses to start on this disk until a run with --restore has finished the restore."
	if res.postponed && len(r.options.DiscardLocal) > 0 {
		text += " Give --discard-local in that run too."
	}
	if res.latchErr != nil {
		text += fmt.Sprintf("\nWARNING: a directory could not be marked: %s.", program.Printable(res.latchErr.Error()))
	}
	if res.risksCleanShutdown {
		text += "\nTURN OFF WHATEVER RESTARTS THE BROKER. Its metadata log is missing or could not be marked, " +
			"so a refused start counts as a crash, and its partitions may then wait for another broker."
	}
	return text + "\n"
}

func (r *report) unlatchedText() string {
	switch res := r.result; {
	case !res.unlatched:
		return ""
	case res.DryRun:
		return "A real run would let Kafka start on this disk again.\n"
	case !r.judged:
		return "The restore is given up because of --accept-loss, and NOTHING WAS CHECKED. Kafka can start on this disk again, " +
			"in spite of the error.\n"
	}
	return "Kafka can start on this disk again.\n"
}

// orderText has the start order, for operators whose runbooks go by it. A dry run has no step that names the records.
func (r *report) orderText() string {
	res := r.result
	if len(stoppedOthers(r.toRestore())) == 0 || r.options.inPod() {
		return ""
	}
	text := fmt.Sprintf("If your runbook goes by start orders: this broker has start order %d.\n", res.StartOrder)
	if res.DryRun && len(r.holding(uncheckedReplica)) == 0 {
		text = "The broker with the most records beyond remote storage goes first. " + r.beyondRemoteText() + "\n" + text
	}
	return text
}

// warningsText names the problems that do not hold the broker back.
func (r *report) warningsText() string {
	var waiting, gone, doubtful, failed judgments
	for _, j := range r.judgments {
		switch {
		case j.Hold || j.Problem == recovery.NoProblem:
		case j.failed:
			failed = append(failed, j)
		case j.State != recovery.Absent:
			doubtful = append(doubtful, j)
		case j.facts.MayLead():
			gone = append(gone, j)
		default:
			waiting = append(waiting, j)
		}
	}

	var out strings.Builder
	warn := func(all judgments, heading string) {
		if len(all) > 0 {
			fmt.Fprintf(&out, heading+"\n%s", program.Count(len(all), "partition"), explain(all))
		}
	}
	warn(failed, "NOT RESTORED because of an error: %s. Fix the error, and run this command again.")
	warn(gone, "NOTHING TO RESTORE: %s will start empty. If a disk is not mounted, mount it first.")
	if r.options.Protect && len(waiting) > 0 {
		// The broker that Kafka will elect has its own run, which gives the advice.
		fmt.Fprintf(&out, "NO LEADER yet for %s. Kafka will elect another broker, and node %d will copy from it.\n",
			program.Count(len(waiting), "partition"), r.result.Node)
		waiting = nil
	}
	warn(waiting, fmt.Sprintf("NO LEADER, and no log on node %d: %%s. ", r.result.Node)+
		"Another broker had the last replica. If that broker has lost its disk too:")
	warn(doubtful, "NOT VERIFIED: %s without a leader could not be compared with remote storage.")
	return out.String()
}

// quorumText says what the state of the controllers means for a broker that starts.
func (r *report) quorumText() string {
	const risk = "If the cluster is not new, Kafka can elect this broker with empty logs, and LOSE THOSE PARTITIONS.\n"
	switch res := r.result; {
	case res.HeldBack, res.isStranger:
	case r.withoutQuorum && r.yieldsToVoter() && !r.options.inPod():
		return "The controllers have no quorum, and this node has lost its copy of the cluster's metadata.\n"
	case r.withoutQuorum && res.Disk == "used":
		return fmt.Sprintf("The controllers have no quorum, so node %d is needed. Where a running broker is in sync, that broker will lead, "+
			"and node %[1]d will drop the records that it alone has. Those were not acknowledged with acks=all.\n", res.Node)
	case r.withoutQuorum:
		text := fmt.Sprintf("The controllers have no quorum, so node %d is needed. "+
			"Kafka will copy its replicas in full from the brokers that run.\n", res.Node)
		if !r.outage.hasMetadataLog && !r.options.inPod() {
			text += "IF A STOPPED CONTROLLER STILL HAS ITS DISK, give that node its turn first, and then run this command again. " +
				"With the vote of a new disk, the quorum can forget its latest changes.\n"
		}
		return text
	case r.connected:
	case res.Cluster == clusterNew:
		return "Nothing to do: the controllers say that the cluster is new.\n"
	case res.Cluster == clusterNoQuorum:
		return "The controllers have no quorum, and no broker can be asked before they have one. " + risk
	case res.Cluster == clusterUnknown:
		return "No controller says whether the cluster is new. " + risk
	}
	return ""
}

func (r *report) releaseText() (text string) {
	if s := r.result.Release; s != nil {
		text = s.Text + "\n" + r.flagsText(s.Flags)
	}
	if s := r.result.Undo; s != nil && !r.options.inPod() {
		text += s.Text + "\n" + commandIndent + s.Command + "\n"
	}
	return text
}

// listed names the first few partitions.
func (all judgments) listed() string {
	var names []string
	for _, j := range all {
		names = append(names, j.String())
	}
	return output.Listed(names)
}

// explain groups partitions by their explanation. Of the errors behind one explanation, it shows the first.
func explain(all []*judgment) output.Groups {
	var groups output.Groups
	sentences := map[reason]string{}
	for _, j := range all {
		why := j.reason()
		if sentences[why] == "" {
			sentences[why] = strings.TrimSuffix(explanations[why], ".")
			if detail := j.detail(); detail != "" {
				sentences[why] = program.Printable(detail) + ". " + sentences[why]
			}
		}
		groups.Add(sentences[why], j.String())
	}
	return groups
}

func (res *result) restoredText() string {
	if len(res.Restored) == 0 {
		return ""
	}
	lines := [][]string{{"PARTITION", "FIRST", "LAST", "NEWEST RECORD", "OTHER REPLICAS"}}
	for _, p := range res.Restored {
		newest := "unknown"
		if p.Newest != nil {
			newest = p.Newest.Format(time.RFC3339)
		}
		lines = append(lines, []string{p.id().String(), fmt.Sprint(p.Start), fmt.Sprint(p.End - 1), newest, nodeList(p.Others)})
	}
	verb := "Restored"
	if res.DryRun {
		verb = "Would restore"
	} else if res.postponed {
		verb = "Will restore"
	}
	return fmt.Sprintf("%s %s from remote storage:\n%s", verb, program.Count(len(res.Restored), "partition"), tableText(lines)) +
		"Records after LAST were not uploaded. Unless another replica has them, they are lost, and their offsets are given out again.\n" +
		res.undeletedText()
}

// undeletedText names the partitions whose deletions the restore may undo.
func (res *result) undeletedText() string {
	var starts []string
	for _, p := range res.Restored {
		if p.IgnoredLogStart > 0 {
			starts = append(starts, fmt.Sprintf("%s at %d", p.id(), p.IgnoredLogStart))
		}
	}
	if len(starts) == 0 {
		return ""
	}
	return fmt.Sprintf("RECORDS BELOW THE OLD LOG START COME BACK, because remote storage still has whole segments there: %s. "+
		"If those records were deleted on purpose, delete them again with kafka-delete-records.sh.\n", output.Listed(starts))
}

// localLogsText compares the logs that stay as they are with remote storage, where the operator needs that.
func (r *report) localLogsText() string {
	lines := [][]string{{"PARTITION", "LOCAL LOG", "LOCAL END", "REMOTE END", "DIVERGES AT"}}
	for _, j := range r.judgments {
		matters := j.facts.Restore || j.Hold
		if !matters || j.Action != recovery.None || j.facts.Local.Presence != recovery.Found || j.facts.Remote.Knowledge != recovery.Known {
			continue
		}
		fork := "-"
		if offset, found := j.facts.Local.Fork(j.facts.Remote.History); found {
			fork = fmt.Sprint(offset)
		}
		lines = append(lines, []string{j.String(), string(j.State), fmt.Sprint(j.facts.Local.End), fmt.Sprint(j.facts.Remote.End), fork})
	}
	if len(lines) == 1 {
		return ""
	}
	return "These logs have no leader, and were left as they are:\n" + tableText(lines)
}

// setAsideText says what has happened to the logs that a leader contradicts.
func (res *result) setAsideText() string {
	switch {
	case res.postponed:
		return "which stay as they are until a run lets the broker start"
	case res.DryRun:
		return "so a real run would move them aside"
	}
	return "so they are copied from it anew"
}

// changesText names the directories that were set aside, and the partitions whose loss was accepted.
func (r *report) changesText() string {
	var contradicted, notNeeded, keptIn, accepted []string
	for _, j := range r.judgments {
		switch {
		case j.Action != recovery.SetAside:
		case j.leader >= 0 && j.State == recovery.Longer:
			contradicted = append(contradicted, j.String())
		case r.result.hasPrepared(j.Partition): // Its new directory is reported with the prepared ones.
		default:
			notNeeded = append(notNeeded, j.String())
		}
		for _, path := range j.keptIn {
			keptIn = append(keptIn, filepath.Dir(path))
		}
		if j.isLeftToKafka() {
			accepted = append(accepted, j.String())
		}
	}
	var out strings.Builder
	if n := len(r.result.Elected); n > 0 {
		fmt.Fprintf(&out, "Elected the longest running replica of %s.\n", program.Count(n, "partition"))
	}
	if len(notNeeded) > 0 {
		fmt.Fprintf(&out, "Another replica has more than remote storage, so Kafka will copy these partitions from it: %s.\n", output.Listed(notNeeded))
	}
	if len(contradicted) > 0 {
		fmt.Fprintf(&out, "The leader lacks the end of these logs, %s: %s. "+
			"If the leader has lost records that are in remote storage, stop it and restore it: see docs/early-start.md.\n",
			r.result.setAsideText(), output.Listed(contradicted))
	}
	if len(keptIn) > 0 {
		fmt.Fprintf(&out, "The old directories are kept in %s. Delete them when you have checked the partitions.\n",
			output.Listed(slices.Compact(slices.Sorted(slices.Values(keptIn)))))
	}
	if left := r.where((*judgment).staysDespiteDiscard); len(left) > 0 {
		fmt.Fprintf(&out, "NOT MOVED ASIDE in spite of --discard-local, since no leader or remote log can take their place: %s.\n", left.listed())
	}
	if len(accepted) > 0 {
		fmt.Fprintf(&out, "Left to Kafka because of --accept-loss: %s.\n", output.Listed(accepted))
	}
	out.WriteString(r.unlatchedText())
	if err := r.result.groupsErr; err != nil {
		fmt.Fprintf(&out, "Not all groups could be checked for offsets beyond the new end: %s\n", program.Printable(err.Error()))
	}
	return out.String()
}

func (r *report) stepsText() string {
	below := func(s shell.Step) string {
		if s.Do == shell.Choose || r.options.inPod() && (s.Do == shell.Again || s.Do == shell.Fallback) {
			return r.flagsText(s.Flags)
		}
		return filesText(s.Files)
	}
	text := shell.Printer{Below: below}.Text(withFewFallbacks(r.result.steps)) // The display wraps the whole result.
	hasCommands := slices.ContainsFunc(r.result.steps, func(s shell.Step) bool { return s.Command != "" })
	if hasCommands && r.kafka.CommandConfig != r.options.CommandConfig {
		text += "client.properties stands for a file with your TLS and SASL settings for that listener.\n"
	}
	return text
}

func (r *report) flagsText(flags []string) (text string) {
	for _, flag := range flags {
		if r.options.inPod() {
			text += r.pod.give(flag)
		} else {
			text += command(flag)
		}
	}
	return text
}

// tableText returns a table whose first line has the headings.
func tableText(lines [][]string) string {
	shown := min(len(lines), maxRows+1)
	text, _ := output.Size{}.Fit(output.Table{Lines: lines[:shown], Numbers: 1})
	if shown < len(lines) {
		text += fmt.Sprintf("... and %d more; --json has all\n", len(lines)-shown)
	}
	return text
}
