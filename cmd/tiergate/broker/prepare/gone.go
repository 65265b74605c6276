// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/cmd/tiergate/shell"
)

// This file has the steps for a last leader that may never return. --checked does not tell such a broker from one that
// awaits its turn, so the operator decides.

// onlyIfGone begins the text of a fallback.
func onlyIfGone(nodes []int32) string {
	return fmt.Sprintf(`Take this step ONLY IF %s WILL NEVER RETURN, and see "If a broker will never return" in docs/restore.md. `,
		strings.ToUpper(nodeNames(nodes)))
}

// leaderFirstSteps are for a broker that waits for the last leaders.
func (r *report) leaderFirstSteps() []shell.Step {
	nodes := nodesOf(r.holding(leaderStopped))
	if len(nodes) == 0 {
		return nil
	}
	text := fmt.Sprintf("Leave this broker stopped until %s has started. Run this command there, and do what it prints.", nodeNames(nodes))
	if r.options.inPod() {
		text = fmt.Sprintf("Let the pod of %s start first. If it is held back, do what it says.", nodeNames(nodes))
	}
	return []shell.Step{
		{Do: shell.Prepare, Nodes: nodes, Flags: []string{"--restore"}, Text: text},
		{
			Do: shell.Fallback, Nodes: nodes, Flags: []string{"--elect"},
			Text: onlyIfGone(nodes) + "Add --elect. The next run then restores the logs, and prints the election of this broker.",
		},
	}
}

// takeOverSteps elect the restored replicas. From then on, a last leader that returns can only follow.
func (r *report) takeOverSteps() []shell.Step {
	orphaned := r.where(func(j *judgment) bool { return j.Action == recovery.Restore && len(j.facts.StoppedLeaders()) > 0 })
	if !r.options.Elect || len(orphaned) == 0 {
		return nil
	}
	var gone, lacking []int32
	for _, j := range orphaned {
		gone = append(gone, j.facts.StoppedLeaders()...)
		lacking = append(lacking, j.facts.Lacking()...)
	}
	gone = shell.SortedNodes(gone)
	text := onlyIfGone(gone)
	if len(lacking) > 0 {
		text += fmt.Sprintf("FIRST STOP %s, or the election can take a replica that lacks records. ", strings.ToUpper(nodeNames(lacking)))
	}
	text += fmt.Sprintf("As soon as this broker runs, elect the restored replicas. Until then, a start of %s can destroy them:", nodeNames(gone))

	var steps []shell.Step
	for some := range slices.Chunk(orphaned, electionsPerCommand) {
		steps = append(steps, shell.Step{Do: shell.Fallback, Nodes: gone, Text: text, Command: r.electionCommand(some)})
	}
	return steps
}
