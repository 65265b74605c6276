// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"fmt"
	"slices"
	"strings"

	"tiergate/upstream/monitor/overdue"
)

// offsets returns the offsets that decide how far the partition is uploaded. ok is false if any of them is missing.
func (r *partitionRow) offsets() (o overdue.Offsets, ok bool) {
	start := r.cells[columnLogStart]
	tiered := r.cells[columnLatestTiered]
	from := r.cells[columnPendingUpload]
	end := r.cells[columnEnd]
	ok = (from.state == cellReturned || from.state == cellUnknown) && end.state == cellReturned &&
		(from.offset >= 0 || start.state == cellReturned && tiered.state == cellReturned)
	return overdue.Offsets{LogStart: start.offset, LatestTiered: tiered.offset, PendingUpload: from.offset, End: end.offset}, ok
}

func (r *partitionRow) progress() overdue.Progress {
	if o, ok := r.offsets(); ok {
		return overdue.ProgressOf(o, r.config).UpTo(r.logEnd)
	}
	return overdue.Progress{}
}

// unknown returns why the pending records are unknown although the offsets were returned, or "".
func (r *partitionRow) unknown() overdue.Reason {
	if why := r.progress().Unknown(); why != overdue.ReasonNoOffsets {
		return why
	}
	return ""
}

// quickToProbe is how many partitions of a leader get their first verdict within about 3 s.
const quickToProbe = 400

// probingNote announces a first verdict that takes long, and is empty otherwise.
func (t *offsetTable) probingNote() string {
	if t.mostOnOneLeader() <= quickToProbe {
		return ""
	}
	return fmt.Sprintf("note: looking for closed segments in %s, which takes about 7 s for each 1,000 of a leader\n", countPartitions(len(t.rows)))
}

// probingNote is that of the table, unless nothing is probed.
func (c *Options) probingNote(t *offsetTable) string {
	if c.WithoutRead {
		return ""
	}
	return t.probingNote()
}

// computedNote is for a table whose -6 does not come from the brokers.
const computedNote = "note: tiergate has computed the earliest pending upload offset (-6) from other offsets, " +
	"because a leader does not serve it.\n"

// notes says whether -6 is computed, and has a line for each reason why a row has "unknown".
func (t *offsetTable) notes() string {
	var text strings.Builder
	if slices.ContainsFunc(t.rows, func(r *partitionRow) bool { return r.computed }) {
		text.WriteString(computedNote)
	}
	for _, why := range overdue.Reasons() {
		rows := rowsWith(t.rows, func(r *partitionRow) bool { return r.unknown() == why })
		if len(rows) == 0 {
			continue
		}
		more := ""
		if len(rows) > 1 {
			more = fmt.Sprintf(" and %d more", len(rows)-1)
		}
		fmt.Fprintf(&text, "note: the pending records of %s%s are unknown: %v\n", rows[0].Partition, more, why)
	}
	return text.String()
}
