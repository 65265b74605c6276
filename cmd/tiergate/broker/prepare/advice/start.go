// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package advice

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/output"
	"tiergate/internal/program"
)

func stepsToStart(o *outcome.Outcome) []shell.Step {
	var steps []shell.Step
	if o.GroupsErr != nil {
		steps = append(steps, openGroupsStep(o))
	}
	steps = append(steps, saveSteps(o)...)
	if o.FormatCommand != "" && !awaitsChecks(o) {
		steps = append(steps, formatStep(o))
	}
	switch {
	case o.Options.InPod:
	case awaitsChecks(o):
		steps = append(steps, checksFirstSteps(o)...)
	case o.WithoutQuorum && YieldsToVoter(o):
		steps = append(steps, yieldSteps(o)...)
	default:
		steps = append(steps, startStep(o))
	}
	steps = slices.Concat(keptLogSteps(o), steps, restoreFirstSteps(o), takeOverSteps(o), resetSteps(o))
	return append(steps, checkStep(o))
}

func formatStep(o *outcome.Outcome) shell.Step {
	return shell.Step{Do: shell.Format, Command: o.FormatCommand, Text: "A log directory is not formatted. " +
		"If its disk is not mounted, mount it and run this again. Otherwise format it, unless the broker's start script does:"}
}

func startStep(o *outcome.Outcome) shell.Step {
	start := shell.Step{Do: shell.Start, Nodes: []int32{o.Node}, Text: "Start the broker."}
	if stopped := o.Judgments.ToRestore().Stopped(); len(stopped) > 0 {
		start.Text = fmt.Sprintf("Start the broker, unless one with more records beyond remote storage has not had its turn yet. %s "+
			"Then go on with %s: run this command there, and do what it prints.", BeyondRemoteText(o), NodeNames(stopped))
	}
	if o.WithoutQuorum && !o.Outage.HasMetadataLog {
		start.Text += " START ONLY ONE NODE WITH A NEW DISK until the quorum is back, because two can elect each other, and lose all metadata. " +
			"If this node was the quorum's last leader, Kafka can crash here, so prefer another: see docs/quorum.md."
	}
	return start
}

// restoreFirstSteps are for the failure of a leader from which the broker is to copy a log that was set aside.
func restoreFirstSteps(o *outcome.Outcome) []shell.Step {
	emptied := o.Judgments.Where(func(j *outcome.Judgment) bool { return j.IsEndangered })
	if len(emptied) == 0 {
		return nil
	}
	leaders := nodesOf(emptied)
	step := shell.Step{Do: shell.Fallback, Nodes: leaders, Text: fmt.Sprintf(
		"Take this step ONLY IF %s IS LOST before this broker is in sync. BEFORE ANY ELECTION for %s, stop this broker, "+
			"and run this command with --restore, which uses the old logs.", strings.ToUpper(NodeNames(leaders)), Listed(emptied))}
	if !o.Options.InPod { // An annotation counts only during a hold.
		step.Flags = []string{"--restore"}
	}
	return []shell.Step{step}
}

// keptLogSteps are for a run that comes after that failure.
func keptLogSteps(o *outcome.Outcome) []shell.Step {
	emptied := o.Judgments.Where(func(j *outcome.Judgment) bool { return j.NeedsKeptLog })
	if len(emptied) == 0 || o.Options.InPod {
		return nil
	}
	return []shell.Step{{Do: shell.Fallback, Flags: []string{"--restore"}, Text: fmt.Sprintf(
		"Take this step ONLY IF NO OTHER BROKER CAN BRING BACK %s. Run this command with --restore, which uses the old logs, "+
			"and follow its steps instead of these.", Listed(emptied))}}
}

// openGroupsStep says what the run could not check. It cannot hold the broker back, whose start the coordinators may need.
func openGroupsStep(o *outcome.Outcome) shell.Step {
	text := "STILL OPEN: not all groups could be checked for offsets beyond the new end, where they would miss new records. "
	if !o.Options.InPod {
		text += "If the cause that is named above can pass, run this command again before the start. Otherwise keep the producers stopped. "
	}
	return shell.Step{
		Do: shell.After, Command: o.Kafka.Command("kafka-consumer-groups.sh", "--describe", "--all-groups"),
		Text: text + "When the partitions have leaders, reset each group whose CURRENT-OFFSET is above LOG-END-OFFSET in this list. " +
			"If a broker has led with an empty or short log, reset it with --to-earliest, because the log end would skip records:",
	}
}

