// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package follower

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"tiergate/loadtest/report"
)

// unequal returns an error if replicas of one case and policy copied different parts of the log.
func unequal(rows []Row) error {
	var errs []error
	for _, row := range rows {
		first := rows[slices.IndexFunc(rows, func(r Row) bool { return r.Case == row.Case && r.Policy == row.Policy })]
		if first.exact() != row.exact() {
			errs = append(errs, fmt.Errorf("case %q, policy %s: Kafka %s has %s, but Kafka %s has %s",
				row.Case, row.Policy, first.brokers(), first.exact(), row.brokers(), row.exact()))
		}
	}
	return errors.Join(errs...)
}

// exact is the part of a row that does not depend on time.
func (r Row) exact() string {
	return fmt.Sprintf("start %d, log [%d, %d), %d bytes copied, waits for %q", r.Start, r.LogStart, r.End, r.CopiedBytes, r.WaitsFor)
}

// brokers names the versions of a row.
func (r Row) brokers() string {
	if r.Follower == "" {
		return r.Kafka
	}
	return r.Kafka + ", follower " + r.Follower
}

// Tables returns the results of Run.
func Tables(rows []Row) []report.Table {
	copied := report.Table{
		Title: "What replicas copied",
		Text:  "The replica of a real broker copies from the offset in the column from on, until it is in the ISR.",
		Head:  []string{"case", "log", "without -6: from", "KiB", "with -6: from", "KiB", "saved"},
	}
	times := report.Table{
		Title: "Milliseconds until in sync, without -6 and with it",
		Text:  "The time starts with the broker's process. The part after the broker was ready is in parentheses.",
		Head:  []string{"case"},
	}
	all := report.Table{Title: "Every decision", Detail: true, Head: []string{"Kafka", "path", "case", "policy", "decisions"}}
	var cases []string
	for _, r := range rows {
		if !slices.Contains(cases, r.Case) {
			cases = append(cases, r.Case)
		}
		if !slices.Contains(times.Head, r.brokers()) {
			times.Head = append(times.Head, r.brokers())
		}
		all.Rows = append(all.Rows, []string{r.brokers(), through, r.Case, string(r.Policy), strings.Join(r.Steps, "; ")})
	}
	for _, name := range cases {
		of := slices.DeleteFunc(slices.Clone(rows), func(r Row) bool { return r.Case != name })
		copied.Rows = append(copied.Rows, copiedBy(of))
		times.Rows = append(times.Rows, timesOf(of, times.Head[1:]))
	}
	return []report.Table{copied, times, all}
}

// copiedBy returns what the replicas of one case copied, which is the same in all versions.
func copiedBy(rows []Row) []string {
	cells := []string{rows[0].Case, fmt.Sprintf("[%d, %d)", rows[0].LogStart, rows[0].End)}
	var measured []Row
	for _, policy := range []Policy{EarliestLocal, EarliestPendingUpload} {
		i := slices.IndexFunc(rows, func(r Row) bool { return r.Policy == policy })
		if i < 0 {
			cells = append(cells, "-", "-")
			continue
		}
		measured = append(measured, rows[i])
		cells = append(cells, fmt.Sprint(rows[i].Start), fmt.Sprint(rows[i].CopiedBytes>>10))
	}
	switch n := len(measured); {
	case n > 0 && measured[n-1].WaitsFor != "":
		return append(cells, "waits for "+measured[n-1].WaitsFor)
	case n < 2:
		return append(cells, "-")
	case measured[1].CopiedBytes >= measured[0].CopiedBytes:
		return append(cells, "nothing")
	}
	return append(cells, fmt.Sprintf("%.1f %%", 100-100*float64(measured[1].CopiedBytes)/float64(measured[0].CopiedBytes)))
}

// timesOf returns the times of one case, with a cell for each of the brokers.
func timesOf(rows []Row, brokers []string) []string {
	cells := []string{rows[0].Case}
	for _, b := range brokers {
		var times []string
		for _, r := range rows {
			if r.brokers() == b {
				times = append(times, fmt.Sprintf("%d (%d)", r.CaughtUp.Milliseconds(), (r.CaughtUp-r.BrokerStart).Milliseconds()))
			}
		}
		cells = append(cells, strings.Join(times, "; "))
	}
	return cells
}
