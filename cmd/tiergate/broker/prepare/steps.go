// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/cmd/tiergate/shell"
	"tiergate/codec"
)

// nextSteps returns what to do after a run for a stopped broker.
func (r *report) nextSteps() []shell.Step {
	res := r.result
	switch {
	case len(r.options.Plan) > 0:
		return []shell.Step{}
	case res.HeldBack && !r.connected:
		return r.stepsWithoutBroker()
	case res.HeldBack:
		return r.stepsWhileHeld()
	case res.isStranger:
		return r.strangerSteps()
	case !r.connected || res.DryRun || !res.finished:
		return []shell.Step{}
	}
	return r.stepsToStart()
}

// stepsWhileHeld has the elections before the stops, since an election needs its replica running.
func (r *report) stepsWhileHeld() []shell.Step {
	var steps []shell.Step
	first, afterwards := r.uncleanSteps()
	if len(r.holding(metadataStalled)) > 0 {
		steps = append(steps, shell.Step{
			Do: shell.Run, Command: r.setConfig(codec.RemoteLogMetadata, "min.insync.replicas=1"),
			Text: "Let the metadata topic work with one replica, and undo that when all brokers are in sync. " +
				"If the next run says the same, restart the leader of the partition that is named above.",
		})
	}
	// If the metadata topic gets its leaders by the elections below, there is nothing to fix.
	electsMetadata := slices.Contains(topicsOf(r.holding(longerReplica)), codec.RemoteLogMetadata)
	if len(r.holding(metadataDenied, notChosen, noConfig, unknownReplica)) > 0 || len(r.holding(metadataOffline)) > 0 && !electsMetadata {
		const text = "Fix the cause that is named above. If another broker is held back too, its steps may do that."
		steps = append(steps, shell.Step{Do: shell.Fix, Text: text})
	}

	if r.hasFailedAction() || !r.judged && !r.options.inPod() {
		steps = append(steps, shell.Step{Do: shell.Fix, Text: "Fix the error that has ended this run."})
	}

	if !r.options.inPod() {
		steps = r.withQuorum(first, slices.Concat(steps, r.uncheckedSteps(), r.electionSteps()))
		return slices.Concat(steps, r.stopSteps(), r.choiceSteps(), r.leaderFirstSteps(), r.againSteps(), afterwards)
	}
	steps = slices.Concat(r.withQuorum(first, steps), r.restartSteps(), r.choiceSteps(), r.leaderFirstSteps(), r.permissionSteps(), afterwards)
	for i, s := range steps {
		steps[i] = r.pod.renewed(s)
	}
	return steps
}

// uncleanSteps turn unclean elections off for the time of the hold, and on again.
func (r *report) uncleanSteps() (off, on []shell.Step) {
	const key = "unclean.leader.election.enable"
	text := "Turn unclean elections off:"
	exposed := r.holding(uncleanElection)
	isUrgent := r.regainsQuorum() && !r.options.inPod()
	if isUrgent {
		// The quorum's return lets Kafka elect in every partition without a leader, whatever holds the broker back.
		exposed = r.where(func(j *judgment) bool { return j.leader < 0 && j.allowsUnclean })
		text = "Turn unclean elections off AT ONCE, while the controller is starting. Seconds after the quorum is back, " +
			"Kafka can elect a replica that lacks records. If the command times out, repeat it:"
	}
	for _, topic := range topicsOf(exposed) {
		command := r.setConfig(topic, key+"=false")
		if isUrgent {
			// The comparison of the id waits for the quorum too, and the setting would then lose its race with the election.
			command = r.kafka.SetConfig(topic, key+"=false")
		}
		off = append(off, shell.Step{Do: shell.Run, Text: text, Command: command})
		on = append(on,
			shell.Step{Do: shell.After, Text: "When all brokers are in sync, turn unclean elections on again:", Command: r.setConfig(topic, key+"=true")})
	}
	return off, on
}

// hasFailedAction reports whether the run has ended before it had carried out a decision.
func (r *report) hasFailedAction() bool {
	return slices.ContainsFunc(r.judgments, func(j *judgment) bool { return j.failed })
}

// releaseStep returns the way out of every hold.
func (r *report) releaseStep() *shell.Step {
	if !r.result.HeldBack {
		return nil
	}
	how := "use:"
	if r.hasFailedAction() && r.options.mayLatch() {
		how = "leave out --restore and --checked, and use:" // A restore that fails halfway keeps its latch.
	}
	return new(r.pod.renewed(shell.Step{
		Do: shell.Again, Flags: []string{"--accept-loss=*"},
		Text: "To start the broker anyway, WHICH CAN LOSE RECORDS FOR GOOD, " + how,
	}))
}

// undoStep returns the command that removes the latches, in the order of logdir.Set.Unlatch.
func (r *report) undoStep() *shell.Step {
	if !r.result.Latched {
		return nil
	}
	var commands []string
	if dirs := r.result.latchDirs; len(dirs) > 0 {
		commands = append(commands, "rmdir "+shell.Line(dirs...))
	}
	if files := r.result.latchFiles; len(files) > 0 {
		commands = append(commands, "rm -f "+shell.Line(files...))
	}
	return &shell.Step{
		Do: shell.Run, Command: r.guarded(commands),
		Text: "To give up the restore and leave the logs to Kafka, WHICH CAN LOSE RECORDS TOO, run:",
	}
}