func checkStep(o *outcome.Outcome) shell.Step {
	check := shell.Step{Do: shell.After, Text: "When the broker is in sync, check that it can read remote storage:", Command: CheckCommand(o)}
	if o.Options.InPod {
		check = shell.Step{Do: shell.After, Text: fmt.Sprintf("When the broker is in sync, \"tiergate replicas --node %d --read\" checks that it can "+
			"read remote storage.", o.Node)}
	}
	if len(o.Restored) > 0 {
		// On a newly formatted disk, Kafka may elect nobody. The broker then never gets in sync.
		check.Text = "If a partition stays without a leader, the check prints the next step for it. " + check.Text
	}
	if unprotected := o.Judgments.Unprotected(); len(unprotected) > 0 {
		check.Text = fmt.Sprintf("Repair %s without delay, because Kafka elects a preferred replica within five minutes. "+
			"One reassignment removes the damaged replica, and another adds it again. The following check prints both. ",
			Listed(unprotected)) + check.Text
	}
	if o.Options.Restore {
		check.Text = "Start the producers only when all brokers run, and you have done what the following check prints. " +
			"docs/after-recovery.md has the last steps for the whole cluster. " + check.Text
	}
	return check
}

// saveSteps say what to copy before the start. After a run with --protect, the broker starts without the operator.
func saveSteps(o *outcome.Outcome) []shell.Step {
	const (
		begin = "If you need the dropped records, first copy "
		place = " to a place outside the log directories. "
		names = "Partitions can have files of the same name, so keep the directories, as cp --parents does. "
		end   = "kafka-dump-log.sh can read the copies"
	)
	if o.Options.Protect || o.Options.InPod {
		return nil
	}
	var files []string
	directories := map[int32][]string{}
	for _, d := range o.Dropped {
		files = append(files, d.Files...)
		if len(d.Files) == 0 {
			directories[d.Node] = append(directories[d.Node], d.ID().String())
		}
	}

	var steps []shell.Step
	if len(files) > 0 {
		text := begin + "these files" + place + names + end + ":"
		steps = append(steps, shell.Step{Do: shell.Save, Nodes: []int32{o.Node}, Files: files, Text: text})
	}
	for _, node := range slices.Sorted(maps.Keys(directories)) {
		text := fmt.Sprintf("%sthe directories of %s on node %d%s.", begin, output.Listed(directories[node]), node, place+end)
		steps = append(steps, shell.Step{Do: shell.Save, Nodes: []int32{node}, Text: text})
	}
	return steps
}

const (
	quorumTool = "kafka-metadata-quorum.sh"
	// placeholderControllerLogin stands for a file of TLS and SASL settings for the controllers' listener.
	placeholderControllerLogin = "controller-client.properties"
)

// withQuorumSteps adds to the steps of a start what is still open before it, and what makes the node a voter after it.
func withQuorumSteps(o *outcome.Outcome, steps []shell.Step) []shell.Step {
	if o.HeldBack || len(steps) == 0 {
		return steps
	}
	// A pod starts by itself, so it has no such step.
	started := slices.IndexFunc(steps, func(s shell.Step) bool { return s.Do == shell.Start }) + 1
	if started == 0 && !o.Options.InPod {
		return steps
	}
	return slices.Concat(openSteps(o), steps[:started], joinSteps(o), steps[started:])
}

func openSteps(o *outcome.Outcome) []shell.Step {
	m := o.Membership
	var steps []shell.Step
	if m.Refusal != nil {
		steps = append(steps, shell.Step{Do: shell.Fix, Text: "The controllers have refused tiergate, so nothing was checked there. " +
			"If they refuse the broker too, it cannot start. Fix the login or the ACL that is named above."})
	}
	if m.Unknown {
		steps = append(steps, shell.Step{Do: shell.Fix, Text: fmt.Sprintf("No leader of the quorum has responded, so the voters are not checked. "+
			`If its disk gets a new directory id, node %d does not vote: see "A dynamic quorum" in docs/prepare.md.`, o.Node)})
	}
	if len(m.Servers) == 0 {
		return steps
	}

	setting := "controller.quorum.bootstrap.servers=" + strings.Join(m.Servers, ",")
	if m.SettingsFile == "" {
		return append(steps, shell.Step{Do: shell.Fix, Text: "Give the broker the setting " + program.Printable(setting) + "."})
	}
	return append(steps, shell.Step{
		Do: shell.Run, Text: "Name the other voters in the broker's settings, here and wherever that file comes from:",
		Command: shell.Line("printf", `\n%s\n`, setting) + " >> " + shell.Line(m.SettingsFile),
	})
}

