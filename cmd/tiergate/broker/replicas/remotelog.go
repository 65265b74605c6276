// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cmd/tiergate/shell"
	"tiergate/codec"
	"tiergate/internal/program"
	"tiergate/upstream/remotemetadata"
	"tiergate/upstream/survey"
)

func (r row) lacksSegments() bool { return r.of.Deleted != nil }

func (r row) hasGap() bool { return r.of.Gap != nil }

// hasLocalCopy reports whether a disk still has some of the offsets that remote storage has lost.
func (r row) hasLocalCopy() bool {
	return (r.lacksSegments() || r.hasGap()) && longestCopy(r.of) != nil
}

func (r row) isStale() bool { return r.Reason == survey.StaleRemoteEnd }

// lostOffsets returns the offsets that remote storage has lost. A partition has at most one of the two findings.
func lostOffsets(p *survey.Partition) *survey.Gap { return cmp.Or(p.Deleted, p.Gap) }

// deletedSegments returns a line for each partition that has lost remote segments, and one with the known causes.
func (r report) deletedSegments() (lines []string) {
	for _, p := range r.partitionsWith(func(one row) bool { return one.lacksSegments() || one.hasGap() }) {
		gap := lostOffsets(p)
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
		if longest != nil && p.CopyDisabled {
			text += " They stay there while copying is disabled."
		}
		lines = append(lines, text)
	}
	if len(lines) == 0 {
		return nil
	}
	return append(lines, "Kafka deletes such segments if remote storage is turned off with remote.log.delete.on.disable=true, "+
		"and if a broker leads with an empty or short log, as after a start before its restore.")
}

// longestCopy returns the replica whose disk has most of the lost offsets, or nil. It prefers the leader.
func longestCopy(p *survey.Partition) (longest *survey.Replica) {
	gap := lostOffsets(p)
	most := int64(0)
	for _, r := range p.Replicas {
		n := min(r.End, gap.End) - max(r.LocalStart, gap.First)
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

func (r report) saveLostOffsets() []shell.Step {
	topics := topicsOf(r.partitionsWith(row.hasLocalCopy))
	if len(topics) == 0 {
		return nil
	}
	const text = "If you need the lost offsets that are still on a disk, save them now. Let the consumers finish, or copy the records to " +
		"another topic and verify the copy. You can also leave copying disabled until retention has passed them, and enable it then."
	return []shell.Step{{Do: shell.Save, Text: text, Topics: topics}}
}

// deletions give up the offsets that remote storage has lost.
func (r report) deletions() []shell.Step {
	certain := r.partitionsWith(func(one row) bool { return one.lacksSegments() && one.of.DeletedEndIsCertain() })
	const text = "Move each log start past the lost offsets, so that reads from the log start no longer depend on them. " +
		"This DELETES THOSE OFFSETS FROM EVERY DISK, and keeps all later ones:"
	return append(shell.Step{Do: shell.Delete, Text: text}.WithCommands(r.tools.deleteRecords(certain)), r.enableCopying()...)
}

// gapSteps has no command, because a higher log start would also delete records that can be read.
func (r report) gapSteps() []shell.Step {
	topics := topicsOf(r.partitionsWith(row.hasGap))
	if len(topics) == 0 {
		return nil
	}
	const text = "Where the lost offsets are a gap inside the remote log, move the consumers that reach the gap past it. " +
		"The finding stays until retention has passed the gap. To end it earlier, delete the records up to the gap's end, " +
		"which deletes all older records too."
	return []shell.Step{{Do: shell.Fix, Text: text, Topics: topics}}
}

// staleRestarts make brokers forget an end of the remote log that belongs to a truncated history.
func (r report) staleRestarts() (steps []shell.Step) {
	var nodes []int32
	for _, one := range r.rows {
		if one.isStale() {
			nodes = append(nodes, one.Node)
		}
	}
	for _, node := range shell.SortedNodes(nodes) {
		text := fmt.Sprintf("Restart the broker of node %d, and wait until it is in sync.", node)
		steps = append(steps, shell.Step{Do: shell.Restart, Nodes: []int32{node}, Text: text})
	}
	return steps
}

// uncheckedRemoteLogs returns a line for each kind of cause for which remote logs could not be checked.
// A partition without a leader, or one that needs a restore, has its own message.
func (r report) uncheckedRemoteLogs() []string {
	failed := r.partitionsWith(func(one row) bool { return one.of.LacksRemoteLogCheck() && !one.lacksLeader() && !one.needsRestore() })
	ruledOut := r.partitionsWith(func(one row) bool { return one.of.RemoteLogErr != nil && !one.of.LacksRemoteLogCheck() })
	return slices.Concat(uncheckedLines("PROBLEM", failed), uncheckedLines("WARNING", ruledOut))
}

func uncheckedLines(label string, partitions []*survey.Partition) (lines []string) {
	var remedies []string
	unchecked := map[string][]*survey.Partition{}
	for _, p := range partitions {
		remedy := remedyFor(p.RemoteLogErr)
		if unchecked[remedy] == nil {
			remedies = append(remedies, remedy)
		}
		unchecked[remedy] = append(unchecked[remedy], p)
	}
	for _, remedy := range remedies {
		first := unchecked[remedy][0]
		line := fmt.Sprintf("%s: the remote log of %s could not be checked, such as %s: %s. %s",
			label, program.Count(len(unchecked[remedy]), "partition"), name(first), sentence(first.RemoteLogErr), remedy)
		lines = append(lines, strings.TrimSpace(line))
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
		return "Grant READ on " + codec.RemoteLogMetadata + ". If the brokers use another metadata manager, grant DESCRIBE_CONFIGS on the cluster instead."
	case errors.Is(err, survey.ErrOtherManager):
		return "tiergate cannot read that manager's metadata."
	case errors.Is(err, remotemetadata.ErrNoTopic):
		return "The brokers create that topic soon after their first start. If it was deleted, see \"Lost metadata\" in docs/replicas.md."
	case errors.Is(err, survey.ErrOutOfTime), errors.Is(err, context.DeadlineExceeded):
		return "Run this command again with a longer --timeout."
	case errors.Is(err, remotemetadata.ErrNoLeader):
		return "Start a broker that still has that partition on its disk."
	case kerr.IsRetriable(err):
		return "Run this command again."
	}
	return ""
}

// scope says what the word "intact" covers, or returns "" if no replica has that state.
func (r report) scope() string {
	intact := r.partitionsWith(func(one row) bool { return one.State == survey.Intact })
	unchecked := r.partitionsWith(func(one row) bool { return !one.of.RemoteLogChecked })
	switch {
	case len(intact) == 0:
		return ""
	case len(unchecked) > 0:
		return fmt.Sprintf("Checked: offsets and leader epochs. The remote log of %s was not checked.", program.Count(len(unchecked), "partition"))
	case !r.checkedAt.IsZero():
		return fmt.Sprintf("Checked: offsets and leader epochs now, and the remote log's metadata at %s.", r.checkedAt.Format(time.TimeOnly))
	}
	return "Checked: offsets, leader epochs and the remote log's metadata."
}
