// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"

	"tiergate/cmd/tiergate/internal/terminal"
	"tiergate/internal/program"
	"tiergate/internal/survey"
)

// text returns the problems, what to do, the table and a summary.
func (r report) text(size terminal.Size) string {
	if len(r) == 0 {
		return "No topic with remote storage was found.\n"
	}
	return r.advice(size) + r.table(size) + "\n" + size.Wrap(r.summary())
}

// screen returns a heading, the summary, and as many replicas as fit.
func (r report) screen(head string, size terminal.Size) string {
	head += size.Wrap(r.summary()) + "\n"
	return head + r[:min(len(r), max(size.Room(head)-1, 1))].table(size)
}

func (r report) table(size terminal.Size) string {
	table := terminal.Table{
		Lines:   [][]string{{"TOPIC", "PARTITION", "REPLICA", "ROLE", "IN SYNC", "STATE", "LOG START", "LOCAL START", "END", "RECORDS BEHIND"}},
		Numbers: 1, Spare: []int{8, 6, 3, 7},
	}
	number := func(n int64) string {
		if n < 0 {
			return "unknown"
		}
		return strconv.FormatInt(n, 10)
	}
	for _, one := range r {
		role, inSync := "follower", "no"
		if one.Node == one.of.Leader {
			role = "leader"
		}
		if one.InSync {
			inSync = "yes"
		}
		table.Lines = append(table.Lines, []string{
			one.of.Topic, fmt.Sprint(one.of.Partition), fmt.Sprint(one.Node), role, inSync, string(one.State),
			number(one.LogStart), number(one.LocalStart), number(one.End), number(one.Lag),
		})
	}
	text, _ := size.Fit(table)
	return text
}

func (r report) summary() string {
	counts, behind := map[survey.State]int{}, 0
	for _, one := range r {
		counts[one.State]++
		if !one.InSync {
			behind++
		}
	}
	var parts []string
	for _, state := range survey.States() {
		if counts[state] > 0 {
			parts = append(parts, fmt.Sprint(counts[state], " ", state))
		}
	}
	if len(parts) == 0 {
		return "No topic with remote storage was found."
	}
	return fmt.Sprintf("%s: %s; %d not in sync.", program.Count(len(r), "replica"), strings.Join(parts, ", "), behind)
}

// replicaJSON is one line of --json. Its keys are documented in the help.
type replicaJSON struct {
	Topic      string        `json:"topic"`
	Partition  int32         `json:"partition"`
	Replica    int32         `json:"replica"`
	Leader     *int64        `json:"leader"`
	InSync     bool          `json:"in_sync"`
	LogStart   *int64        `json:"log_start"`
	LocalStart *int64        `json:"local_log_start"`
	End        *int64        `json:"end"`
	Lag        *int64        `json:"lag"`
	State      survey.State  `json:"state"`
	Damaged    *bool         `json:"damaged"`
	Reason     survey.Reason `json:"reason,omitempty"`
	Error      string        `json:"error,omitempty"`
	Repair     *repairJSON   `json:"repair,omitempty"`
}

type repairJSON struct {
	Without  []int32 `json:"without"`
	Restored []int32 `json:"restored"`
}

func (r report) printJSON(w io.Writer) error {
	known := func(n int64) *int64 {
		if n < 0 {
			return nil
		}
		return &n
	}
	out := json.NewEncoder(w)
	for _, one := range r {
		line := replicaJSON{
			Topic: one.of.Topic, Partition: one.of.Partition, Replica: one.Node, Leader: known(int64(one.of.Leader)), InSync: one.InSync,
			LogStart: known(one.LogStart), LocalStart: known(one.LocalStart), End: known(one.End), Lag: known(one.Lag),
			State: one.State, Reason: one.Reason,
		}
		switch one.State {
		case survey.Damaged:
			line.Damaged = new(true)
			if repair, ok := one.of.Repair(); ok {
				line.Repair = new(repairJSON(repair))
			}
		case survey.Intact, survey.Building:
			line.Damaged = new(false)
		case survey.Suspect, survey.Unknown:
		}
		if one.Err != nil {
			line.Error = one.Err.Error()
		}
		if err := out.Encode(line); err != nil {
			return err
		}
	}
	return nil
}
