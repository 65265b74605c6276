// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/internal/policy"
	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/number"
	"tiergate/internal/program"
	"tiergate/internal/survey"
)

// maxRows bounds a list that people read. --json has all of it.
const maxRows = 200

const thenCheck = "When it is in sync, check that it can read remote storage:\n"

var doubtSentences = map[string]string{
	string(survey.Damaged):    "DAMAGED: as leader it would delete remote data",
	string(survey.Unreadable): "the broker CANNOT READ it from remote storage: see its log",
	string(survey.Suspect):    "its log start is above the leader's",
	string(survey.Building):   "it has not read its leader epochs from remote storage",
	string(survey.Unknown):    "its state could not be read",
	canceled:                  "its reassignment was canceled",
	topicDeleted:              "its topic was deleted",
	wrongTopic:                "its topic was deleted and made again, and the broker has opened the old folder: restart the broker",
}

// text is the result for people.
func (r *run) text(plan []policy.Planned) string {
	res, planned := r.result, len(r.options.Plan) > 0
	var out strings.Builder
	switch {
	case len(plan)+len(res.Restored)+len(res.Lost) == 0 && res.End == endComplete:
		return res.nothingText(r.options)
	case res.DryRun && len(plan) > 0:
		out.WriteString(policy.PlanText(res.Node, plan, r.display.size(), sentence))
	case len(plan) > 0 && res.InSync == nil:
		out.WriteString(res.preparedText())
	}
	out.WriteString(res.restoredText() + res.groupsText(r.bootstrap()) + res.lostText())
	check := command("tiergate", "replicas", "-b", r.bootstrap(), "--node", fmt.Sprint(res.Node), "--read")
	if login := r.options.CommandConfig; login != "" {
		check = strings.TrimSuffix(check, "\n") + " " + strings.TrimSpace(command("--command-config", login)) + "\n"
	} else if r.broker.Client.TLS != nil || r.broker.Client.SASL != nil {
		check = strings.TrimSuffix(check, "\n") + " --command-config client.properties\n"
	}
	switch {
	case res.DryRun && len(plan) == 0:
		out.WriteString("Nothing was changed.\n")
	case res.DryRun:
	case planned:
		out.WriteString(res.arrivalText(check))
	case res.End == endComplete && slices.ContainsFunc(res.Restored, func(p restored) bool { return len(p.MayHaveMore) > 0 }):
		out.WriteString(r.formatText() + "When the other brokers are dealt with, start this one. " + thenCheck + check)
	case res.End == endComplete:
		out.WriteString(r.formatText() + "Start the broker. " + thenCheck + check)
	case res.End != endWouldLose:
		out.WriteString("The run did not finish. Each folder is whole or absent, and another run does the rest.\n")
	}
	return out.String()
}

// formatText names the step without which Kafka does not start on a new disk, or is "".
func (r *run) formatText() string {
	if r.dirs.Formatted() {
		return ""
	}
	return "A log folder is not formatted. If its disk is not mounted, mount it and run this again. " +
		"Otherwise format it, unless the broker's start script does:\n" +
		command("kafka-storage.sh", "format", "--ignore-formatted", "--cluster-id="+r.metadata.clusterID, "--config", r.options.File)
}

func (res *result) nothingText(o *Options) string {
	switch {
	case len(o.Plan) > 0:
		return fmt.Sprintf("Nothing to do: the plan brings no new replica to node %d.\n", res.Node)
	case res.Replicas == 0:
		return fmt.Sprintf("Nothing to do: node %d has no replicas. Start it, and then use --plan before a reassignment.\n", res.Node)
	}
	return fmt.Sprintf("Nothing to do: node %d has a folder for each replica (%d).\n", res.Node, res.Replicas)
}

func (res *result) preparedText() string {
	text := fmt.Sprintf("Node %d: %s prepared", res.Node, program.Count(len(res.Prepared), "replica"))
	if n := len(slices.DeleteFunc(slices.Clone(res.Prepared), func(p prepared) bool { return !p.Replaced })); n > 0 {
		text += fmt.Sprintf(", %d in place of an old log", n)
	}
	if res.SavedBytes > 0 {
		text += fmt.Sprintf(". That saves about %s", number.Bytes(res.SavedBytes))
	}
	if res.CopiedBytes != nil {
		text += fmt.Sprintf(". About %s remain to copy", number.Bytes(*res.CopiedBytes))
	}
	if text += ".\n"; len(res.NotPrepared) == 0 {
		return text
	}
	var why terminal.Groups
	for _, p := range res.NotPrepared {
		why.Add(sentence(p.Reason), p.id().String())
	}
	return text + fmt.Sprintf("%s left to Kafka:\n%s", program.Count(len(res.NotPrepared), "replica"), why)
}

