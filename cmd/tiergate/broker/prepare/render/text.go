// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package render words the outcome of `tiergate prepare` for people. Its functions read only their arguments.
package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/broker/policy"
	"tiergate/cmd/tiergate/broker/prepare/advice"
	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/proxy/replica"
	"tiergate/upstream/survey"
)

// MaxRows bounds a list that people read. --json has all of it.
const MaxRows = 200

// doubtSentences explain the states for which this command does not use survey.State.Sentence.
var doubtSentences = map[string]string{
	string(survey.Unreadable): "the broker CANNOT READ it from remote storage: see its log",
	outcome.Canceled:          "its reassignment was canceled",
	outcome.TopicDeleted:      "its topic was deleted",
	outcome.WrongTopic:        "its topic was deleted and created again, and the broker has opened the old directory: restart the broker",
}

// Text is the result for people. What holds the broker back comes first, since a termination message may be cut short.
func Text(o *outcome.Outcome, steps []shell.Step, size output.Size) string {
	problems := holdText(o) + latchText(o) + strangerText(o) + warningsText(o) + keptLogsText(o) + unprotectedText(o) +
		droppedText(o) + notComparedText(o)
	next := Steps(o, steps) + Release(o)
	details := quorumText(o) + membershipText(o) + restoredText(o) + localLogsText(o) + changesText(o)
	switch {
	case o.DryRun && len(o.Plan) > 0:
		details = earlierText(o) + policy.PlanText(o.Node, o.Plan, size, Sentence) + details
	case len(o.Plan) > 0 && o.InSync == nil:
		details = earlierText(o) + Prepared(o) + details
	}
	details += orderText(o)
	if o.DryRun && len(o.Plan) == 0 && problems+details != "" {
		details += "Nothing was changed.\n"
	}
	isIdle := len(o.Plan) == 0 && problems+details == ""
	switch {
	case isIdle && o.End == outcome.EndComplete && o.Lacking > 0:
		return fmt.Sprintf("Nothing to do: node %d has its disk, and Kafka will create %s.\n",
			o.Node, program.Count(o.Lacking, "new replica")) + uncomparedText(o)
	case isIdle && o.End == outcome.EndComplete && (!o.Options.Restore || len(o.Judgments) == 0):
		return nothingText(o) + uncomparedText(o)
	case o.Options.HasPlan && !o.DryRun:
		return details + arrivalText(o, shell.Indent+advice.CheckCommand(o)+"\n")
	case o.HeldBack && o.Options.InPod:
		return holdText(o) + strangerText(o) + next + warningsText(o) + details
	case o.HeldBack && details != "":
		return fmt.Sprintf("Node %d is HELD BACK. The reason and the next steps are at the end.\n", o.Node) +
			details + problems + next
	case o.Finished || o.HeldBack || o.Unlatched || o.IsStranger:
		return details + problems + next
	case o.Options.Protect && (isIdle || !o.Connected):
		return details // The error says the rest.
	}
	return details + problems + "The run did not finish. Each partition directory is whole or absent, and another run does the rest.\n"
}

// earlierText counts the directories of an earlier run, so that a repeated run does not read as if nothing was saved.
func earlierText(o *outcome.Outcome) string {
	if o.PreparedEarlier == 0 {
		return ""
	}
	return fmt.Sprintf("An earlier run has prepared %s.\n", program.Count(o.PreparedEarlier, "replica"))
}

// uncomparedText admits that logs without a leader were trusted, as is normal while a whole cluster starts.
func uncomparedText(o *outcome.Outcome) string {
	trusted := o.Judgments.Where(func(j *outcome.Judgment) bool {
		return j.State == recovery.Unverified || j.Facts.MayLead() && j.Facts.Remote.Knowledge < recovery.NoSegments
	})
	if len(trusted) == 0 {
		return ""
	}
	return fmt.Sprintf("%s without a leader could not be compared with remote storage, whose metadata is not available.\n",
		program.Count(len(trusted), "log"))
}

// CountDirectories is program.Count for a noun whose plural is not regular. adjective is empty, or ends with a space.
func CountDirectories(n int, adjective string) string {
	if n == 1 {
		return "1 " + adjective + "directory"
	}
	return fmt.Sprintf("%d %sdirectories", n, adjective)
}

