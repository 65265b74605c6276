// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/broker/placement"
	"tiergate/cmd/tiergate/shell"
)

// A hold must not wait for something that it prevents. A node that is held back may be the controller that the quorum
// lacks, or the broker that the other runs need. These steps end that circle. A node that starts as a controller only
// opens no partition and does not register as a broker, so its start changes no log and no claim to lead.

// outage is what the steps need to know while the quorum or all brokers are down.
type outage struct {
	// noLeader means that the controllers were asked, and seem to have no leader.
	noLeader bool
	// isController means that the node has both roles. A new disk in a dynamic quorum may vote only once it is formatted.
	isController, mayVote, isDynamic bool
	// hasMetadataLog means that the node has not lost its copy of the cluster's metadata.
	hasMetadataLog bool
	// nextVoter is placement.Quorum.Next.
	nextVoter int32
	// command starts the node as a controller only. It is empty if a container's script starts the node.
	command string
}

func (s *site) outage() outage {
	q := cmp.Or(s.checkedQuorum, s.quorum)
	nextVoter := int32(-1)
	if q != nil {
		nextVoter = q.Next()
	}
	return outage{
		noLeader: s.lacksLeader(q), nextVoter: nextVoter, isController: s.broker.IsController(),
		mayVote: s.broker.IsController() && !s.lacksDirectoryID(), isDynamic: s.broker.HasDynamicQuorum(),
		hasMetadataLog: s.dirs.HasMetadataLog(), command: s.controllerCommand(),
	}
}

// lacksLeader reports whether the quorum is down. A node that is only a broker may simply be unable to reach it.
func (s *site) lacksLeader(q *placement.Quorum) bool {
	return q != nil && !q.Active && (q.Responding > 0 || s.broker.IsController())
}

// needsQuorum reports whether a hold can end only through a controller. The other holds end by a flag or by a run on another node.
func (r *report) needsQuorum() bool {
	return !r.judged || len(r.holding(
		longerReplica, uncleanElection, unknownReplica, metadataOffline, metadataStalled, metadataDenied, noConfig)) > 0
}

// regainsQuorum reports whether the steps must bring the quorum back.
func (r *report) regainsQuorum() bool { return r.outage.noLeader && r.needsQuorum() }

// withQuorum surrounds steps with those that bring the quorum back for them. The urgent ones must take effect before the
// stopped brokers are fenced.
func (r *report) withQuorum(urgent, later []shell.Step) []shell.Step {
	const lead = "No leader of the controllers has responded, and this hold cannot end without one. "
	o := r.outage
	steps := slices.Concat(urgent, later)
	switch {
	case !r.regainsQuorum():
		return steps
	case r.options.inPod() && o.isController:
		return slices.Concat([]shell.Step{{Do: shell.Fix, Text: lead + "Let another controller's pod start, first one that has its volume. " +
			"If all are held back, use the last command for only one pod, if possible one that has its volume."}}, steps)
	case r.options.inPod():
		return slices.Concat([]shell.Step{{Do: shell.Fix, Text: lead + "Let the controllers' pods start."}}, steps)
	case !o.mayVote, !o.hasMetadataLog && !r.connected:
		return slices.Concat([]shell.Step{{Do: shell.Fix, Text: lead + "Start the stopped controllers that still have their disks. " +
			"If one of them is a broker too, run tiergate prepare there, and do what it prints. If none has its disk, see docs/quorum.md."}}, steps)
	}

	var before []shell.Step
	controller := r.controllerStep(lead)
	if !o.hasMetadataLog {
		before = append(before, r.intactFirstStep(lead))
		controller = r.controllerStep("")
	}
	// A controller, too, starts only if every log directory is formatted.
	if r.formatCommand != "" {
		before = append(before, r.formatStep())
	}
	before = append(before, controller)
	before = append(before, urgent...)
	if r.connected {
		before = append(before, shell.Step{Do: shell.Wait, Text: "When the controller has started, wait a minute, so that the stopped brokers are fenced."})
	}
	self := []int32{r.result.Node}
	stop := fmt.Sprintf("Stop the controller on %s again, and give the other controllers 15 seconds to notice.", nodeNames(self))
	return slices.Concat(before, later, []shell.Step{{Do: shell.Stop, Nodes: self, Text: stop}})
}

