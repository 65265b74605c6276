// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"slices"
	"time"

	"tiergate/cmd/tiergate/internal/broker/recovery"
	"tiergate/cmd/tiergate/internal/next"
)

// resetSteps reset the groups that would miss records. Groups with the same text are next to each other.
func (r *report) resetSteps() []next.Step {
	const (
		stop   = "Stop them now. When the partitions have leaders, reset them:"
		beyond = "These groups have committed offsets beyond the new end, and would miss new records. "
	)
	var atEnd, unsure, earlier, replaying []next.Step
	for _, g := range r.result.Groups {
		if g.ResetTo == nil {
			continue // openGroupsStep covers it.
		}
		s := next.Step{Do: next.After, Command: r.resetCommand(g)}
		switch {
		case g.replays():
			s.Text = "These share groups would miss records. Kafka's tool cannot set their offset, so they READ THE WHOLE PARTITION AGAIN. " + stop
			replaying = append(replaying, s)
		case *g.ResetTo < g.End:
			s.Text = "These groups may have read other records than the partition now has at the same offsets, " +
				"as after an early start or an unclean election. They go back to where the two histories part. " + stop
			earlier = append(earlier, s)
		case g.mayHideBranch():
			s.Text = beyond + "Their commits have no leader epoch. So if a broker has led with an empty or short log, " +
				"use --to-earliest in place of the offset or the time. " + stop
			unsure = append(unsure, s)
		default:
			s.Text = beyond + stop
			atEnd = append(atEnd, s)
		}
	}
	return slices.Concat(atEnd, unsure, earlier, replaying)
}

// mayHideBranch reports whether the group may have read a lost history that was never uploaded, and so has left no trace.
// That takes an election.
func (g groupAhead) mayHideBranch() bool {
	return g.epoch < 0 && slices.ContainsFunc(g.of.facts.Remote.Epochs, func(e recovery.Epoch) bool { return e.Epoch > 0 })
}

// replays reports whether a share group must go back to the log start. Its tool takes a time and no offset, and a time
// that is safe is known only for the end of the remote log.
func (g groupAhead) replays() bool {
	return g.Type == shareGroup && (*g.ResetTo < g.End || g.of.remote.MaxTimestamp < 0)
}

func (r *report) resetCommand(g groupAhead) string {
	tool, topicFlag := "kafka-consumer-groups.sh", "--topic"
	to := []string{"--to-offset", fmt.Sprint(*g.ResetTo)}
	switch g.Type {
	case streamsGroup:
		tool, topicFlag = "kafka-streams-groups.sh", "--input-topic"
	case shareGroup:
		// The time finds a restored record. A later one could skip new records, since producers choose the timestamps.
		tool = "kafka-share-groups.sh"
		to = []string{"--to-datetime", time.UnixMilli(g.of.remote.MaxTimestamp).UTC().Format("2006-01-02T15:04:05.000Z")}
	}
	if g.replays() {
		to = []string{"--to-earliest"}
	}
	args := slices.Concat([]string{"--group", g.Group, topicFlag, patternOf(g.id()), "--reset-offsets"}, to, []string{"--execute"})
	return r.onTopic(g.Topic, r.kafka.Command(tool, args...))
}