func joinSteps(o *outcome.Outcome) []shell.Step {
	j := o.Membership.Join
	if j == nil {
		return nil
	}
	node := o.Node
	check := shell.Step{
		Do: shell.After, Command: o.Kafka.Command(quorumTool, "describe", "--status"),
		Text: fmt.Sprintf("REPLACE NO OTHER DISK until CurrentVoters has node %d, and CurrentObservers does not:", node),
	}
	if j.IsAutomatic {
		check.Text = fmt.Sprintf("Node %d makes itself a voter. %s", node, check.Text)
		return []shell.Step{check}
	}

	place := "on this machine"
	if o.Membership.SettingsFile == "" {
		place = "in the broker's container"
	}
	var login string
	if j.NeedsLogin {
		login = fmt.Sprintf("%s stands for a file with your TLS and SASL settings for the listener %s. ",
			placeholderControllerLogin, program.Printable(j.Listener))
	}
	if j.OldID == "" {
		text := fmt.Sprintf("If node %d is to vote, add it to the quorum when the broker runs. %sRun this %s:", node, login, place)
		return []shell.Step{{Do: shell.After, Text: text, Command: onNode(o) + " && " + addCommand(j, node)}, check}
	}
	text := fmt.Sprintf("When the broker runs, make node %d a voter again. %sRun both commands %s, and repeat one that times out. "+
		"VoterNotFoundException and DuplicateVoterException mean that a command has worked already:",
		node, login, place)
	return []shell.Step{
		{Do: shell.After, Text: text, Command: unlessVoting(o, removeCommand(j, node))},
		{Do: shell.After, Text: text, Command: unlessVoting(o, addCommand(j, node))},
		check,
	}
}

// unlessVoting lets a command run only if the node's disk is seen to have another id than the voter. A format with
// --initial-controllers can keep the old id, and the removal would then cost a voter.
func unlessVoting(o *outcome.Outcome, line string) string {
	readID := shell.Line("grep", "^directory.id=", o.MetaFile)
	isOld := `[ "$id" = ` + shell.Line("directory.id="+o.Membership.Join.OldID) + " ]"
	return fmt.Sprintf("%s && id=$(%s) && { %s || %s; }", onNode(o), readID, isOld, line)
}

// quorumCommand calls the tool at the controllers. A broker of Kafka 4.1 passes a change of the voters on to the leader that
// it knew last, which may be the wiped node, and the change fails with NOT_LEADER_OR_FOLLOWER.
func quorumCommand(j *outcome.Join, args ...string) string {
	return shell.Line(append([]string{quorumTool, "--bootstrap-controller", strings.Join(j.Others, ",")}, args...)...)
}

func removeCommand(j *outcome.Join, node int32) string {
	var login []string
	if j.NeedsLogin {
		login = []string{"--command-config", placeholderControllerLogin}
	}
	return quorumCommand(j, append(login, "remove-controller", fmt.Sprint("--controller-id=", node), "--controller-directory-id="+j.OldID)...)
}

// addCommand writes the tool's file, which must have both the node's settings and the login of a client. The broker's
// own file has no such login, and lacks what variables and overrides set. Source: MetadataQuorumCommand.
func addCommand(j *outcome.Join, node int32) string {
	line := shell.Line("printf", `%s\n`, fmt.Sprint("node.id=", node), "process.roles=controller", "metadata.log.dir="+j.Dir,
		"controller.listener.names="+j.Listener, "listeners="+j.Listener+"://"+j.Address)
	if j.NeedsLogin {
		line += " | " + shell.Line("cat", "-", placeholderControllerLogin)
	}
	return line + " | " + quorumCommand(j, "--command-config", "/dev/stdin", "add-controller")
}
