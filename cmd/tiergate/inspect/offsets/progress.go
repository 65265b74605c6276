// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"fmt"
	"slices"
	"strings"

	"tiergate/upstream/monitor/upload"
)

// offsets returns the offsets that decide how far the partition is uploaded. ok is false if any of them is missing.
func (r *partitionRow) offsets() (o upload.Offsets, ok bool) {
	start := r.cells[columnLogStart]
	tiered := r.cells[columnLatestTiered]
	from := r.cells[columnPendingUpload]
	end := r.cells[columnEnd]
	ok = (from.state == cellReturned || from.state == cellUnknown) && end.state == cellReturned &&
		(from.offset >= 0 || start.state == cellReturned && tiered.state == cellReturned)
	return upload.Offsets{LogStart: start.offset, LatestTiered: tiered.offset, PendingUpload: from.offset, End: end.offset}, ok
}

func (r *partitionRow) progress() upload.Progress {
	if o, ok := r.offsets(); ok {
		return upload.Of(o, r.config).UpTo(r.logEnd)
	}
	return upload.Progress{}
}

// unknown returns why the pending records are unknown although the offsets were returned, or "".
func (r *partitionRow) unknown() upload.Reason {
	if why := r.progress().Unknown(); why != upload.NoOffsets {
		return why
	}
	return ""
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
	for _, why := range upload.Reasons() {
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
