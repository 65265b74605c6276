// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/program"
)

const (
	quorumTool = "kafka-metadata-quorum.sh"
	// placeholderControllerLogin is placeholderLogin for the controllers' listener.
	placeholderControllerLogin = "controller-client.properties"
)

func refusalText(refusal error) string {
	return fmt.Sprintf("%v. Until that is fixed, --protect cannot hold back a new disk while no broker responds.", refusal)
}

// membershipText says what is wrong between the node and the controllers, also where no steps follow.
func (r *report) membershipText() string {
	var text string
	// Elsewhere a note has said it, but a termination message has no notes.
	if refusal := r.membership.refusal; refusal != nil && r.options.inPod() {
		text = program.Printable(refusalText(refusal)) + "\n"
	}
	if len(r.membership.servers) > 0 {
		text += "The broker's settings name no other controller that responds, so a new disk does not find the quorum.\n"
	}
	switch j := r.membership.join; {
	case j == nil:
	case j.oldID == "":
		text += fmt.Sprintf("Node %d is a controller, but not a voter of the quorum.\n", r.result.Node)
	default:
		text += fmt.Sprintf("The quorum knows node %d by the directory id %s of an earlier disk. With another id, the node does not vote.\n",
			r.result.Node, j.oldID)
	}
	return text
}

// withQuorumSteps adds to the steps of a start what is still open before it, and what makes the node a voter after it.
func (r *report) withQuorumSteps(steps []shell.Step) []shell.Step {
	if r.result.HeldBack || len(steps) == 0 {
		return steps
	}
	// A pod starts by itself, so it has no such step.
	started := slices.IndexFunc(steps, func(s shell.Step) bool { return s.Do == shell.Start }) + 1
	if started == 0 && !r.options.inPod() {
		return steps
	}
	return slices.Concat(r.openSteps(), steps[:started], r.joinSteps(), steps[started:])
}

func (r *report) openSteps() []shell.Step {
	m := r.membership
	var steps []shell.Step
	if m.refusal != nil {
		steps = append(steps, shell.Step{Do: shell.Fix, Text: "The controllers have refused tiergate, so nothing was checked there. " +
			"If they refuse the broker too, it cannot start. Fix the login or the ACL that is named above."})
	}
	if m.unknown {
		steps = append(steps, shell.Step{Do: shell.Fix, Text: fmt.Sprintf("No leader of the quorum has responded, so the voters are not checked. "+
			`If its disk gets a new directory id, node %d does not vote: see "A dynamic quorum" in docs/prepare.md.`, r.result.Node)})
	}
	if len(m.servers) == 0 {
		return steps
	}

	setting := "controller.quorum.bootstrap.servers=" + strings.Join(m.servers, ",")
	if m.settingsFile == "" {
		return append(steps, shell.Step{Do: shell.Fix, Text: "Give the broker the setting " + program.Printable(setting) + "."})
	}
	return append(steps, shell.Step{
		Do: shell.Run, Text: "Name the other voters in the broker's settings, here and wherever that file comes from:",
		Command: shell.Line("printf", `\n%s\n`, setting) + " >> " + shell.Line(m.settingsFile),
	})
}

func (r *report) joinSteps() []shell.Step {
	j := r.membership.join
	if j == nil {
		return nil
	}
	node := r.result.Node
	check := shell.Step{
		Do: shell.After, Command: r.kafka.Command(quorumTool, "describe", "--status"),
		Text: fmt.Sprintf("REPLACE NO OTHER DISK until CurrentVoters has node %d, and CurrentObservers does not:", node),
	}
	if j.isAutomatic {
		check.Text = fmt.Sprintf("Node %d makes itself a voter. %s", node, check.Text)
		return []shell.Step{check}
	}

	place := "on this machine"
	if r.membership.settingsFile == "" {
		place = "in the broker's container"
	}
	var login string
	if j.needsLogin {
		login = fmt.Sprintf("%s stands for a file with your TLS and SASL settings for the listener %s. ",
			placeholderControllerLogin, program.Printable(j.listener))
	}
	if j.oldID == "" {
		text := fmt.Sprintf("If node %d is to vote, add it to the quorum when the broker runs. %sRun this %s:", node, login, place)
		return []shell.Step{{Do: shell.After, Text: text, Command: onNode(node, j.dir) + " && " + j.addCommand(node)}, check}
	}
	text := fmt.Sprintf("When the broker runs, make node %d a voter again. %sRun both commands %s, and repeat one that times out. "+
		"VoterNotFoundException and DuplicateVoterException mean that a command has worked already:",
		node, login, place)
	return []shell.Step{
		{Do: shell.After, Text: text, Command: j.unlessVoting(node, j.removeCommand(node))},
		{Do: shell.After, Text: text, Command: j.unlessVoting(node, j.addCommand(node))},
		check,
	}
}

// unlessVoting lets a command run only if the node's disk is seen to have another id than the voter. A format with
// --initial-controllers can keep the old id, and the removal would then cost a voter.
func (j *join) unlessVoting(node int32, line string) string {
	readID := shell.Line("grep", "^directory.id=", metaFile(j.dir))
	isOld := `[ "$id" = ` + shell.Line("directory.id="+j.oldID) + " ]"
	return fmt.Sprintf("%s && id=$(%s) && { %s || %s; }", onNode(node, j.dir), readID, isOld, line)
}

// command calls the tool at the controllers. A broker of Kafka 4.1 passes a change of the voters on to the leader that
// it knew last, which may be the wiped node, and the change fails with NOT_LEADER_OR_FOLLOWER.
func (j *join) command(args ...string) string {
	return shell.Line(append([]string{quorumTool, "--bootstrap-controller", strings.Join(j.others, ",")}, args...)...)
}

func (j *join) removeCommand(node int32) string {
	var login []string
	if j.needsLogin {
		login = []string{"--command-config", placeholderControllerLogin}
	}
	return j.command(append(login, "remove-controller", fmt.Sprint("--controller-id=", node), "--controller-directory-id="+j.oldID)...)
}

// addCommand writes the tool's file, which must have both the node's settings and the login of a client. The broker's
// own file has no such login, and lacks what variables and overrides set. Source: MetadataQuorumCommand.
func (j *join) addCommand(node int32) string {
	line := shell.Line("printf", `%s\n`, fmt.Sprint("node.id=", node), "process.roles=controller", "metadata.log.dir="+j.dir,
		"controller.listener.names="+j.listener, "listeners="+j.listener+"://"+j.address)
	if j.needsLogin {
		line += " | " + shell.Line("cat", "-", placeholderControllerLogin)
	}
	return line + " | " + j.command("--command-config", "/dev/stdin", "add-controller")
}
