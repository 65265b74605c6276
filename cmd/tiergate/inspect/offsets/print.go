// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package offsets

import (
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/output"
	"tiergate/upstream/monitor/overdue"
)

// legend explains which columns are offsets and which are counts. The headings of piped output cannot say so, because
// scripts read them.
const legend = "note: the columns from LOG START to END are offsets; RECORDS PENDING is a count.\n"

// text returns the table of some rows. A narrow terminal gets headings of two lines, and then fewer columns.
func (t *offsetTable) text(rows []*partitionRow, size output.Size) string {
	header := []string{"TOPIC", "PARTITION", "LEADER"}
	for _, c := range columns() {
		header = append(header, c.name)
	}
	const leader, offsets = 2, 3 // the places of the columns
	if size != (output.Size{}) {
		header[offsets+columnPendingUpload] = "PENDING FROM" // people mistake PENDING UPLOAD for a count
	}
	header = append(header, "RECORDS PENDING")
	if t.watched {
		header = append(header, "OLDEST PENDING", "BYTES PENDING", "LOCAL BYTES", "OVERDUE")
	}
	table := output.Table{Lines: [][]string{header}, Numbers: 1}
	for _, r := range rows {
		line := append(r.line(), r.age(), bytesText(r.pendingBytes), bytesText(r.localBytes), r.overdueText())
		table.Lines = append(table.Lines, line[:len(header)])
	}
	if text, _ := (output.Size{}).Fit(table); size.Fits(text) {
		return text
	}
	upper, lower := make([]string, len(header)), slices.Clone(header)
	for i, name := range header {
		if first, second, two := strings.Cut(name, " "); two {
			upper[i], lower[i] = first, second
		}
	}
	table.Lines = append([][]string{upper, lower}, table.Lines[1:]...)
	table.Spare = []int{offsets + columnLogStart, offsets + columnLocalLogStart, leader, offsets + columnLatestTiered, offsets + columnEnd}
	if t.watched {
		table.Spare = append(table.Spare, slices.Index(header, "LOCAL BYTES"), slices.Index(header, "OLDEST PENDING"))
	}
	text, omitted := size.Fit(table)
	var names []string
	for _, i := range omitted {
		names = append(names, header[i])
	}
	if len(names) > 0 {
		text += size.Wrap("Too narrow for " + strings.Join(names, ", ") + ".")
	}
	return text
}

func (r *partitionRow) line() []string {
	line := []string{r.Topic, strconv.Itoa(int(r.Index)), dashBelowZero(int64(r.Leader))}
	for _, c := range r.cells {
		line = append(line, c.String())
	}
	pending := "-"
	if n, known := r.progress().Pending(); known {
		pending = strconv.FormatInt(n, 10)
	} else if r.unknown() != "" {
		pending = "unknown"
	}
	return append(line, pending)
}

// age returns the text in the table.
func (r *partitionRow) age() string {
	if _, pending := r.progress().First(); !pending {
		return "-"
	}
	age := time.Since(r.oldest)
	if r.oldest.IsZero() || age < 0 { // the producer's clock is ahead
		return "unknown"
	}
	return age.Round(time.Second).String()
}

// overdueText returns the text in the table.
func (r *partitionRow) overdueText() string {
	if r.untiered() {
		return "-"
	}
	switch r.verdict.State {
	case overdue.Overdue:
		return r.verdict.Due.Round(time.Second).String()
	case overdue.OnTime:
		return "no"
	case overdue.CopyDisabled:
		return "-"
	case overdue.CatchingUp, overdue.Delayed, overdue.Unverified, overdue.Unknown:
	}
	return string(r.verdict.State)
}

func bytesText(bytes *int64) string {
	if bytes == nil {
		return "unknown"
	}
	return output.Bytes(*bytes)
}

func dashBelowZero(n int64) string {
	if n < 0 {
		return "-"
	}
	return strconv.FormatInt(n, 10)
}

// String returns the text in the table.
func (c cell) String() string {
	switch c.state {
	case cellReturned:
		return dashBelowZero(c.offset)
	case cellUnsupported:
		return "unsupported"
	case cellUnknown:
		return "unknown"
	case cellFailed:
		if code, ok := errors.AsType[*kerr.Error](c.err); ok {
			return code.Message
		}
		return "unreachable"
	case cellMissing:
	}
	return "no response"
}

