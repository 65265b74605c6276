// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"

	"tiergate/cmd/tiergate/shell"
)

// A StatefulSet cannot keep one pod stopped, so the steps for a pod only annotate or delete pods. They go by the start
// order, which lets the pods that Kafka cannot elect run first, and so avoids most steps that would stop a leader.

// restartSteps have the init containers of running brokers judge their logs.
func (r *report) restartSteps() []shell.Step {
	nodes := nodesOf(r.holding(shortReplica))
	if len(nodes) == 0 {
		return nil
	}
	text := fmt.Sprintf("Delete the pod of %s, but not its volume. If it is held back then, do what it says.",
		nodeNames(nodes))
	return []shell.Step{{Do: shell.Restart, Nodes: nodes, Text: text}}
}

// permissionSteps ask for the flags with which the container's next run does the work.
func (r *report) permissionSteps() []shell.Step {
	var steps []shell.Step
	if longer := r.holding(longerReplica); len(longer) > 0 {
		text := fmt.Sprintf("To elect the running broker with the longest log (%s):", nodeNames(nodesOf(longer)))
		steps = append(steps, shell.Step{Do: shell.Again, Flags: []string{"--elect"}, Text: othersFirst(longer) + text})
	}
	if wanting := r.holding(notRequested); len(wanting) > 0 || r.lacksRestoreFlag() {
		steps = append(steps, shell.Step{Do: shell.Again, Flags: []string{"--restore"}, Text: othersFirst(wanting) + "To restore:"})
	}
	if nodes := nodesOf(r.holding(uncheckedReplica)); len(nodes) > 0 {
		steps = append(steps,
			shell.Step{Do: shell.Prepare, Nodes: nodes, Text: fmt.Sprintf(
				"Wait until the pod of %s runs, or is held back too. If it asks for a restore, give it that.", nodeNames(nodes))},
			shell.Step{Do: shell.Again, Flags: []string{"--checked=" + nodeList(stoppedOthers(r.judgments))}, Text: fmt.Sprintf(
				"THIS BROKER HAS START ORDER %d. When no pod with a lower order is held back:", r.result.StartOrder)})
	}

	const wait = "Wait until Kubernetes runs this container again, which it does within five minutes."
	return append(steps, shell.Step{Do: shell.Again, Text: wait})
}

func othersFirst(all judgments) string {
	stopped := stoppedOthers(all)
	if len(stopped) == 0 {
		return ""
	}
	return fmt.Sprintf("More records may be on %s, so first let all pods start that can. ", nodeNames(stopped))
}
