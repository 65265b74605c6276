// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/output"
	"tiergate/internal/program"
	"tiergate/upstream/monitor/overdue"
)

// maxExamples is how many partitions of one group get a line of their own.
const maxExamples = 5

// detail is how much of a verdict is shown.
type detail uint8

const (
	withCommands detail = iota
	withoutCommands
	// oneLineEach has one line for each group of partitions.
	oneLineEach
)

// report returns the verdict: the headline, and then each group of partitions that are not simply on time.
func (rd *round) report(size output.Size, kafka tools, shown detail) string {
	var text strings.Builder
	text.WriteString(size.Wrap(rd.headline() + "\n" + rd.disks.nearlyFull() + rd.hiddenText()))
	for _, g := range rd.groups() {
		if shown == oneLineEach {
			text.WriteString(size.Wrap(g.line()))
			continue
		}
		text.WriteString("\n" + size.Wrap(g.text()))
		if shown == withCommands && g.needsAction {
			text.WriteString(shell.Printer{Size: size}.Text(kafka.remedy(g.rows)))
		}
	}
	if shown != withCommands && slices.ContainsFunc(rd.rows, (*partitionRow).needsAction) {
		text.WriteString(size.Wrap("For more, replace --watch with --check."))
	}
	return text.String()
}

// headline says whether uploads are overdue, how much waits, and how full the disks are.
func (rd *round) headline() string {
	uploads, partitions := rd.tally()
	late, unknown := uploads.Count(overdue.Overdue), uploads.Count(overdue.Unknown)
	unverified := uploads.Count(overdue.Unverified)
	var sentences []string
	if late > 0 {
		sentences = append(sentences, share(late, partitions)+" overdue, "+uploads.By()+".")
	}
	if unknown > 0 {
		doubt := overdue.Doubt(unknown)
		sentences = append(sentences, strings.ToUpper(doubt[:1])+doubt[1:]+".")
	}
	if n := uploads.Count(overdue.CatchingUp); n > 0 {
		sentences = append(sentences, share(n, partitions)+" catching up, and not on time yet.")
	}
	anyTiered := slices.ContainsFunc(rd.rows, (*partitionRow).tiered)
	switch {
	case len(sentences) > 0:
	case partitions == 0:
		sentences = append(sentences, "No listed partition uploads to remote storage.")
	case !anyTiered:
		sentences = append(sentences, "No listed partition is known to upload to remote storage.")
	case rd.hidden.Any():
		sentences = append(sentences, "It is unknown whether partitions of hidden topics are overdue.")
	case unverified > 0:
		sentences = append(sentences, "No partition is known to be overdue.")
	default:
		sentences = append(sentences, "No partition is overdue.")
	}
	if unverified > 0 {
		sentences = append(sentences, share(unverified, partitions)+" unverified: "+overdue.Unnoticed+".")
	}
	if n := uploads.Count(overdue.OnTime); late == 0 && n > 0 && anyTiered {
		sentences = append(sentences, share(n, partitions)+" on time.")
	}
	return strings.Join(slices.Concat(sentences, rd.backlog(), rd.disks.fullest()), " ")
}

// share returns a text such as "2 of 407 partitions are".
func share(n, of int) string {
	verb := " are"
	if n == 1 {
		verb = " is"
	}
	return output.Grouped(n) + " of " + countPartitions(of) + verb
}

func countPartitions(n int) string {
	if n == 1 {
		return "1 partition"
	}
	return output.Grouped(n) + " partitions"
}

// backlog returns a sentence on the bytes that are not uploaded yet, if any are known.
func (rd *round) backlog() []string {
	var bytes int64
	var atLeast string
	for _, r := range rd.rows {
		switch {
		case r.untiered(), r.is(overdue.CopyDisabled):
		case r.pendingBytes == nil:
			atLeast = "At least "
		default:
			bytes += *r.pendingBytes
		}
	}
	if bytes == 0 {
		return nil
	}
	return []string{atLeast + output.Bytes(bytes) + " are not uploaded yet."}
}

func (rd *round) hiddenText() (text string) {
	operation := "READ"
	if rd.withoutRead {
		operation = "DESCRIBE"
	}
	if topics := rd.hidden.Topics; len(topics) > 0 {
		text = "These topics are hidden, and need " + operation + " and DESCRIBE_CONFIGS to be checked: " + program.Printable(output.Listed(topics)) + ".\n"
	}
	switch err := rd.hidden.Unlisted; {
	case errors.Is(err, errNotSearched):
		text += fmt.Sprintf("ACLs may hide topics, and %v.\n", err)
	case err != nil:
		text += "ACLs may hide topics. To find them, grant DESCRIBE on the cluster, or name the topics with --topic.\n"
	}
	return text
}

