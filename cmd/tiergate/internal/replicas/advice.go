// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/program"
	"tiergate/internal/survey"
)

// namesListed bounds the topics that one line names.
const namesListed = 10

// advice returns the problems and what to do about them, or "".
func (r report) advice(size terminal.Size) string {
	type group struct {
		node  int32
		state survey.State
		why   string
	}
	var lines []string
	var groups []group
	members := map[group][]row{}
	for _, one := range r.rows {
		switch {
		case one.State == survey.Unknown || one.State == survey.Unreadable:
			g := group{one.Node, one.State, one.why()}
			if members[g] = append(members[g], one); len(members[g]) == 1 {
				groups = append(groups, g)
			}
		case one.isProblem():
			lines = append(lines, fmt.Sprintf("PROBLEM: %s-%d on node %d %s", one.of.Topic, one.of.Partition, one.Node, one.finding()))
		}
	}
	slices.SortStableFunc(groups, func(a, b group) int { return cmp.Compare(a.node, b.node) })
	for _, g := range groups {
		count, first := program.Count(len(members[g]), "replica"), members[g][0]
		if g.state == survey.Unknown {
			lines = append(lines, fmt.Sprintf("PROBLEM: unknown state of %s on node %d: %s", count, g.node, g.why))
			continue
		}
		lines = append(lines, fmt.Sprintf("PROBLEM: node %d cannot read remote storage for %s, such as %s-%d at %s. %s",
			g.node, count, first.of.Topic, first.of.Partition, sentence(first.Err), g.why))
	}
	if lines = append(lines, r.notices()...); len(lines) == 0 {
		return ""
	}
	var text strings.Builder
	for _, line := range lines {
		text.WriteString(size.Wrap(program.Printable(line)))
	}
	return text.String() + "\n" + r.repairs(size)
}

// notices are the problems and warnings that are not about one replica.
func (r report) notices() (lines []string) {
	if topics := r.hidden.Topics; len(topics) > 0 {
		names := strings.Join(topics[:min(len(topics), namesListed)], ", ")
		if len(topics) > namesListed {
			names += fmt.Sprintf(" and %d more", len(topics)-namesListed)
		}
		lines = append(lines, fmt.Sprintf("PROBLEM: this user may not describe %s: %s. Grant DESCRIBE, or choose topics with --topic.", program.Count(len(topics), "topic"), names))
	}
	if err := r.hidden.Unlisted; err != nil {
		lines = append(lines, fmt.Sprintf("PROBLEM: this user may not describe all topics, and could not list the others (%s). "+
			"Grant DESCRIBE on all topics or on the cluster, or choose topics with --topic.", sentence(err)))
	}
	for _, warning := range r.warnings {
		lines = append(lines, "WARNING: "+warning)
	}
	return lines
}

// sentence returns an error without the full stop of Kafka's texts.
func sentence(err error) string { return strings.TrimSuffix(err.Error(), ".") }

// why explains an unknown or unreadable replica. It is the same for all with one cause.
func (r row) why() string {
	switch {
	case r.State == survey.Unreadable:
		return "As leader it would not deliver those records. Its log has the cause: compare its plug-in's bucket, credentials and keys with the other brokers'."
	case r.Reason == survey.Offline:
		return "offline, although the broker runs: a log folder has failed. Replace that disk, and restart the broker."
	case r.Reason == survey.NoConfig:
		return "leader epochs are missing, which is damage only with remote storage, and the topic's config could not be read (" + sentence(r.Err) + "). That needs DESCRIBE_CONFIGS."
	case r.Reason == survey.NotRead && errors.Is(r.Err, kerr.TopicAuthorizationFailed):
		return "--read needs READ on the topic."
	case r.Reason == survey.NotRead:
		return "remote storage was not read: " + sentence(errors.Unwrap(r.Err)) + ". Run this command again, if need be with a longer --timeout."
	case r.Err != nil:
		return sentence(r.Err) + ". Check that broker, and run this command again."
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
		if r.Err != nil {
			what += ", and a lookup of the cause failed (" + sentence(r.Err) + ")"
		}
		return "is suspect: " + what + ". If it leads, the log start rises to its own, and the records below are deleted. " +
			"That is normal for a minute after a leader change, and if retention had deleted them there before remote storage was enabled. " +
			"To keep those records, remove the replica by a reassignment, and add it again. To give them up, run kafka-delete-records.sh."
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
	for _, one := range r.rows {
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
