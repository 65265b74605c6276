// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package loadtest

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"time"

	"tiergate/loadtest/follower"
	"tiergate/loadtest/report"
)

// This file has the spellings of earlier releases.

// OldFollowerFlags are the flags that `follower` had before it wrote a report.
type OldFollowerFlags struct {
	JSON string `help:"Deprecated: use --out. Also write the rows to this file." placeholder:"FILE" hidden:""`
}

// note names the new spelling if an old one is used; otherwise it is empty.
func (f OldFollowerFlags) note() string {
	if f.JSON == "" {
		return ""
	}
	return "--json is deprecated: use --out DIR, which writes DIR/report.json"
}

// oldRow is a row of `follower --json`. The keys traffic and log_bytes are left out: they were
// counted by a simulated replica, and a real broker has taken its place.
type oldRow struct {
	Case          string          `json:"case"`
	Kafka         string          `json:"kafka"`
	Path          follower.Path   `json:"path"`
	Policy        follower.Policy `json:"policy"`
	Steps         []string        `json:"steps"`
	Start         int64           `json:"start_offset"`
	LogStart      int64           `json:"log_start_offset"`
	End           int64           `json:"end_offset"`
	CopiedBytes   int64           `json:"copied_bytes"`
	LeaderChanges int             `json:"leader_changes"`
	Waits         int             `json:"waits"`
	// Both times are from when the broker was ready until it was in the ISR.
	CaughtUp time.Duration `json:"caught_up_ns"`
	InISR    time.Duration `json:"in_isr_ns"`
	WaitsFor string        `json:"waits_for,omitempty"`
}

// writeJSON writes the file of --json, if one is wanted.
func (f OldFollowerFlags) writeJSON(started time.Time, rows []follower.Row) error {
	if f.JSON == "" {
		return nil
	}
	file := struct {
		Started  time.Time `json:"started"`
		Rows     []oldRow  `json:"rows"`
		Headline []oldRow  `json:"headline,omitempty"`
	}{Started: started, Rows: []oldRow{}}
	for _, r := range rows {
		list, took := &file.Rows, r.CaughtUp-r.BrokerStart
		if r.Case == follower.Headline().Name {
			list = &file.Headline
		}
		*list = append(*list, oldRow{
			Case: r.Case, Kafka: r.Kafka, Path: r.Path, Policy: r.Policy, Steps: append([]string{}, r.Steps...), Start: r.Start, LogStart: r.LogStart, End: r.End,
			CopiedBytes: r.CopiedBytes, LeaderChanges: r.LeaderChanges, Waits: r.Waits, CaughtUp: took, InISR: took, WaitsFor: r.WaitsFor,
		})
	}
	if err := os.MkdirAll(filepath.Dir(f.JSON), 0o750); err != nil {
		return err
	}
	return report.WriteFile(f.JSON, func(w io.Writer) error {
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		return e.Encode(file)
	})
}
