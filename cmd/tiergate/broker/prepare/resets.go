// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"fmt"
	"slices"

	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/output"
	"tiergate/internal/program"
)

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

func (g groupAhead) resetKind() resetKind {
	switch {
	case g.of.mayKeepOtherHistory():
		return resetAfterChoice
	case g.replays() && len(g.of.branches) > 0:
		return resetAfterBranch
	case g.ShorterTo != nil:
		return resetWithShorter
	case g.replays():
		return resetUnproven
	case g.target() < g.End:
		return resetToFork
	}
	return resetToEnd
}

// resetSteps reset the groups that would miss records. Groups with the same text are next to each other.
func (r *report) resetSteps() []shell.Step {
	groups := slices.Clone(r.result.Groups)
	slices.SortStableFunc(groups, func(a, b groupAhead) int { return cmp.Compare(a.resetKind(), b.resetKind()) })

	var steps, fallbacks []shell.Step
	for _, g := range groups {
		s := shell.Step{
			Do: shell.After, Note: g.repeatsText(), Command: r.resetCommand(g),
			Text: resetTexts[g.resetKind()] + "Stop the groups now. When the partitions have leaders, reset them:",
		}
		if g.ResetTo != nil {
			steps = append(steps, s)
			continue
		}
		// --checked does not tell a broker whose turn will come from one that is gone for good.
		s.Do = shell.Fallback
		s.Nodes = shell.SortedNodes(g.of.facts.Successors())
		s.Text = onlyIfGone(s.Nodes) + s.Text
		fallbacks = append(fallbacks, s)
	}
	slices.SortStableFunc(fallbacks, func(a, b shell.Step) int { return slices.Compare(a.Nodes, b.Nodes) })

	deferred := slices.DeleteFunc(slices.Clone(r.result.Groups), func(g groupAhead) bool { return g.ResetTo != nil })
	return slices.Concat(steps, deferredSteps(deferred), fallbacks)
}

// withFewFallbacks returns the steps for the text. The fallbacks are rarely needed, and there can be one for each group
// in each partition. So the text has only maxRows of them, and a note on the others.
func withFewFallbacks(steps []shell.Step) []shell.Step {
	isFallback := func(s shell.Step) bool { return s.Do == shell.Fallback && s.Note != "" } // Only resets have notes.
	first := slices.IndexFunc(steps, isFallback)
	others := slices.DeleteFunc(slices.Clone(steps), isFallback)
	omitted := len(steps) - len(others) - maxRows
	if omitted <= 0 {
		return steps
	}
	shown := steps[first : first+maxRows] // resetSteps puts them next to each other.
	rest := shell.Step{
		Text: shown[maxRows-1].Text,
		Note: fmt.Sprintf("... and %s. To get all, run this command with --json BEFORE you start the broker.", program.Count(omitted, "more reset")),
	}
	return slices.Concat(others[:first], shown, []shell.Step{rest}, others[first:])
}

// repeatsText says what a reset costs. Remote storage tells only offsets, of which some can be markers of transactions.
func (g groupAhead) repeatsText() string {
	if g.MaxRepeated == 0 {
		return fmt.Sprintf("%s reads no record of %s again.", g.Group, g.id())
	}
	text := fmt.Sprintf("%s reads up to %s of %s again.", g.Group, countRecords(g.MaxRepeated), g.id())
	if g.ShorterTo != nil {
		text += fmt.Sprintf(" The shorter reset repeats none: write --to-offset %d in place of --to-earliest.", *g.ShorterTo)
	}
	return text
}

// deferredSteps name the groups whose resets depend on the log of a broker that is still stopped.
func deferredSteps(groups []groupAhead) []shell.Step {
	if len(groups) == 0 {
		return nil
	}
	var names []string
	var nodes []int32
	for _, g := range groups {
		names = append(names, g.Group)
		nodes = append(nodes, g.of.facts.Successors()...)
	}
	nodes = shell.SortedNodes(nodes)
	return []shell.Step{{Do: shell.After, Nodes: nodes, Text: fmt.Sprintf(
		"These groups may miss records, so stop them now: %s. Their resets depend on the logs of %s, where this command prints them. "+
			"If it prints none there, check the groups with docs/after-recovery.md.", output.Listed(slices.Compact(names)), nodeNames(nodes))}}
}

// replays reports whether a group goes back to the log start. A share group always does, since it commits no leader epoch.
func (g groupAhead) replays() bool { return g.target() <= g.of.facts.Remote.Start() }

func (r *report) resetCommand(g groupAhead) string {
	tool, topicFlag := "kafka-consumer-groups.sh", "--topic"
	switch g.Type {
	case streamsGroup:
		tool, topicFlag = "kafka-streams-groups.sh", "--input-topic"
	case shareGroup:
		tool = "kafka-share-groups.sh"
	}
	to := []string{"--to-offset", fmt.Sprint(g.target())}
	if g.replays() {
		to = []string{"--to-earliest"}
	}
	args := slices.Concat([]string{"--group", g.Group, topicFlag, patternOf(g.id()), "--reset-offsets"}, to, []string{"--execute"})
	return r.onTopic(g.Topic, r.kafka.Command(tool, args...))
}