// yieldsToVoter reports whether the node has a new disk, and another voter is to bring the quorum back.
func (r *report) yieldsToVoter() bool {
	o := r.outage
	return o.noLeader && o.isController && !o.hasMetadataLog && o.nextVoter >= 0 && o.nextVoter != r.result.Node
}

// yieldSteps take the place of a start. A run cannot see the other disk, so it cannot tell whether that node can start.
func (r *report) yieldSteps() []shell.Step {
	other := r.outage.nextVoter
	text := fmt.Sprintf("LEAVE THIS NODE STOPPED FOR NOW, because two voters with new disks can elect each other, and lose all metadata. "+
		"Run this command on node %d, and do what it prints. Only if node %[1]d cannot start, keep it stopped, and start this node instead.", other)
	return []shell.Step{
		{Do: shell.Prepare, Nodes: []int32{other}, Text: text},
		{Do: shell.Again, Text: fmt.Sprintf("When node %d runs, run this command again.", other)},
	}
}

// intactFirstStep prefers an intact controller: a running one may lack the latest changes, and a new disk would vote for it.
func (r *report) intactFirstStep(lead string) shell.Step {
	text := lead + "IF A STOPPED CONTROLLER STILL HAS ITS DISK, run tiergate prepare there, and follow its steps instead. " +
		"This node's disk is new, so with its vote the quorum can forget its latest changes. Never start two controllers with new disks."
	if r.yieldsToVoter() {
		text += fmt.Sprintf(" If the disk of node %d is new too, follow its steps instead.", r.outage.nextVoter)
	}
	if r.outage.isDynamic {
		text += " This node can vote only if its format has kept the voter's directory id: see docs/quorum.md."
	}
	return shell.Step{Do: shell.Fix, Text: text}
}

func (r *report) controllerStep(lead string) shell.Step {
	text := lead + fmt.Sprintf("Start node %d AS A CONTROLLER ONLY, which touches no partition. "+
		"If the quorum needs yet another node, tiergate prepare prints the same step there. ", r.result.Node)
	var commands []string
	if files := r.result.latchFiles; len(files) > 0 {
		// This latch would stop the controller too. Those in the log directories still stop the broker.
		commands = append(commands, "rm -f "+shell.Line(files...))
	}
	if r.outage.command == "" {
		text += "Give it process.roles=controller, and leave only the controller's listeners in listeners."
		if len(commands) > 0 {
			text += " Before that start, run:"
		}
	} else {
		text += "Run this in another terminal, with the broker's user, variables and overrides, and leave it running:"
		commands = append(commands, r.outage.command)
	}
	return shell.Step{Do: shell.Controller, Nodes: []int32{r.result.Node}, Text: text, Command: r.guarded(commands)}
}

// guarded returns one line that ends at the first failure, and does nothing on another node.
func (r *report) guarded(commands []string) string {
	if len(commands) == 0 {
		return ""
	}
	return r.guard + " && " + strings.Join(commands, " && ")
}

// stepsWithoutBroker are for a hold that the run could not check again.
func (r *report) stepsWithoutBroker() []shell.Step {
	text := "No broker has responded, and only a run that reaches one can check this disk. If a broker runs, correct -b or the login. " +
		"Otherwise start a broker whose disk was neither wiped nor rolled back. " +
		"If every such broker is held back, take the one that has reported the most records beyond remote storage, " +
		"and end its hold with the last command of its output."
	if r.options.inPod() {
		text = "If no broker runs, let a pod start that has its volume. If all of those are held back, use the last command for one of them."
		return []shell.Step{{Do: shell.Fix, Text: text}}
	}
	return slices.Concat(r.withQuorum(nil, []shell.Step{{Do: shell.Fix, Text: text}}), r.againSteps())
}

// areLastBrokers reports whether no broker would respond to tiergate after a stop of these nodes.
func (r *report) areLastBrokers(nodes []int32) bool {
	return !slices.ContainsFunc(r.running, func(node int32) bool { return !slices.Contains(nodes, node) })
}