func (res *result) arrivalText(check string) string {
	var out strings.Builder
	if res.InSync != nil {
		fmt.Fprintf(&out, "Node %d has %d of %s in sync, after %.1f s.\n", res.Node, *res.InSync, program.Count(res.Replicas, "new replica"), res.Seconds)
	}
	if n := len(res.Removed); n > 0 {
		fmt.Fprintf(&out, "Removed %s.\n", program.Count(n, "unused folder"))
	}
	var why terminal.Groups
	for _, d := range res.Doubts {
		why.Add(cmp.Or(doubtSentences[d.State], d.State), d.id().String())
	}
	switch {
	case len(res.Doubts) > 0:
		fmt.Fprintf(&out, "NOT PROVEN, %s:\n%sThis shows their state:\n%s", program.Count(len(res.Doubts), "replica"), why, check)
	case res.End != endComplete:
		out.WriteString("The run ended before its proof. For replicas that are in sync, this gives it:\n" + check)
	case res.RemoteRead:
		out.WriteString("They are intact, and the broker has read a sample of them from remote storage.\n")
	default:
		out.WriteString("None of them has records that are only in remote storage.\n")
	}
	return out.String()
}

func nodes(ids []int32) string {
	if len(ids) == 0 {
		return "-"
	}
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(slices.Compact(slices.Sorted(slices.Values(ids)))), "[]"), " ", ",")
}

func (res *result) restoredText() string {
	if len(res.Restored) == 0 {
		return ""
	}
	table := terminal.Table{Lines: [][]string{{"PARTITION", "FIRST", "LAST", "NEWEST RECORD", "OTHER REPLICAS"}}, Numbers: 1}
	var down, more, atRisk []int32
	for i, p := range res.Restored {
		newest := "unknown"
		if p.Newest != nil {
			newest = p.Newest.Format(time.RFC3339)
		}
		if i < maxRows {
			table.Lines = append(table.Lines, []string{p.id().String(), fmt.Sprint(p.Start), fmt.Sprint(p.End - 1), newest, nodes(p.Others)})
		}
		if down, more = append(down, p.MayHaveMore...), append(more, p.HaveMore...); p.MayLead {
			atRisk = slices.Concat(atRisk, p.MayHaveMore, p.HaveMore)
		}
	}
	verb := "Restored"
	if res.DryRun {
		verb = "Would restore"
	}
	rows, _ := terminal.Size{}.Fit(table)
	text := fmt.Sprintf("%s %s from remote storage:\n%s%s", verb, program.Count(len(res.Restored), "partition"), rows, omitted(len(res.Restored))) +
		"Records after LAST were not uploaded and do not come back. Their offsets are given out again.\n"
	if len(down) > 0 {
		text += fmt.Sprintf("Other replicas may have more, on node %s. If such a broker has lost its disk too, run this command there BEFORE ANY OF THEM STARTS.\n", nodes(down))
	}
	if len(more) > 0 {
		text += fmt.Sprintf("Replicas on node %s are running and HAVE MORE RECORDS.\n", nodes(more))
	}
	if len(atRisk) > 0 {
		text += fmt.Sprintf("Kafka may elect node %d as soon as it starts, and the others then drop what they have beyond LAST. "+
			"To keep that, first start node %s with its disk, and elect it with kafka-leader-election.sh --election-type unclean.\n", res.Node, nodes(atRisk))
	}
	return text
}

func omitted(rows int) string {
	if rows <= maxRows {
		return ""
	}
	return fmt.Sprintf("... and %d more; --json has all\n", rows-maxRows)
}

func (res *result) groupsText(bootstrap string) string {
	var out strings.Builder
	if len(res.Groups) > 0 {
		out.WriteString("Consumer groups have committed offsets beyond the new end, and would miss new records. Stop them now. When the broker is up, run:\n")
	}
	for _, g := range res.Groups[:min(len(res.Groups), maxRows)] {
		out.WriteString(command("kafka-consumer-groups.sh", "--bootstrap-server", bootstrap, "--group", g.Group,
			"--topic", fmt.Sprintf("%s:%d", g.Topic, g.Partition), "--reset-offsets", "--to-offset", fmt.Sprint(g.End), "--execute"))
	}
	if out.WriteString(omitted(len(res.Groups))); res.groupsErr != nil {
		fmt.Fprintf(&out, "Not all consumer groups could be checked for offsets beyond the new end: %s\n", program.Printable(res.groupsErr.Error()))
	}
	return out.String()
}

func (res *result) lostText() (text string) {
	why, count := map[bool]terminal.Groups{true: {}, false: {}}, map[bool]int{}
	for _, p := range res.Lost {
		remedy, group := remedies[p.Reason], why[p.MayLead]
		if p.Detail != "" {
			remedy = program.Printable(p.Detail) + ". " + remedy
		}
		group.Add(remedy, p.id().String())
		count[p.MayLead]++
	}
	if n := count[false]; n > 0 {
		text = fmt.Sprintf("NO LEADER, and no log on node %d: %s. Another broker, which is down, had the last replica. If that one has lost its disk too:\n%s",
			res.Node, program.Count(n, "partition"), why[false])
	}
	if n := count[true]; n > 0 {
		text += fmt.Sprintf("DO NOT START NODE %d YET: A START WOULD LOSE %s. This broker had the last replica, and has no log now. "+
			"Kafka would let it lead, and delete the remote segments.\n%s", res.Node, strings.ToUpper(program.Count(n, "partition")), why[true])
	}
	return text
}