func nothingText(o *outcome.Outcome) string {
	switch {
	case o.Options.HasPlan:
		return fmt.Sprintf("Nothing to do: the plan brings no new replica to node %d.\n", o.Node)
	case o.Replicas == 0:
		return fmt.Sprintf("Nothing to do: node %d has no replicas. Start it, and then use --plan before a reassignment.\n", o.Node)
	}
	return fmt.Sprintf("Nothing to do: node %d has a directory for each replica (%d).\n", o.Node, o.Replicas)
}

// Prepared counts the prepared replicas, and says why the others are left to Kafka.
func Prepared(o *outcome.Outcome) string {
	text := fmt.Sprintf("Node %d: %s prepared", o.Node, program.Count(len(o.Prepared), "replica"))
	if n := len(slices.DeleteFunc(slices.Clone(o.Prepared), func(p outcome.Prepared) bool { return !p.Replaced })); n > 0 {
		text += fmt.Sprintf(", %d in place of an old log", n)
	}
	if o.SavedBytes > 0 {
		text += fmt.Sprintf(". That saves about %s", output.Bytes(o.SavedBytes))
	}
	if o.CopiedBytes != nil {
		text += fmt.Sprintf(". About %s remain to copy", output.Bytes(*o.CopiedBytes))
	}
	text += ".\n"
	if len(o.NotPrepared) == 0 {
		return text
	}
	var why output.Groups
	for _, p := range o.NotPrepared {
		why.Add(Sentence(p.Reason), p.ID().String())
	}
	return text + fmt.Sprintf("%s left to Kafka:\n%s", program.Count(len(o.NotPrepared), "replica"), why)
}

func arrivalText(o *outcome.Outcome, check string) string {
	var out strings.Builder
	if o.InSync != nil {
		fmt.Fprintf(&out, "Node %d has %d of %s in sync, after %.1f s.\n",
			o.Node, *o.InSync, program.Count(o.Replicas, "new replica"), o.Seconds)
	}
	if n := len(o.Removed); n > 0 {
		fmt.Fprintf(&out, "Removed %s.\n", CountDirectories(n, "unused "))
	}
	var why output.Groups
	for _, d := range o.Doubts {
		why.Add(cmp.Or(doubtSentences[d.State], survey.State(d.State).Sentence()), d.ID().String())
	}
	switch {
	case len(o.Doubts) > 0:
		fmt.Fprintf(&out, "NOT VERIFIED, %s:\n%sThis shows their state:\n%s", program.Count(len(o.Doubts), "replica"), why, check)
	case o.End != outcome.EndComplete:
		out.WriteString("The run ended before it had verified the replicas. This verifies those that are in sync:\n" + check)
	case o.RemoteRead:
		out.WriteString("They are intact, and the broker has read a sample of them from remote storage.\n")
	default:
		out.WriteString("None of them has records that are only in remote storage.\n")
	}
	return out.String()
}

// Steps returns the numbered steps.
func Steps(o *outcome.Outcome, steps []shell.Step) string {
	below := func(s shell.Step) string {
		if s.Do == shell.Choose || o.Options.InPod && (s.Do == shell.Again || s.Do == shell.Fallback) {
			return flagsText(o, s.Flags)
		}
		if s.Do == shell.Again {
			return commandText(o, s.Flags)
		}
		return filesText(s.Files)
	}
	text := shell.Printer{Below: below}.Text(withFewFallbacks(steps)) // The display wraps the whole result.
	hasCommands := slices.ContainsFunc(steps, func(s shell.Step) bool { return s.Command != "" })
	if hasCommands && o.Kafka.CommandConfig != o.Options.CommandConfig {
		text += "client.properties stands for a file with your TLS and SASL settings for that listener.\n"
	}
	return text
}

// commandText returns the next run in full. --json leaves it out, since a script that runs every command must not
// confirm --checked.
func commandText(o *outcome.Outcome, flags []string) string {
	if len(o.Options.Command) == 0 {
		return ""
	}
	return Command(slices.Concat(o.Options.Command, flags)...)
}

// Release returns the ways out of a hold. Beside the steps of a restore they look like one more step, so there they
// are printed only on request. A pod cannot make that request.
func Release(o *outcome.Outcome) (text string) {
	isRestore := o.Options.Restore || len(o.Judgments.Holding(outcome.NotRequested)) > 0
	switch {
	case o.Release == nil, o.Options.InPod, o.IsStranger, o.Latched && o.DryRun && !o.Options.Restore:
	case o.Latched:
		return "To see the ways to give the restore up, which can lose records, use --dry-run without --restore and --checked.\n"
	case isRestore:
		return "\"tiergate prepare --help\" says how to start the broker without a restore, which can lose records.\n"
	}
	if s := o.Release; s != nil {
		text = s.Text + "\n" + flagsText(o, s.Flags)
	}
	if s := o.Undo; s != nil && !o.Options.InPod {
		text += s.Text + "\n" + shell.Indent + s.Command + "\n"
	}
	return text
}

