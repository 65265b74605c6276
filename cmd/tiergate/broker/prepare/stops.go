// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"maps"
	"slices"

	"tiergate/cmd/tiergate/shell"
)

// This file has the steps that concern running brokers: their elections, and their stops.

// electionsPerCommand keeps a command below the length that a shell accepts as one argument.
const electionsPerCommand = 200

// electionSteps elect the running replicas that have most records. An unclean election takes the first live replica of
// the assignment, so the running replicas in front of the right one are stopped for it.
func (r *report) electionSteps() []shell.Step {
	type election struct {
		inFront    []int32
		winners    []int32
		partitions judgments
	}
	elections := map[string]*election{}
	longer := r.holding(longerReplica)
	for _, j := range longer {
		inFront := j.runningInFront()
		key := nodeList(inFront)
		if elections[key] == nil {
			elections[key] = &election{inFront: shell.SortedNodes(inFront)}
		}
		elections[key].winners = append(elections[key].winners, j.Nodes[0])
		elections[key].partitions = append(elections[key].partitions, j)
	}
	var steps []shell.Step
	if stopped := stoppedOthers(longer); len(stopped) > 0 {
		steps = append(steps, shell.Step{Do: shell.Prepare, Nodes: stopped, Text: fmt.Sprintf("A stopped broker may have even more. "+
			"Run this command on %s, unless you have done so. If a log there is longer, give that broker its turn before the election.",
			nodeNames(stopped))})
	}
	for _, key := range slices.Sorted(maps.Keys(elections)) {
		e := elections[key]
		if len(e.inFront) > 0 && r.electsByFlag() {
			continue
		}
		if len(e.inFront) > 0 {
			text := fmt.Sprintf("Stop %s, or the next election would take a shorter replica. "+
				"To elect without a stop, run this command with --elect instead.", nodeNames(e.inFront))
			steps = append(steps, shell.Step{Do: shell.Stop, Nodes: e.inFront, Text: text})
		}
		elect := fmt.Sprintf("Of the running brokers, elect the one with the longest log (%s):", nodeNames(shell.SortedNodes(e.winners)))
		for some := range slices.Chunk(e.partitions, electionsPerCommand) {
			steps = append(steps, shell.Step{Do: shell.Run, Text: elect, Command: r.electionCommand(some)})
		}
		if len(e.inFront) > 0 {
			steps = append(steps, shell.Step{Do: shell.Resume, Nodes: e.inFront, Text: fmt.Sprintf("Start %s again.", nodeNames(e.inFront))})
		}
	}
	return steps
}

// electionCommand returns an unclean election of the partitions.
func (r *report) electionCommand(all judgments) string {
	var plan shell.Plan
	for _, j := range all {
		plan.Partitions = append(plan.Partitions, shell.Assignment{Topic: j.Topic, Partition: j.Index, TopicID: r.topicIDs[j.Topic]})
	}
	return r.kafka.OnTopicsOf(plan, plan.PipeTo(r.kafka.Elect("unclean", "/dev/stdin")))
}

// runningInFront returns the running replicas that an unclean election would prefer to the longest one.
func (j *judgment) runningInFront() (nodes []int32) {
	for _, other := range j.facts.Others {
		if other.Node == j.Nodes[0] {
			break
		}
		if other.Running {
			nodes = append(nodes, other.Node)
		}
	}
	return nodes
}

// electsByFlag reports whether --elect takes the place of a stop. While this controller is down, the stop of another
// one may end the quorum that the election needs.
func (r *report) electsByFlag() bool {
	needsStop := func(j *judgment) bool { return len(j.runningInFront()) > 0 }
	return r.outage.isController && !r.outage.noLeader && !r.options.Elect && slices.ContainsFunc(r.holding(longerReplica), needsStop)
}

// toStop returns the running brokers that have too little, and the in-sync replicas of leaders that are behind.
func (r *report) toStop() (short, leading []int32) {
	for _, j := range r.holding(leaderBehind) {
		if !j.leaderSays.hasWritten {
			leading = append(leading, j.isr...) // Any of them would take over.
		}
	}
	return nodesOf(r.holding(shortReplica)), leading
}

// canStop reports whether a broker is left for the next run after the stops.
func (r *report) canStop() bool { return !r.areLastBrokers(slices.Concat(r.toStop())) }

func (r *report) stopSteps() []shell.Step {
	short, leading := r.toStop()
	if r.areLastBrokers(short) && len(short) > 0 {
		return []shell.Step{{
			Do: shell.Choose, Nodes: short, Flags: []string{"--accept-loss=" + patternsOf(r.options.AcceptLoss, r.holding(shortReplica))},
			Text: fmt.Sprintf("Kafka must not elect %s, but tiergate needs a running broker, and there is no other. "+
				"If you can, start another broker that has its disk, and run this command again. Otherwise use the flag below, "+
				"and stop %[1]s after that run, BEFORE THIS BROKER STARTS. Then run this command with --restore there.", nodeNames(short)),
		}}
	}
	if !r.canStop() {
		leading = nil
	}
	var steps []shell.Step
	if len(short) > 0 {
		steps = append(steps,
			shell.Step{Do: shell.Stop, Nodes: short, Text: fmt.Sprintf("Stop %s.", nodeNames(short))},
			shell.Step{
				Do: shell.Prepare, Nodes: short, Flags: []string{"--restore"},
				Text: "Run this command with --restore there, but start nothing yet. This broker's turn comes first, even if it has fewer records.",
			})
	}
	leading = slices.DeleteFunc(leading, func(node int32) bool { return slices.Contains(short, node) })
	if nodes := shell.SortedNodes(leading); len(nodes) > 0 {
		steps = append(steps, shell.Step{Do: shell.Stop, Nodes: nodes, Text: fmt.Sprintf("To keep the records, stop %s before producers write, "+
			"so that this broker's turn comes first. To give the records up instead, add --discard-local with the topics' names. "+
			`If no disk was lost, first see "If a broker has only crashed" in docs/restore.md.`, nodeNames(nodes))})
	}
	return steps
}
