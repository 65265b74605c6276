// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"slices"

	"tiergate/cmd/tiergate/internal/next"
	"tiergate/cmd/tiergate/internal/terminal"
)

// resetSteps reset the groups that would miss records. Groups with the same text are next to each other.
func (r *report) resetSteps() []next.Step {
	const (
		stop   = "Stop them now. When the partitions have leaders, reset them:"
		replay = "So they READ THE WHOLE PARTITION AGAIN. "
	)
	var atEnd, earlier, forked, unproven, chosen []next.Step
	var deferred []groupAhead
	for _, g := range r.result.Groups {
		if g.ResetTo == nil {
			deferred = append(deferred, g)
			continue
		}
		s := next.Step{Do: next.After, Command: r.resetCommand(g)}
		switch {
		case g.of.mayKeepOtherHistory():
			s.Text = "Because of --accept-loss, it is unknown which records these groups will find. " + replay +
				"RUN NO OTHER RESET of them in these partitions, whichever run has printed it. " + stop
			chosen = append(chosen, s)
		case g.replays() && len(g.of.branches) > 0:
			s.Text = "These partitions have lost another history, which these groups may have read. " + replay + stop
			forked = append(forked, s)
		case g.replays():
			s.Text = "These groups may miss records, and their commits do not show which of the restored records they have read. " + replay +
				"If you are sure that no broker has led with an empty or short log, docs/after-recovery.md has a reset that repeats less. " + stop
			unproven = append(unproven, s)
		case *g.ResetTo < g.End:
			s.Text = "These groups may have read other records than the partition now has at the same offsets, " +
				"as after an early start or an unclean election. They go back to where the two histories part. " + stop
			earlier = append(earlier, s)
		default:
			s.Text = "These groups have committed offsets beyond the new end, and would miss new records. " + stop
			atEnd = append(atEnd, s)
		}
	}
	return slices.Concat(atEnd, earlier, forked, unproven, chosen, deferredSteps(deferred))
}

// deferredSteps name the groups whose resets depend on the log of a broker that is still stopped.
func deferredSteps(groups []groupAhead) []next.Step {
	if len(groups) == 0 {
		return nil
	}
	var names []string
	var nodes []int32
	for _, g := range groups {
		names = append(names, g.Group)
		nodes = append(nodes, g.of.facts.Successors()...)
	}
	nodes = next.SortedNodes(nodes)
	return []next.Step{{Do: next.After, Nodes: nodes, Text: fmt.Sprintf(
		"These groups may miss records, so stop them now: %s. Their resets depend on the logs of %s, where this command prints them. "+
			"If it prints none there, check the groups with docs/after-recovery.md.", terminal.Listed(slices.Compact(names)), nodeNames(nodes))}}
}

// replays reports whether a group goes back to the log start. A share group always does, since it commits no leader epoch.
func (g groupAhead) replays() bool { return *g.ResetTo <= g.of.facts.Remote.Start() }

func (r *report) resetCommand(g groupAhead) string {
	tool, topicFlag := "kafka-consumer-groups.sh", "--topic"
	switch g.Type {
	case streamsGroup:
		tool, topicFlag = "kafka-streams-groups.sh", "--input-topic"
	case shareGroup:
		tool = "kafka-share-groups.sh"
	}
	to := []string{"--to-offset", fmt.Sprint(*g.ResetTo)}
	if g.replays() {
		to = []string{"--to-earliest"}
	}
	args := slices.Concat([]string{"--group", g.Group, topicFlag, patternOf(g.id()), "--reset-offsets"}, to, []string{"--execute"})
	return r.onTopic(g.Topic, r.kafka.Command(tool, args...))
}
