// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/internal/broker/recovery"
	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/program"
)

// problemsText names the partitions that have a problem, with its explanation.
func (r *run) problemsText() string {
	var out strings.Builder
	node := r.result.Node
	if held := r.judgmentsWhere(func(j *judgment) bool { return j.Hold }); len(held) > 0 {
		fmt.Fprintf(&out, "DO NOT START NODE %d YET: A START WOULD LOSE %s, or some of the records.\n%s",
			node, strings.ToUpper(program.Count(len(held), "partition")), r.explain(held))
	} else if r.result.HeldBack {
		fmt.Fprintf(&out, "DO NOT START NODE %d YET: an earlier run found that a start would lose a partition, and this run could not "+
			"check that again. To start the broker anyway, use --best-effort.\n", node)
	}
	reported := func(absent bool) []*judgment {
		return r.judgmentsWhere(func(j *judgment) bool {
			return !j.Hold && j.Problem != recovery.NoProblem && (j.State == recovery.Absent) == absent
		})
	}
	if waiting := reported(true); len(waiting) > 0 {
		fmt.Fprintf(&out, "NO LEADER, and no log on node %d: %s. Another broker had the last replica. If that broker has lost its disk too:\n%s",
			node, program.Count(len(waiting), "partition"), r.explain(waiting))
	}
	if doubtful := reported(false); len(doubtful) > 0 {
		fmt.Fprintf(&out, "NOT VERIFIED: %s without a leader could not be compared with remote storage.\n%s",
			program.Count(len(doubtful), "partition"), r.explain(doubtful))
	}
	return out.String()
}

// explain groups partitions by their explanation. Of the errors behind one explanation, it shows the first.
func (r *run) explain(all []*judgment) terminal.Groups {
	var groups terminal.Groups
	sentences := map[reason]string{}
	for _, j := range all {
		why := r.reasonOf(j)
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
	}
	return fmt.Sprintf("%s %s from remote storage:\n%s", verb, program.Count(len(res.Restored), "partition"), tableText(lines)) +
		"Records after LAST were not uploaded. Unless another replica has them, they are lost, and their offsets are given out again.\n"
}

// localLogsText compares the logs that stay as they are with remote storage, where the operator needs that.
func (r *run) localLogsText() string {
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

// changesText names the directories that were set aside, and the partitions whose loss was accepted.
func (r *run) changesText() string {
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
		if j.keptIn != "" {
			keptIn = append(keptIn, filepath.Dir(j.keptIn))
		}
		if j.facts.AcceptLoss && j.Action == recovery.None {
			accepted = append(accepted, j.String())
		}
	}
	var out strings.Builder
	if len(notNeeded) > 0 {
		fmt.Fprintf(&out, "Another replica has more than remote storage, so Kafka will copy these partitions from it: %s.\n", terminal.Listed(notNeeded))
	}
	if len(contradicted) > 0 {
		fmt.Fprintf(&out, "The leader lacks the end of these logs, so they are copied from it anew: %s. "+
			"If the leader has lost records that are in remote storage, stop it and restore it: see docs/restore.md.\n", terminal.Listed(contradicted))
	}
	if len(keptIn) > 0 {
		fmt.Fprintf(&out, "The old directories are kept in %s. Delete them when you have checked the partitions.\n",
			terminal.Listed(slices.Compact(slices.Sorted(slices.Values(keptIn)))))
	}
	if len(accepted) > 0 {
		fmt.Fprintf(&out, "Left to Kafka because of --accept-loss: %s.\n", terminal.Listed(accepted))
	}
	if err := r.result.groupsErr; err != nil {
		fmt.Fprintf(&out, "Not all groups could be checked for offsets beyond the new end: %s\n", program.Printable(err.Error()))
	}
	return out.String()
}

// stepsText numbers the steps. Steps in a row that have the same text are one step with several commands.
func (r *run) stepsText() string {
	steps := r.result.Next
	if len(steps) == 0 {
		return ""
	}
	var out strings.Builder
	out.WriteString("Next:\n")
	number := 0
	hasCommands := false
	for i, s := range steps {
		if i == 0 || s.Text != steps[i-1].Text {
			number++
			fmt.Fprintf(&out, "%d. %s\n", number, s.Text)
		}
		if s.Command != "" {
			hasCommands = true
			out.WriteString(commandIndent + s.Command + "\n")
		}
		if s.Do == doChoose || s.Do == doAgain && r.inPod() {
			out.WriteString(r.flagsText(s.Flags))
		}
	}
	if hasCommands && r.needsLoginFile() {
		out.WriteString("client.properties stands for a file with your TLS and SASL settings for that listener.\n")
	}
	return out.String()
}

func (r *run) flagsText(flags []string) (text string) {
	for _, flag := range flags {
		if r.inPod() {
			text += flagInPod(flag)
		} else {
			text += command(flag)
		}
	}
	return text
}

// tableText returns a table whose first line has the headings.
func tableText(lines [][]string) string {
	shown := min(len(lines), maxRows+1)
	text, _ := terminal.Size{}.Fit(terminal.Table{Lines: lines[:shown], Numbers: 1})
	if shown < len(lines) {
		text += fmt.Sprintf("... and %d more; --json has all\n", len(lines)-shown)
	}
	return text
}
