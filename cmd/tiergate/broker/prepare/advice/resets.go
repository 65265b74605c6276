// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package advice

import (
	"cmp"
	"fmt"
	"slices"

	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/output"
)

// A printed reset skips no record, but it can make a group read records again. recovery.History.Resume chooses the offset by
// the leader epoch in the group's commit, and this file puts that choice into words:
//
//   - If the partition has only lost its last records, and has had no election since its last upload, the group goes to the
//     new end.
//   - If the group has read records that the leader after an unclean election lacked, it goes to where the histories part.
//   - If the restored log lacks the committed epoch, as after an early start or an election since the last upload, the group
//     goes to the log start.
//   - A commit without an epoch goes to the log start if it is beyond the new end, or may belong to a lost history that
//     earlier uploads or the local log show.
//   - With --accept-loss, another history may lead, so the group goes to the log start.
//
// For example, a group has committed offset 1200 in epoch 0. A wiped broker then starts early, and takes 900 records in
// epoch 2. After a restore of those records, the reset goes to offset 0.
//
// A shorter reset is named only if the earlier uploads were read within 30 seconds, and show no trace of another history.

// resetKind says why a group is reset to its offset. The steps have this order.
type resetKind int

const (
	resetToEnd resetKind = iota
	resetToFork
	resetAfterBranch
	resetWithShorter
	resetUnproven
	resetAfterChoice
)

const (
	replayText   = "So they READ THE WHOLE PARTITION AGAIN. "
	unprovenText = "These groups may miss records, and their commits do not show which of the restored records they have read. " + replayText
)

var resetTexts = map[resetKind]string{
	resetToEnd: "These groups have committed offsets beyond the new end, and would miss new records. ",
	resetToFork: "These groups may have read other records than the partition now has at the same offsets, " +
		"as after an early start or an unclean election. They go back to where the two histories part. ",
	resetAfterBranch: "These partitions have lost another history, which these groups may have read. " + replayText,
	resetWithShorter: unprovenText + "The shorter reset is right ONLY IF no broker has led the partition with an empty or short log, " +
		"as after an early start or an unclean election. Otherwise it can skip records. ",
	resetUnproven: unprovenText +
		"If you are sure that no broker has led with an empty or short log, docs/after-recovery.md has a reset that repeats less. ",
	resetAfterChoice: "Because of --accept-loss, it is unknown which records these groups will find. " + replayText +
		"RUN NO OTHER RESET of them in these partitions, whichever run has printed it. ",
}

func kindOf(g outcome.GroupAhead) resetKind {
	switch {
	case g.MayKeepOtherHistory:
		return resetAfterChoice
	case g.Replays && g.HasBranches:
		return resetAfterBranch
	case g.ShorterTo != nil:
		return resetWithShorter
	case g.Replays:
		return resetUnproven
	case g.Target() < g.End:
		return resetToFork
	}
	return resetToEnd
}

// resetSteps reset the groups that would miss records. Groups with the same text are next to each other.
func resetSteps(o *outcome.Outcome) []shell.Step {
	groups := slices.Clone(o.Groups)
	slices.SortStableFunc(groups, func(a, b outcome.GroupAhead) int { return cmp.Compare(kindOf(a), kindOf(b)) })

	var steps, fallbacks []shell.Step
	for _, g := range groups {
		s := shell.Step{
			Do: shell.After, Note: repeatsText(g), Command: resetCommand(o, g),
			Text: resetTexts[kindOf(g)] + "Stop the groups now. When the partitions have leaders, reset them:",
		}
		if g.ResetTo != nil {
			steps = append(steps, s)
			continue
		}
		// --checked does not tell a broker whose turn will come from one that is gone for good.
		s.Do = shell.Fallback
		s.Nodes = shell.SortedNodes(g.Successors)
		s.Text = onlyIfGone(s.Nodes) + s.Text
		fallbacks = append(fallbacks, s)
	}
	slices.SortStableFunc(fallbacks, func(a, b shell.Step) int { return slices.Compare(a.Nodes, b.Nodes) })

	deferred := slices.DeleteFunc(slices.Clone(o.Groups), func(g outcome.GroupAhead) bool { return g.ResetTo != nil })
	return slices.Concat(steps, deferredSteps(deferred), fallbacks)
}

// repeatsText says what a reset costs. Remote storage tells only offsets, of which some can be markers of transactions.
func repeatsText(g outcome.GroupAhead) string {
	if g.MaxRepeated == 0 {
		return fmt.Sprintf("%s does not have to read any record of %s twice.", g.Group, g.ID())
	}
	text := fmt.Sprintf("%s reads up to %s of %s again.", g.Group, CountRecords(g.MaxRepeated), g.ID())
	if g.ShorterTo != nil {
		text += fmt.Sprintf(" The shorter reset repeats none: write --to-offset %d in place of --to-earliest.", *g.ShorterTo)
	}
	return text
}

// deferredSteps name the groups whose resets depend on the log of a broker that is still stopped.
func deferredSteps(groups []outcome.GroupAhead) []shell.Step {
	if len(groups) == 0 {
		return nil
	}
	var names []string
	var nodes []int32
	for _, g := range groups {
		names = append(names, g.Group)
		nodes = append(nodes, g.Successors...)
	}
	nodes = shell.SortedNodes(nodes)
	return []shell.Step{{Do: shell.After, Nodes: nodes, Text: fmt.Sprintf(
		"These groups may miss records, so stop them now: %s. Their resets depend on the logs of %s, where this command prints them. "+
			"If it prints none there, check the groups with docs/after-recovery.md.", output.Listed(slices.Compact(names)), NodeNames(nodes))}}
}

func resetCommand(o *outcome.Outcome, g outcome.GroupAhead) string {
	tool, topicFlag := "kafka-consumer-groups.sh", "--topic"
	switch g.Type {
	case outcome.StreamsGroup:
		tool, topicFlag = "kafka-streams-groups.sh", "--input-topic"
	case outcome.ShareGroup:
		tool = "kafka-share-groups.sh"
	}
	to := []string{"--to-offset", fmt.Sprint(g.Target())}
	if g.Replays {
		to = []string{"--to-earliest"}
	}
	args := slices.Concat([]string{"--group", g.Group, topicFlag, g.Pattern(), "--reset-offsets"}, to, []string{"--execute"})
	return onTopic(o, g.Topic, o.Kafka.Command(tool, args...))
}