// lacksRestoreFlag reports whether a run without --restore has found a restore that is not finished.
func (r *report) lacksRestoreFlag() bool { return r.result.Latched && !r.options.Restore }

func (r *report) againSteps() []shell.Step {
	wanting := r.holding(notRequested)
	switch {
	case len(r.holding(uncheckedReplica)) > 0:
		checked := "--checked=" + nodeList(append(stoppedOthers(r.toRestore()), r.result.Node))
		return []shell.Step{{Do: shell.Again, Flags: []string{checked}, Text: fmt.Sprintf(
			"Then take the brokers in turn, and begin with the one that has the most records beyond remote storage. %s "+
				"When it is this broker's turn, run this command again with %s.", r.beyondRemoteText(), checked)}}
	case r.electsByFlag():
		return []shell.Step{{Do: shell.Again, Flags: []string{"--elect"}, Text: "Run this command again with --elect, which elects the longest " +
			"running replica. Do not stop a node for that election, because the controllers may need it for their quorum."}}
	case len(wanting) == 0 && !r.lacksRestoreFlag():
		return []shell.Step{{Do: shell.Again, Text: "Run this command again."}}
	}

	var steps []shell.Step
	if stopped := stoppedOthers(wanting); len(stopped) > 0 {
		steps = append(steps, shell.Step{
			Do: shell.Prepare, Nodes: stopped, Flags: []string{"--restore"},
			Text: fmt.Sprintf("Keep %s stopped, and run this command with --restore there too.", nodeNames(stopped)),
		})
	}
	return append(steps, shell.Step{Do: shell.Again, Flags: []string{"--restore"}, Text: "Run this command again with --restore."})
}

// uncheckedSteps send the operator to the stopped brokers that --checked leaves out.
func (r *report) uncheckedSteps() []shell.Step {
	nodes := nodesOf(r.holding(uncheckedReplica))
	if len(nodes) == 0 {
		return nil
	}
	text := fmt.Sprintf("Stop the producers of these partitions. START NO BROKER until this command has also run on %s, "+
		"whose disks it cannot see from here. If a broker will never return, count it as checked, and add --elect.", nodeNames(nodes))
	return []shell.Step{{Do: shell.Prepare, Nodes: nodes, Flags: []string{"--restore"}, Text: text}}
}

// beyondRemoteText gives the number by which the operator orders the brokers.
func (r *report) beyondRemoteText() string {
	if r.result.BeyondRemote == nil {
		return fmt.Sprintf("NODE %d MAY HAVE MOST, since not all of its logs could be compared.", r.result.Node)
	}
	return fmt.Sprintf("NODE %d HAS %d.", r.result.Node, *r.result.BeyondRemote)
}

// toRestore returns the partitions for which the order of the starts matters.
func (r *report) toRestore() judgments {
	return r.where(func(j *judgment) bool { return j.facts.Restore && j.isTieredAndLeaderless() })
}

// choiceSteps are for partitions that lose some records either way.
func (r *report) choiceSteps() []shell.Step {
	var steps []shell.Step
	twoWays := r.holding(diverged, epochsMissing, unreadableLog)
	keepsLeaderStopped := !r.options.inPod() && r.canStop() // Nobody can keep a pod stopped.
	for _, j := range r.holding(leaderBehind) {
		if j.leaderSays.hasWritten || !keepsLeaderStopped {
			twoWays = append(twoWays, j)
		}
	}
	if len(twoWays) > 0 {
		steps = append(steps, shell.Step{
			Do: shell.Choose, Flags: []string{
				"--discard-local=" + patternsOf(r.options.DiscardLocal, twoWays),
				"--accept-loss=" + patternsOf(r.options.AcceptLoss, twoWays),
			},
			Text: "Choose. The first setting moves the local logs aside, where they stay on the disk. " +
				"The second leaves them to Kafka, which can delete the remote segments or the local records.",
		})
	}
	oneWay := r.where(func(j *judgment) bool {
		hopeless := j.Problem == recovery.NoRemoteLog && j.facts.Remote.Knowledge != recovery.Unavailable && !j.failed
		return j.Hold && (hopeless || j.Problem == recovery.ForkedReplica)
	})
	// An election can let another pod start, which may have these partitions.
	electsFirst := r.options.inPod() && len(r.holding(longerReplica)) > 0
	if len(oneWay) > 0 && !electsFirst {
		text := "If no other broker can bring these partitions back, accept the loss:"
		if r.options.inPod() {
			text = othersFirst(oneWay) + text
		}
		if forked := r.holding(divergedReplica); len(forked) > 0 {
			text = fmt.Sprintf("A partition cannot keep two histories. To save the other records, copy the directories of %s on %s "+
				"to a place outside the log directories. ", forked.listed(), nodeNames(nodesOf(forked))) + text
		}
		steps = append(steps, shell.Step{
			Do: shell.Choose, Flags: []string{"--accept-loss=" + patternsOf(r.options.AcceptLoss, oneWay)},
			Text: text,
		})
	}
	return steps
}