// group has partitions with the same cause or state, the longest wait first.
type group struct {
	title       string
	needsAction bool
	rows        []*partitionRow
}

// groups returns the partitions with a cause, those that are overdue without one, and those in the other states
// except on time and unverified.
func (rd *round) groups() (groups []group) {
	rows := slices.SortedStableFunc(slices.Values(rd.rows), func(a, b *partitionRow) int {
		return cmp.Compare(b.verdict.Due, a.verdict.Due)
	})
	troubled := rowsWith(rows, (*partitionRow).needsAction)
	for _, cause := range append(overdue.Causes(), "") {
		title := "Cause " + cmp.Or(string(cause), "not known")
		groups = append(groups, group{title, true, rowsWith(troubled, func(r *partitionRow) bool { return r.verdict.Cause == cause })})
	}
	in := func(state overdue.State) []*partitionRow {
		return rowsWith(rows, func(r *partitionRow) bool { return r.is(state) && !r.needsAction() })
	}
	unknown := in(overdue.Unknown)
	byGap := map[overdue.Gap][]*partitionRow{}
	for _, r := range unknown {
		gap := unknown[0].verdict.Gap
		if len(unknown) > maxExamples { // One group would hide some of the reasons.
			gap = r.verdict.Gap
		}
		byGap[gap] = append(byGap[gap], r)
	}
	for _, gap := range slices.Sorted(maps.Keys(byGap)) {
		groups = append(groups, group{title: "No verdict", rows: byGap[gap]})
	}
	groups = append(groups,
		group{title: "Catching up", rows: in(overdue.CatchingUp)},
		group{title: "Delayed", rows: in(overdue.Delayed)},
		group{title: "Copying is disabled", rows: in(overdue.CopyDisabled)})
	return slices.DeleteFunc(groups, func(g group) bool { return len(g.rows) == 0 })
}

func (g group) line() string {
	names := make([]string, len(g.rows))
	for i, r := range g.rows {
		names[i] = r.place()
	}
	return g.title + ": " + output.Listed(names) + "\n"
}

// text shows the first partitions. If there are more, it counts all of them by leader and by topic.
func (g group) text() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s, %s:\n", g.title, countPartitions(len(g.rows)))
	for _, r := range g.rows[:min(len(g.rows), maxExamples)] {
		fmt.Fprintf(&text, "  %s: %s.", r.place(), program.Printable(r.finding()))
		if g.needsAction && !r.is(overdue.Overdue) {
			text.WriteString(" It is not known to be overdue yet.")
		}
		text.WriteString("\n")
	}
	if len(g.rows) > maxExamples {
		list := output.Listed
		if g.needsAction {
			list = func(names []string) string { return strings.Join(names, ", ") }
		}
		fmt.Fprintf(&text, "  and %s more.\n  By leader: %s.\n  By topic: %s.\n", output.Grouped(len(g.rows)-maxExamples),
			list(counted(g.rows, (*partitionRow).leaderName)),
			list(counted(g.rows, func(r *partitionRow) string { return program.Printable(r.Topic) })))
	}
	if g.needsAction {
		text.WriteString(g.rows[0].verdict.Cause.NextStep() + "\n")
	}
	return text.String()
}

// counted returns each name with the number of its rows, such as "orders (16)", the most frequent first.
func counted(rows []*partitionRow, nameOf func(*partitionRow) string) []string {
	counts := map[string]int{}
	for _, r := range rows {
		counts[nameOf(r)]++
	}
	names := slices.SortedFunc(maps.Keys(counts), func(a, b string) int { return cmp.Or(counts[b]-counts[a], strings.Compare(a, b)) })
	for i, name := range names {
		names[i] = fmt.Sprintf("%s (%s)", name, output.Grouped(counts[name]))
	}
	return names
}

func (r *partitionRow) leaderName() string {
	if r.Leader < 0 {
		return "no node"
	}
	return fmt.Sprintf("node %d", r.Leader)
}

// place returns a text such as "orders-17 on node 2".
func (r *partitionRow) place() string {
	if r.Leader < 0 {
		return program.Printable(r.String()) + " without a leader"
	}
	return program.Printable(r.String()) + " on " + r.leaderName()
}
