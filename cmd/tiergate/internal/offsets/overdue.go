// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"slices"
	"strings"
	"time"

	"tiergate/codec"
	"tiergate/internal/overdue"
)

// samples returns what the tracker of overdue uploads needs of each row.
func (t *offsetTable) samples() []overdue.Sample {
	samples := make([]overdue.Sample, len(t.rows))
	for i, r := range t.rows {
		samples[i] = overdue.Sample{Topic: r.topic, TopicID: r.topicID, Partition: r.partition, Leader: r.leader, Config: r.config}
		if offsets, ok := r.offsets(); ok {
			samples[i].Offsets = &offsets
		}
		if start := r.cells[columnLocalLogStart].nullable(); start != nil {
			samples[i].LocalLogStart = *start
		}
	}
	return samples
}

// judge gives each row its verdict.
func (t *offsetTable) judge(samples []overdue.Sample, verdicts []overdue.Verdict) {
	for i, r := range t.rows {
		r.verdict = verdicts[i]
		r.oldest = samples[i].Oldest
		r.localBytes = samples[i].LocalBytes
		r.pendingBytes = samples[i].PendingBytes
	}
}

func (r *partitionRow) untiered() bool { return r.config.RemoteStorage == codec.RemoteStorageDisabled }

// overdueText returns the text in the table.
func (r *partitionRow) overdueText() string {
	state := r.verdict.State()
	switch {
	case r.untiered(), state == overdue.CopyDisabled:
		return "-"
	case state == overdue.Overdue:
		return r.verdict.Due.Round(time.Second).String()
	case state == overdue.OnTime:
		return "no"
	}
	return "unknown"
}

// headline says in one line whether uploads are overdue.
func (t *offsetTable) headline() string {
	var uploads overdue.Tally
	for _, r := range t.rows {
		if !r.untiered() {
			uploads.Add(r.verdict)
		}
	}
	parts := slices.DeleteFunc([]string{uploads.Trouble(), overdue.Doubt(uploads.Count(overdue.Unknown))},
		func(part string) bool { return part == "" })
	switch {
	case len(parts) > 0:
		line := strings.Join(parts, "; ")
		return strings.ToUpper(line[:1]) + line[1:] + "."
	case uploads.Count(overdue.OnTime) == 0:
		return "No listed partition uploads to remote storage."
	}
	return "No partition is overdue."
}

// undecidedNote explains rows whose pending records are known, but not whether they are overdue.
func (t *offsetTable) undecidedNote() string {
	undecided := func(r *partitionRow) bool {
		_, pending := r.progress().First()
		return pending && r.verdict.State() == overdue.Unknown
	}
	if !slices.ContainsFunc(t.rows, undecided) {
		return ""
	}
	return "note: OVERDUE can take some tables, and needs READ and DESCRIBE_CONFIGS.\n"
}