func (r *report) stepsToStart() []shell.Step {
	var steps []shell.Step
	if r.result.groupsErr != nil {
		steps = append(steps, r.openGroupsStep())
	}
	steps = append(steps, r.saveSteps()...)
	if r.formatCommand != "" {
		steps = append(steps, r.formatStep())
	}
	switch {
	case r.options.inPod():
	case r.withoutQuorum && r.yieldsToVoter():
		steps = append(steps, r.yieldSteps()...)
	default:
		steps = append(steps, r.startStep())
	}
	steps = slices.Concat(steps, r.takeOverSteps(), r.resetSteps())
	return append(steps, r.checkStep())
}

func (r *report) formatStep() shell.Step {
	return shell.Step{Do: shell.Format, Command: r.formatCommand, Text: "A log directory is not formatted. " +
		"If its disk is not mounted, mount it and run this again. Otherwise format it, unless the broker's start script does:"}
}

func (r *report) startStep() shell.Step {
	start := shell.Step{Do: shell.Start, Nodes: []int32{r.result.Node}, Text: "Start the broker."}
	if stopped := stoppedOthers(r.toRestore()); len(stopped) > 0 {
		start.Text = fmt.Sprintf("Start the broker, unless one with more records beyond remote storage has not had its turn yet. %s "+
			"Then go on with %s: run this command there, and do what it prints.", r.beyondRemoteText(), nodeNames(stopped))
	}
	if r.withoutQuorum && !r.outage.hasMetadataLog {
		start.Text += " START ONLY ONE NODE WITH A NEW DISK until the quorum is back, because two can elect each other, and lose all metadata. " +
			"If this node was the quorum's last leader, Kafka can crash here, so prefer another: see docs/quorum.md."
	}
	return start
}

// openGroupsStep says what the run could not check. It cannot hold the broker back, whose start the coordinators may need.
func (r *report) openGroupsStep() shell.Step {
	text := "STILL OPEN: not all groups could be checked for offsets beyond the new end, where they would miss new records. "
	if !r.options.inPod() {
		text += "If the cause that is named above can pass, run this command again before the start. Otherwise keep the producers stopped. "
	}
	return shell.Step{
		Do: shell.After, Command: r.kafka.Command("kafka-consumer-groups.sh", "--describe", "--all-groups"),
		Text: text + "When the partitions have leaders, reset each group whose CURRENT-OFFSET is above LOG-END-OFFSET in this list. " +
			"If a broker has led with an empty or short log, reset it with --to-earliest, because the log end would skip records:",
	}
}

func (r *report) checkStep() shell.Step {
	check := shell.Step{Do: shell.After, Text: "When the broker is in sync, check that it can read remote storage:", Command: r.checkCommand()}
	if r.options.inPod() {
		check = shell.Step{Do: shell.After, Text: fmt.Sprintf("When the broker is in sync, \"tiergate replicas --node %d --read\" checks that it can "+
			"read remote storage.", r.result.Node)}
	}
	if len(r.result.Restored) > 0 {
		// On a newly formatted disk, Kafka may elect nobody. The broker then never gets in sync.
		check.Text = "If a tiered partition stays without a leader, the check prints the next step for it. " +
			"If another partition does, such as one of __consumer_offsets, restart this broker once. " + check.Text
	}
	if r.options.Restore {
		check.Text = "Start the producers only when all brokers run, and you have done what the following check prints. " + check.Text
	}
	return check
}

// nodesOf returns the other brokers that the problems are about.
func nodesOf(all []*judgment) []int32 {
	var nodes []int32
	for _, j := range all {
		nodes = append(nodes, j.Nodes...)
	}
	return shell.SortedNodes(nodes)
}

func stoppedOthers(all []*judgment) []int32 {
	var nodes []int32
	for _, j := range all {
		nodes = append(nodes, j.facts.Stopped()...)
	}
	return shell.SortedNodes(nodes)
}

// patternsOf returns the value of a flag. It repeats the patterns that were given, since a new value replaces a pod's old one.
func patternsOf(given []string, all []*judgment) string {
	patterns := slices.Clone(given)
	for _, j := range all {
		patterns = append(patterns, patternOf(j.Partition))
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(patterns))), ",")
}

// nodeList returns "2,3", or "-" for none.
func nodeList(nodes []int32) string {
	if len(nodes) == 0 {
		return "-"
	}
	return strings.ReplaceAll(shell.NodeList(shell.SortedNodes(nodes)), " ", "")
}

// nodeNames returns "node 2" or "nodes 2, 3".
func nodeNames(nodes []int32) string {
	if len(nodes) == 1 {
		return "node " + nodeList(nodes)
	}
	return "nodes " + shell.NodeList(shell.SortedNodes(nodes))
}
