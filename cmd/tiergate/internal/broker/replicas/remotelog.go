// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cache/tiered"
	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/internal/survey"
)

func (r row) lacksSegments() bool { return r.of.Deleted != nil }

func (r row) isStale() bool { return r.Reason == survey.StaleRemoteEnd }

// deletedSegments returns a line for each partition whose oldest remote segments are gone.
func (r report) deletedSegments() (lines []string) {
	for _, p := range r.partitionsWith(row.lacksSegments) {
		gap := p.Deleted
		text := fmt.Sprintf("PROBLEM: %s has lost the offsets %d to %d in remote storage, and Kafka will not upload them again. ",
			name(p), gap.First, gap.End-1)
		leader, longest := p.Replica(p.Leader), longestCopy(p)
		switch longest {
		case nil:
			text += "No running replica has them on its disk."
		case leader:
			text += fmt.Sprintf("The leader, node %d, still has them on its disk from offset %d on.", leader.Node, max(leader.LocalStart, gap.First))
		default:
			text += fmt.Sprintf("Node %d still has them on its disk from offset %d on, but does not lead. Copy the partition's directory there.",
				longest.Node, max(longest.LocalStart, gap.First))
		}
		lines = append(lines, text)
	}
	return lines
}

// longestCopy returns the replica whose disk has most of the deleted offsets, or nil. It prefers the leader.
func longestCopy(p *survey.Partition) (longest *survey.Replica) {
	most := int64(0)
	for _, r := range p.Replicas {
		n := min(r.End, p.Deleted.End) - max(r.LocalStart, p.Deleted.First)
		if n > most || n > 0 && n == most && r.Node == p.Leader {
			longest, most = r, n
		}
	}
	return longest
}

func (r row) staleRemoteEnd() string {
	return fmt.Sprintf("is suspect: it counts the offsets up to %d as uploaded, but that upload was of records which a truncation has removed. "+
		"So it can delete new records that were never uploaded.", r.LastTiered())
}

func (r row) olderHistory() string {
	text := fmt.Sprintf("is suspect: it counts offset %d as uploaded, but remote storage has a record of a newer leader epoch there. "+
		"While this replica leads, consumers can get other records or none.", r.LastTiered())
	if _, ok := r.of.Repair(); !ok {
		text += " No intact replica is in sync, so do not remove it yet. Run this command again when one is."
	}
	return text
}

// earlyStartSteps repairs what a leader with an empty or short log leaves behind. Saving comes first, because a new leader
// raises the log start to the first remote segment.
func (r report) earlyStartSteps(size terminal.Size) string {
	deleted := r.partitionsWith(row.lacksSegments)
	topics := topicsOf(slices.DeleteFunc(slices.Clone(deleted), func(p *survey.Partition) bool { return longestCopy(p) == nil }))
	var nodes []int32
	for _, one := range r.rows {
		if one.isStale() {
			nodes = append(nodes, one.Node)
		}
	}
	slices.Sort(nodes)
	if len(deleted) == 0 && len(nodes) == 0 {
		return ""
	}

	var text strings.Builder
	steps := 0
	step := func(sentences string) {
		steps++
		text.WriteString(size.Wrap(fmt.Sprintf("%d. %s", steps, sentences)))
	}
	text.WriteString(size.Wrap("This happens when a broker leads with an empty or short log, as after a start before its restore. To repair it:"))
	if len(topics) > 0 {
		step("If you need the records that are still on a disk, save them before any restart or election. " +
			"Note the topics' local retention, turn it off, and watch the free disk space:")
		for _, topic := range topics {
			text.WriteString(r.tools.keepLocal(topic))
		}
		text.WriteString(size.Wrap("Then let the consumers finish, or copy the records to another topic and verify the copy. " +
			"Put the local retention back after the next step."))
	}
	if len(deleted) > 0 {
		step("Move each log start past the lost offsets, so that reads from the log start work. " +
			"This DELETES THOSE OFFSETS FROM EVERY DISK, and keeps all later ones:")
		text.WriteString(r.tools.deleteRecords("tiergate-delete.json", deleted))
	}
	if len(nodes) > 0 && r.rebuildSteps(size) != "" {
		step("Run the two reassignments below, because a restart could let a damaged replica lead.")
	}
	for _, node := range slices.Compact(nodes) {
		step(fmt.Sprintf("Restart the broker of node %d, and wait until it is in sync.", node))
	}
	step("Run this command again, and keep the producers stopped until these problems are gone.")
	return text.String() + "\n"
}

// uncheckedRemoteLogs returns a warning for each kind of cause for which --read could not check remote logs.
// A partition without a leader, or one that needs a restore, has its own message.
func (r report) uncheckedRemoteLogs() (lines []string) {
	var remedies []string
	unchecked := map[string][]*survey.Partition{}
	needsWarning := func(one row) bool { return one.of.RemoteLogErr != nil && !one.lacksLeader() && !one.needsRestore() }
	for _, p := range r.partitionsWith(needsWarning) {
		remedy := remedyFor(p.RemoteLogErr)
		if unchecked[remedy] == nil {
			remedies = append(remedies, remedy)
		}
		unchecked[remedy] = append(unchecked[remedy], p)
	}
	for _, remedy := range remedies {
		first := unchecked[remedy][0]
		lines = append(lines, fmt.Sprintf("WARNING: the remote log of %s could not be checked, such as %s: %s. %s",
			program.Count(len(unchecked[remedy]), "partition"), name(first), sentence(first.RemoteLogErr), remedy))
	}
	for i, line := range lines {
		lines[i] = strings.TrimSpace(line)
	}
	return lines
}

func remedyFor(err error) string {
	_, isGap := errors.AsType[survey.Gap](err)
	switch {
	case isGap:
		return "Unless the brokers use another metadata manager, that topic has lost records or the segments are gone. " +
			"Then copy the records that can still be read to another topic, before any restart or election."
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return "That needs READ on " + codec.RemoteLogMetadata + "."
	case errors.Is(err, survey.ErrNoMetadataTopic):
		return "That is normal if the brokers use another metadata manager."
	case errors.Is(err, survey.ErrOutOfTime):
		return "Run this command again with a longer --timeout."
	case errors.Is(err, tiered.ErrFull):
		return "Choose fewer topics with --topic."
	}
	return ""
}

// remoteLogCaveat returns a sentence if the word "intact" does not cover the remote log of some replicas.
func (r report) remoteLogCaveat() string {
	unchecked := r.partitionsWith(func(one row) bool { return one.State == survey.Intact && !one.of.RemoteLogChecked })
	switch {
	case len(unchecked) == 0:
		return ""
	case !r.read:
		return "The remote log was not checked. To check it, add --read."
	}
	return fmt.Sprintf("The remote log of %s was not checked.", program.Count(len(unchecked), "partition"))
}
