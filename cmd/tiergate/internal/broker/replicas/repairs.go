// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"fmt"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/internal/shell"
	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/program"
	"tiergate/internal/survey"
)

// repairs returns the steps that repair what was found, or "". Each section ends with an empty line.
func (r report) repairs(size terminal.Size) string {
	return r.electionSteps(size) + r.uncleanElectionSteps(size) + r.restoreSteps(size) + r.earlyStartSteps(size) +
		r.retentionSteps(size) + r.rebuildSteps(size) + r.demotionSteps(size) + r.abortSteps(size) + r.restartSteps(size)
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

func (r report) electionSteps(size terminal.Size) string {
	partitions := slices.DeleteFunc(r.partitionsWith(row.lacksLeader), func(p *survey.Partition) bool {
		verdict, _ := p.Election()
		return verdict != survey.ElectionSafe
	})
	if len(partitions) == 0 {
		return ""
	}
	return size.Wrap("To elect leaders, run a preferred election. It chooses only among the replicas that Kafka knows to be complete.") +
		r.tools.elect("tiergate-elect.json", partitions) + "\n"
}

// uncleanElectionSteps keeps the stops that later steps need from harming other partitions.
func (r report) uncleanElectionSteps(size terminal.Size) string {
	stopsBroker := func(one row) bool { return one.isStale() || one.needsRestarts() || one.needsRestore() }
	exposed := r.partitionsWith(func(one row) bool { return one.of.MayElectUncleanly })
	if len(exposed) == 0 || !slices.ContainsFunc(r.rows, stopsBroker) {
		return ""
	}
	var text strings.Builder
	text.WriteString(size.Wrap(fmt.Sprintf("The steps below stop brokers. In partitions such as %s, an unclean election could then choose "+
		"a replica that is not in sync, which would delete records. "+
		"Note these topics' setting, turn it off first, and put it back after the last restart:", program.Printable(name(exposed[0])))))
	for _, topic := range topicsOf(exposed) {
		text.WriteString(r.tools.SetConfig(topic, survey.UncleanElections+"=false") + "\n")
	}
	return text.String() + "\n"
}

// topicsOf returns each topic once, in order.
func topicsOf(partitions []*survey.Partition) []string {
	var topics []string
	for _, p := range partitions {
		topics = append(topics, p.Topic)
	}
	return slices.Compact(slices.Sorted(slices.Values(topics)))
}

func (r report) retentionSteps(size terminal.Size) string {
	topics := topicsOf(r.partitionsWith(row.lacksMetadata))
	if len(topics) == 0 {
		return ""
	}
	var text strings.Builder
	text.WriteString(size.Wrap("Brokers that still have the lost metadata in memory go on deleting local segments, which may be the last " +
		"copies that can be read. Stop that first, and watch the free disk space:"))
	for _, topic := range topics {
		text.WriteString(r.tools.keepLocal(topic))
	}
	return text.String() + "\n"
}

func (r report) rebuildSteps(size terminal.Size) string {
	var without, restored []shell.Assignment
	for _, p := range r.partitionsWith(row.NeedsRebuild) {
		if repair, ok := p.Repair(); ok {
			without = append(without, assign(p, repair.Without))
			restored = append(restored, assign(p, repair.Restored))
		}
	}
	if len(without) == 0 {
		return ""
	}
	text := size.Wrap("To repair the replicas, run two reassignments. "+
		"Until the first has ended, do not restart the leaders of these partitions or elect others.\n"+
		"1. Remove the affected replicas, and those that are not in sync. Their brokers delete their logs. "+
		"Writes with acks=all fail if fewer than min.insync.replicas remain; to avoid that, add another replica first.") +
		r.tools.reassign("tiergate-remove.json", without) +
		size.Wrap("2. When --verify reports that the reassignment is completed, and remote storage works, add the replicas again. "+
			"They come last in the list, so that none is the preferred leader.") +
		r.tools.reassign("tiergate-add.json", restored) +
		size.Wrap("3. When they are in sync, run this command again. If they are intact, you can restore the old order.")
	if slices.ContainsFunc(r.rows, row.lacksMetadata) {
		text += size.Wrap("4. Restart, one at a time, the brokers that have been running since before the metadata was lost. " +
			"The leaders then upload their logs again, and you can restore the local retention. " +
			"If a partition has uploaded a segment since the loss, copy its older records to another topic before any restart or election: " +
			"a new leader deletes all records below the first segment that has metadata.")
	}
	return text + "\n"
}

func (r report) abortSteps(size terminal.Size) string {
	var commands strings.Builder
	seen := map[*survey.Partition]bool{}
	for _, one := range r.rows {
		if one.Reason == survey.HangingTransaction && !seen[one.of] {
			seen[one.of] = true
			commands.WriteString(r.tools.abort(one.of, one.Transaction))
		}
	}
	if len(seen) == 0 {
		return ""
	}
	return size.Wrap("Kafka's tools can end a hanging transaction only by aborting it. That hides its records from read_committed consumers, "+
		"also if it had been committed. If you need those records, read them with read_uncommitted. To abort:") + commands.String() + "\n"
}

func (r report) demotionSteps(size terminal.Size) string {
	var orders []shell.Assignment
	var partitions []*survey.Partition
	var text string
	for _, p := range r.partitionsWith(func(one row) bool { return one.Reason == survey.DeliversAborted }) {
		switch order, ok := p.Demotion(); {
		case !ok:
		case isInOrder(p, order):
			text = size.Wrap("The aborted records are hidden, because other replicas lead already. That need not keep the producers stopped.")
		default:
			orders = append(orders, assign(p, order))
			partitions = append(partitions, p)
		}
	}
	if len(orders) > 0 {
		text = size.Wrap("To keep aborted records hidden, let other replicas lead:") +
			r.tools.reassign("tiergate-order.json", orders) +
			r.tools.elect("tiergate-lead.json", partitions)
	}
	if text == "" {
		return ""
	}
	return text +
		size.Wrap("The affected replicas are intact again once the new leader has uploaded the segment with the abort, "+
			"which is usually its next upload. Until then, do not restart that leader or rebuild another replica.") + "\n"
}

// isInOrder reports whether a reassignment to that order, and a preferred election, would change nothing.
func isInOrder(p *survey.Partition, order []int32) bool {
	return p.Leader == order[0] && slices.EqualFunc(p.Replicas, order, func(r *survey.Replica, node int32) bool { return r.Node == node })
}