// problem returns why there is no offset: the name of a broker's error, or the text of
// another error. It is "" if the broker returned an offset or none.
func (c cell) problem() string {
	var code *kerr.Error
	switch {
	case c.state == cellReturned:
		return ""
	case c.state == cellFailed && !errors.As(c.err, &code):
		return c.err.Error()
	}
	return c.String()
}

// partitionJSON is one line of --json. Its keys are documented in Help.
type partitionJSON struct {
	Topic          string            `json:"topic"`
	Partition      int32             `json:"partition"`
	Leader         *int64            `json:"leader"`
	LogStart       *int64            `json:"log_start"`
	LocalLogStart  *int64            `json:"local_log_start"`
	LatestTiered   *int64            `json:"latest_tiered"`
	PendingUpload  *int64            `json:"earliest_pending_upload"`
	End            *int64            `json:"end"`
	RecordsPending *int64            `json:"records_pending"`
	Computed       bool              `json:"computed,omitempty"`
	OldestPending  *time.Time        `json:"oldest_pending,omitempty"`
	BytesPending   *int64            `json:"bytes_pending,omitempty"`
	LocalBytes     *int64            `json:"local_bytes,omitempty"`
	Overdue        *bool             `json:"overdue,omitempty"`
	OverdueSeconds *float64          `json:"overdue_seconds,omitempty"`
	State          overdue.State     `json:"state,omitempty"`
	Cause          overdue.Cause     `json:"cause,omitempty"`
	Finding        string            `json:"finding,omitempty"`
	NextStep       string            `json:"next_step,omitempty"`
	Next           []shell.Step      `json:"next,omitempty"`
	Errors         map[string]string `json:"errors,omitempty"`
}

// printJSON writes one JSON object per line. A line has the remedy for its partition alone, so that it needs no other line.
func (t *offsetTable) printJSON(w io.Writer, kafka tools) error {
	out := json.NewEncoder(w)
	for _, r := range t.rows {
		line := partitionJSON{
			Topic: r.Topic, Partition: r.Index, Leader: nullBelowZero(int64(r.Leader)),
			LogStart:      r.cells[columnLogStart].nullable(),
			LocalLogStart: r.cells[columnLocalLogStart].nullable(),
			LatestTiered:  r.cells[columnLatestTiered].nullable(),
			PendingUpload: r.cells[columnPendingUpload].nullable(),
			End:           r.cells[columnEnd].nullable(),
			Computed:      r.computed, BytesPending: r.pendingBytes, LocalBytes: r.localBytes,
			Errors: map[string]string{},
		}
		if n, known := r.progress().Pending(); known {
			line.RecordsPending = &n
		}
		if !r.oldest.IsZero() {
			line.OldestPending = &r.oldest
		}
		if t.watched {
			line.addVerdict(r, kafka)
		}
		if why := r.unknown(); why != "" {
			line.Errors["records_pending"] = why.Error()
		}
		for i, c := range columns() {
			if p := r.cells[i].problem(); p != "" {
				line.Errors[c.json] = p
			}
		}
		if err := out.Encode(line); err != nil {
			return err
		}
	}
	return nil
}

func (line *partitionJSON) addVerdict(r *partitionRow, kafka tools) {
	state := r.verdict.State
	if due, known := r.verdict.Time(); known && state != overdue.CopyDisabled && state != overdue.Unverified {
		line.Overdue, line.OverdueSeconds = new(state == overdue.Overdue), new(due.Seconds())
	}
	if r.untiered() {
		return
	}
	line.State = state
	line.Cause = r.verdict.Cause
	line.Finding = r.finding()
	if r.needsAction() {
		line.NextStep = r.verdict.Cause.NextStep()
		line.Next = kafka.remedy([]*partitionRow{r})
	}
}

// nullable returns the offset, or nil if there is none.
func (c cell) nullable() *int64 {
	if c.state != cellReturned {
		return nil
	}
	return nullBelowZero(c.offset)
}

func nullBelowZero(n int64) *int64 {
	if n < 0 {
		return nil
	}
	return &n
}