func flagsText(o *outcome.Outcome, flags []string) (text string) {
	for _, flag := range flags {
		if o.Options.InPod {
			text += give(o.Pod, flag)
		} else {
			text += Command(flag)
		}
	}
	return text
}

// give returns the line that gives a flag to the container.
func give(p outcome.Pod, flag string) string {
	name, variable, value := advice.SplitFlag(flag)
	if !slices.Contains(p.Annotated, variable) {
		return shell.Indent + program.Printable(variable+"="+value) + " (as a variable of this container)\n"
	}
	return Command("kubectl", "-n", p.Namespace, "annotate", "pod", p.Name, "--overwrite", "tiergate/"+name+"="+value)
}

// withFewFallbacks returns the steps for the text. The fallbacks are rarely needed, and there can be one for each group
// in each partition. So the text has only MaxRows of them, and a note on the others.
func withFewFallbacks(steps []shell.Step) []shell.Step {
	isFallback := func(s shell.Step) bool { return s.Do == shell.Fallback && s.Note != "" } // Only resets have notes.
	first := slices.IndexFunc(steps, isFallback)
	others := slices.DeleteFunc(slices.Clone(steps), isFallback)
	omitted := len(steps) - len(others) - MaxRows
	if omitted <= 0 {
		return steps
	}
	shown := steps[first : first+MaxRows] // Package advice puts them next to each other.
	rest := shell.Step{
		Text: shown[MaxRows-1].Text,
		Note: fmt.Sprintf("... and %s. To get all, run this command with --json BEFORE you start the broker.", program.Count(omitted, "more reset")),
	}
	return slices.Concat(others[:first], shown, []shell.Step{rest}, others[first:])
}

// Command returns a command as an indented line of the output.
func Command(words ...string) string { return shell.Indent + shell.Line(words...) + "\n" }

var sentences = map[policy.Reason]string{
	outcome.NoLeader:                                   "it has no leader",
	outcome.LeaderDamaged:                              "its leader lacks the leader epochs of the remote log; \"tiergate replicas\" shows the repair",
	outcome.OnlyProtected:                              "with --protect, a replica skips only if --topic selects its topic",
	outcome.KeptLocal:                                  "--keep-local keeps all that it would copy",
	outcome.MayLead:                                    "Kafka may elect this replica, so its log stays",
	outcome.HasPartitionDir:                            "the broker has a directory for it",
	outcome.NotWritten:                                 "the run ended before its directory was written",
	outcome.NoLogDirChoice:                             "the broker did not accept a log directory for it",
	outcome.NotUploaded:                                "remote storage lacks records that the leader reports as uploaded; \"tiergate replicas\" shows the repair",
	outcome.DivergedSegment:                            "a remote segment has records that an unclean election has lost, and the replica would deliver them",
	outcome.MetadataUnread:                             "__remote_log_metadata could not be read, so it is not known what remote storage has",
	policy.Reason(replica.MetadataDenied.String()):     "__remote_log_metadata cannot be checked; grant READ on it to the principal",
	policy.Reason(replica.AbortedTransaction.String()): "the replica would start inside an aborted transaction",
	policy.Reason(replica.LaggingReplica.String()):     "another replica is down or still copying, so a full copy is the safe choice",
}

// Sentence says why a replica is left to Kafka.
func Sentence(why policy.Reason) string { return cmp.Or(sentences[why], why.Sentence()) }

// filesText lists the files of a step.
func filesText(files []string) (text string) {
	for _, file := range files[:min(len(files), MaxRows)] {
		text += Command(file)
	}
	return text + omittedText(len(files))
}

// tableText returns a table whose first line has the headings.
func tableText(lines [][]string) string {
	text, _ := output.Size{}.Fit(output.Table{Lines: lines[:min(len(lines), MaxRows+1)], Numbers: 1})
	return text + omittedText(len(lines)-1)
}

// omittedText ends a list that was cut after MaxRows.
func omittedText(rows int) string {
	if rows <= MaxRows {
		return ""
	}
	return fmt.Sprintf("... and %d more; --json has all\n", rows-MaxRows)
}
