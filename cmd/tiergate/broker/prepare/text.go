// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/upstream/survey"
)

// maxRows bounds a list that people read. --json has all of it.
const maxRows = 200

// doubtSentences explain the states for which this command does not use survey.State.Sentence.
var doubtSentences = map[string]string{
	string(survey.Unreadable): "the broker CANNOT READ it from remote storage: see its log",
	canceled:                  "its reassignment was canceled",
	topicDeleted:              "its topic was deleted",
	wrongTopic:                "its topic was deleted and created again, and the broker has opened the old directory: restart the broker",
}

// text is the result for people. What holds the broker back comes first, since a termination message may be cut short.
func (r *report) text(plan []policy.Planned) string {
	res := r.result
	problems := r.holdText() + r.latchText() + r.strangerText() + r.warningsText() + res.droppedText() + res.notComparedText()
	steps := r.stepsText() + r.releaseText()
	details := r.quorumText() + r.membershipText() + res.restoredText() + r.localLogsText() + r.changesText()
	switch {
	case res.DryRun && len(plan) > 0:
		details = r.earlierText() + policy.PlanText(res.Node, plan, r.size, sentence) + details
	case len(plan) > 0 && res.InSync == nil:
		details = r.earlierText() + res.preparedText() + details
	}
	details += r.orderText()
	if res.DryRun && len(plan) == 0 && problems+details != "" {
		details += "Nothing was changed.\n"
	}
	isIdle := len(plan) == 0 && problems+details == ""
	switch {
	case isIdle && res.End == endComplete && r.lacking > 0:
		return fmt.Sprintf("Nothing to do: node %d has its disk, and Kafka will create %s.\n",
			res.Node, program.Count(r.lacking, "new replica")) + r.uncomparedText()
	case isIdle && res.End == endComplete && (!r.options.Restore || len(r.judgments) == 0):
		return res.nothingText(r.options) + r.uncomparedText()
	case len(r.options.Plan) > 0 && !res.DryRun:
		return details + res.arrivalText(commandIndent+r.checkCommand()+"\n")
	case res.HeldBack && r.options.inPod():
		return r.holdText() + steps + r.strangerText() + r.warningsText() + details
	case res.HeldBack && details != "":
		return fmt.Sprintf("Node %d is HELD BACK. The reason and the next steps are at the end.\n", res.Node) +
			details + problems + steps
	case res.finished || res.HeldBack || res.unlatched:
		return details + problems + steps
	case r.options.Protect && (isIdle || !r.connected):
		return details // The error says the rest.
	}
	return details + problems + "The run did not finish. Each partition directory is whole or absent, and another run does the rest.\n"
}

// earlierText counts the directories of an earlier run, so that a repeated run does not read as if nothing was saved.
func (r *report) earlierText() string {
	if r.preparedEarlier == 0 {
		return ""
	}
	return fmt.Sprintf("An earlier run has prepared %s.\n", program.Count(r.preparedEarlier, "replica"))
}

// uncomparedText admits that logs without a leader were trusted, as is normal while a whole cluster starts.
func (r *report) uncomparedText() string {
	trusted := r.where(func(j *judgment) bool {
		return j.State == recovery.Unverified || j.facts.MayLead() && j.facts.Remote.Knowledge < recovery.NoSegments
	})
	if len(trusted) == 0 {
		return ""
	}
	return fmt.Sprintf("%s without a leader could not be compared with remote storage, whose metadata is not available.\n",
		program.Count(len(trusted), "log"))
}

// countDirectories is program.Count for a noun whose plural is not regular. adjective is empty, or ends with a space.
func countDirectories(n int, adjective string) string {
	if n == 1 {
		return "1 " + adjective + "directory"
	}
	return fmt.Sprintf("%d %sdirectories", n, adjective)
}

func (res *result) nothingText(o *Options) string {
	switch {
	case len(o.Plan) > 0:
		return fmt.Sprintf("Nothing to do: the plan brings no new replica to node %d.\n", res.Node)
	case res.Replicas == 0:
		return fmt.Sprintf("Nothing to do: node %d has no replicas. Start it, and then use --plan before a reassignment.\n", res.Node)
	}
	return fmt.Sprintf("Nothing to do: node %d has a directory for each replica (%d).\n", res.Node, res.Replicas)
}

func (res *result) preparedText() string {
	text := fmt.Sprintf("Node %d: %s prepared", res.Node, program.Count(len(res.Prepared), "replica"))
	if n := len(slices.DeleteFunc(slices.Clone(res.Prepared), func(p prepared) bool { return !p.Replaced })); n > 0 {
		text += fmt.Sprintf(", %d in place of an old log", n)
	}
	if res.SavedBytes > 0 {
		text += fmt.Sprintf(". That saves about %s", output.Bytes(res.SavedBytes))
	}
	if res.CopiedBytes != nil {
		text += fmt.Sprintf(". About %s remain to copy", output.Bytes(*res.CopiedBytes))
	}
	text += ".\n"
	if len(res.NotPrepared) == 0 {
		return text
	}
	var why output.Groups
	for _, p := range res.NotPrepared {
		why.Add(sentence(p.Reason), p.id().String())
	}
	return text + fmt.Sprintf("%s left to Kafka:\n%s", program.Count(len(res.NotPrepared), "replica"), why)
}

func (res *result) arrivalText(check string) string {
	var out strings.Builder
	if res.InSync != nil {
		fmt.Fprintf(&out, "Node %d has %d of %s in sync, after %.1f s.\n",
			res.Node, *res.InSync, program.Count(res.Replicas, "new replica"), res.Seconds)
	}
	if n := len(res.Removed); n > 0 {
		fmt.Fprintf(&out, "Removed %s.\n", countDirectories(n, "unused "))
	}
	var why output.Groups
	for _, d := range res.Doubts {
		why.Add(cmp.Or(doubtSentences[d.State], survey.State(d.State).Sentence()), d.id().String())
	}
	switch {
	case len(res.Doubts) > 0:
		fmt.Fprintf(&out, "NOT VERIFIED, %s:\n%sThis shows their state:\n%s", program.Count(len(res.Doubts), "replica"), why, check)
	case res.End != endComplete:
		out.WriteString("The run ended before it had verified the replicas. This verifies those that are in sync:\n" + check)
	case res.RemoteRead:
		out.WriteString("They are intact, and the broker has read a sample of them from remote storage.\n")
	default:
		out.WriteString("None of them has records that are only in remote storage.\n")
	}
	return out.String()
}
