// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"fmt"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/program"
	"tiergate/internal/survey"
)

// step is one thing that the operator does next. The text output and --json have the same steps, and the keys are those of
// tiergate prepare.
type step struct {
	Do   verb   `json:"do"`
	Text string `json:"text"`
	// Nodes are the brokers that the step is about.
	Nodes []int32 `json:"nodes,omitempty"`
	// Topics are the topics that the step is about, and Configs the settings that it changes there.
	Topics  []string `json:"topics,omitempty"`
	Configs []string `json:"configs,omitempty"`
	// Command is one line for a shell.
	Command string `json:"command,omitempty"`
	// Flags are those of tiergate prepare.
	Flags []string `json:"flags,omitempty"`
}

type verb string

const (
	// doKeep has a command that changes a setting, so that Kafka deletes no records during the repair.
	doKeep verb = "keep"
	// doSave asks for a copy of the records that a later step can delete.
	doSave verb = "save"
	doRun  verb = "run"
	// doWait has a command that is repeated until it reports completion, or else a text that says what to wait for.
	doWait    verb = "wait"
	doStop    verb = "stop"
	doPrepare verb = "prepare"
	// doDelete has a command that gives records up for good.
	doDelete  verb = "delete"
	doRestart verb = "restart"
	// doRestartOnce is printed again after it is done, because Kafka does not show its effect.
	doRestartOnce verb = "restart_once"
	doFix         verb = "fix"
	doAgain       verb = "again"
	// doUndo puts back the settings of a doKeep. It has no command, since only the operator knows the old values.
	doUndo verb = "undo"
)

// steps returns the repairs of what was found. Their order decides whether records survive:
//
//   - Every election, stop and reassignment can make a new leader, which can delete records. So keeping and saving come first.
//   - Records are given up only after all repairs that lose none.
//   - A restart could let a damaged replica lead, so the rebuilds come before the restarts.
func (r report) steps() []step {
	repairs := slices.Concat(
		r.keepElectionsClean(), r.keepLostOffsets(), r.keepWithoutMetadata(),
		r.saveLostOffsets(), r.saveWithoutMetadata(),
		r.elections(), r.restores(), r.rebuilds(), r.demotions(),
		r.aborts(), r.deletions(), r.gapSteps(),
		r.staleRestarts(), r.metadataRestarts(), r.undoRetention())
	if len(repairs) > 0 || slices.ContainsFunc(r.rows, row.mayHaveLeftover) {
		repairs = append(repairs, r.again())
	}
	return slices.Concat(repairs, r.lastRestarts(), r.leftoverSteps(), r.undoElections())
}

func (r report) again() step {
	text := "Run this command again, and do the new steps that it prints."
	if slices.ContainsFunc(r.rows, func(one row) bool { return one.lacksSegments() || one.isStale() }) {
		text += " If a broker has led with an empty or short log, keep the producers stopped until these problems are gone."
	}
	return step{Do: doAgain, Text: text}
}

// withCommands returns a copy of a step for each command.
func (s step) withCommands(commands []string) (steps []step) {
	for _, command := range commands {
		s.Command = command
		steps = append(steps, s)
	}
	return steps
}

// stepsText numbers the steps. Steps in a row that have the same text are one step with several commands. Commands are
// never wrapped, so that they can be copied.
func stepsText(steps []step, size terminal.Size) string {
	if len(steps) == 0 {
		return ""
	}
	var out strings.Builder
	out.WriteString("Next:\n")
	number := 0
	for i, s := range steps {
		if i == 0 || s.Text != steps[i-1].Text {
			number++
			out.WriteString(size.Wrap(fmt.Sprintf("%d. %s", number, program.Printable(s.Text))))
		}
		if s.Command != "" {
			out.WriteString("    " + s.Command + "\n")
		}
	}
	if slices.ContainsFunc(steps, func(s step) bool { return strings.HasPrefix(s.Command, topicsTool) }) {
		out.WriteString(size.Wrap("A command that begins with " + topicsTool + " first compares the topic's id. " +
			"In another cluster, it prints nothing and changes nothing."))
	}
	return out.String() + "\n"
}

// partitionsWith returns each partition that has such a row, once.
func (r report) partitionsWith(such func(row) bool) []*survey.Partition {
	var partitions []*survey.Partition
	seen := map[*survey.Partition]bool{}
	for _, one := range r.rows {
		if such(one) && !seen[one.of] {
			seen[one.of] = true
			partitions = append(partitions, one.of)
		}
	}
	return partitions
}

// topicsOf returns each topic once, in order.
func topicsOf(partitions []*survey.Partition) []string {
	var topics []string
	for _, p := range partitions {
		topics = append(topics, p.Topic)
	}
	return slices.Compact(slices.Sorted(slices.Values(topics)))
}

func sortedNodes(nodes []int32) []int32 { return slices.Compact(slices.Sorted(slices.Values(nodes))) }

func nodeList(nodes []int32) string {
	var ids []string
	for _, node := range nodes {
		ids = append(ids, fmt.Sprint(node))
	}
	return strings.Join(ids, ", ")
}
