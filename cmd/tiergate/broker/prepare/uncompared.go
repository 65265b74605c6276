// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"slices"

	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/internal/output"
	"tiergate/internal/program"
)

// uncompared is a log that the broker keeps, although the run has not compared it with that of the next leader.
type uncompared struct {
	name
	Reason reason `json:"reason"`
	Detail string `json:"detail,omitempty"`
}

var uncomparedSentences = map[reason]string{
	unreadableLog:  "the local log could not be read",
	epochsMissing:  "the local log has no leader epochs",
	unknownReplica: "the leader did not say what it has",
	lossAccepted:   "--accept-loss leaves the partition to Kafka",
	notChosen:      "--topic or --exclude-topic leaves the partition out",
}

// whyUncompared returns "" if the log was compared, or needs no comparison.
func (j *judgment) whyUncompared() reason {
	switch {
	case j.Action != recovery.None, j.leader < 0 && !j.facts.Restore:
		return ""
	case j.facts.Local.Presence == recovery.CannotRead:
		return unreadableLog
	case j.leader < 0 && j.isLeftToKafka():
		return lossAccepted
	case j.leader >= 0 && j.needsLeader() && j.leaderSays.leader == nil:
		return unknownReplica
	case j.leader >= 0 && j.State == recovery.EpochsMissing:
		return epochsMissing
	}
	return ""
}

// noteUnread notes the logs that could not be compared. A later judgment replaces an earlier one.
func (g *gatherer) noteUnread(all judgments) {
	for _, j := range all {
		delete(g.unread, j.Partition)
		if j.whyUncompared() != "" {
			g.unread[j.Partition] = j
		}
	}
}

// allUncompared returns result.NotCompared.
func (r *run) allUncompared() []uncompared {
	if !r.judged || r.result.HeldBack {
		return nil
	}
	rows := []uncompared{}
	for _, j := range r.gatherer.unread {
		row := uncompared{name: nameOf(j.Partition), Reason: j.whyUncompared()}
		if j.loadErr != nil {
			row.Detail = j.loadErr.Error()
		}
		rows = append(rows, row)
	}
	if r.options.Restore && r.metadata != nil {
		for _, p := range r.replicas(r.isLeftOut) {
			rows = append(rows, uncompared{name: nameOf(p.Partition), Reason: notChosen})
		}
	}
	slices.SortFunc(rows, func(a, b uncompared) int { return a.id().Compare(b.id()) })
	return rows
}

// isLeftOut reports whether --topic or --exclude-topic is all that keeps a restore from comparing a log.
func (r *run) isLeftOut(p *partition) bool {
	return !r.options.policy().Chosen(p.Topic) && r.dirs.PartitionDir(p.Partition) != nil && r.gatherer.unread[p.Partition] == nil
}

// notComparedText admits that a start may drop records. Of the errors behind one reason, it shows the first.
func (res *result) notComparedText() string {
	if len(res.NotCompared) == 0 {
		return ""
	}
	var groups output.Groups
	sentences := map[reason]string{}
	for _, row := range res.NotCompared {
		if sentences[row.Reason] == "" {
			sentences[row.Reason] = uncomparedSentences[row.Reason]
			if row.Detail != "" {
				sentences[row.Reason] += ": " + program.Printable(row.Detail)
			}
		}
		groups.Add(sentences[row.Reason], row.id().String())
	}
	return fmt.Sprintf("NOT COMPARED: %s, so it is unknown whether a start drops records there.\n%s",
		program.Count(len(res.NotCompared), "log"), groups)
}
