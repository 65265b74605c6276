// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/program"
	"tiergate/internal/survey"
)

// advice returns the problems and what to do about them, or "".
func (r report) advice(size terminal.Size) string {
	var lines []string
	unknown := map[string]int{}
	for _, one := range r {
		switch {
		case one.State == survey.Unknown:
			unknown[fmt.Sprintf("on node %d: %s", one.Node, one.whyUnknown())]++
		case one.isProblem():
			lines = append(lines, fmt.Sprintf("%s-%d on node %d %s", one.of.Topic, one.of.Partition, one.Node, one.finding()))
		}
	}
	for _, why := range slices.Sorted(maps.Keys(unknown)) {
		lines = append(lines, fmt.Sprintf("unknown state of %s %s", program.Count(unknown[why], "replica"), why))
	}
	if len(lines) == 0 {
		return ""
	}
	var text strings.Builder
	for _, line := range lines {
		text.WriteString(size.Wrap("PROBLEM: " + program.Printable(line)))
	}
	return text.String() + "\n" + r.repairs(size)
}

func (r row) whyUnknown() string {
	switch {
	case r.Err != nil:
		return strings.TrimSuffix(r.Err.Error(), ".") + ". Check that broker, and run this command again."
	case r.Reason == survey.NoLeader:
		return "no leader returned a log start to compare with. Run this command again when the leader responds."
	}
	return "a finding could not be confirmed. Run this command again, if need be with a longer --timeout."
}

// finding describes a damaged or suspect replica.
func (r row) finding() string {
	what := fmt.Sprintf("it lacks the leader epochs from its log start %d on", r.LogStart)
	if r.Reason == survey.StartAboveLeader {
		what = fmt.Sprintf("its log start %d is above the leader's %d", r.LogStart, r.of.Replica(r.of.Leader).LogStart)
	}
	if r.State == survey.Suspect {
		return "is suspect: " + what + ". That is normal for a minute after a leader change. " +
			"If it lasts, the replica is damaged: remove it by a reassignment, and add it again."
	}
	harm := "As leader it would delete remote data."
	if r.Node == r.of.Leader {
		harm = "It is the leader, and may have deleted remote data already."
	}
	if _, ok := r.of.Repair(); !ok {
		harm += " No intact replica is in sync, so do not remove it yet. Copy the partition's objects in remote storage, " +
			"start or add another replica, and run this command again when that one is in sync."
	}
	return "is damaged: " + what + ". " + harm
}

// plan is a file for kafka-reassign-partitions.sh.
type plan struct {
	Version    int          `json:"version"`
	Partitions []assignment `json:"partitions"`
}

type assignment struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"`
}

// line is never wrapped, so that it can be copied.
func (p plan) line() string {
	text, _ := json.Marshal(p) // it has only numbers and strings
	return program.Printable(string(text)) + "\n"
}

// repairs returns the steps that rebuild the damaged replicas, or "".
func (r report) repairs(size terminal.Size) string {
	without, restored, seen := plan{Version: 1}, plan{Version: 1}, map[*survey.Partition]bool{}
	for _, one := range r {
		if one.State != survey.Damaged || seen[one.of] {
			continue
		}
		seen[one.of] = true
		if repair, ok := one.of.Repair(); ok {
			without.Partitions = append(without.Partitions, assignment{one.of.Topic, one.of.Partition, repair.Without})
			restored.Partitions = append(restored.Partitions, assignment{one.of.Topic, one.of.Partition, repair.Restored})
		}
	}
	if len(without.Partitions) == 0 {
		return ""
	}
	return size.Wrap("To repair them, run two reassignments. Until the first has ended, do not restart these partitions' leaders or elect others.\n"+
		"Save each plan in a file, and run: kafka-reassign-partitions.sh --bootstrap-server HOST:PORT --reassignment-json-file FILE --execute\n"+
		"1. Remove the damaged replicas, and those that are not in sync. Their brokers delete their logs. "+
		"Writes with acks=all fail if fewer than min.insync.replicas remain; to avoid that, add another replica first.") + without.line() +
		size.Wrap("2. When --verify reports the end, and remote storage works, add them again. They are last, so that none is the preferred leader.") + restored.line() +
		size.Wrap("3. When they are in sync, run this command again. If they are intact, you can restore the old order.") + "\n"
}
