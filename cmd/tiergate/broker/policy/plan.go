// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"tiergate/internal/output"
	"tiergate/upstream/lookup"
)

// Planned is what would become of one replica, and a line of --json. A nil number is unknown.
type Planned struct {
	Event     string `json:"event"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Skips     bool   `json:"skips"`
	Reason    Reason `json:"reason,omitempty"`
	Amounts
}

// Amounts are estimates.
type Amounts struct {
	Copied  *int64 `json:"estimated_copied_bytes"`
	Skipped *int64 `json:"estimated_skipped_bytes"`
	Dropped *int64 `json:"estimated_dropped_bytes"`
}

// AmountsOf returns amounts of which those below 0 are unknown.
func AmountsOf(copied, skipped, dropped int64) Amounts {
	return Amounts{Plus(new(int64), copied), Plus(new(int64), skipped), Plus(new(int64), dropped)}
}

// Plus adds to a sum, which is nil once a part of it is unknown.
func Plus(sum *int64, n int64) *int64 {
	if sum == nil || n < 0 {
		return nil
	}
	return new(*sum + n)
}

// PlanText returns a table of a plan that is sorted by topic, and the reasons.
func PlanText(node int32, plan []Planned, size output.Size, sentence func(Reason) string) string {
	table := output.Table{Lines: [][]string{{"TOPIC", "REPLICAS", "SKIP", "COPIED", "SKIPPED", "DROPPED"}}, Numbers: 1, Spare: []int{1, 2}}
	var why strings.Builder
	for rest := plan; len(rest) > 0; {
		topic := rest[0].Topic
		n := slices.IndexFunc(rest, func(p Planned) bool { return p.Topic != topic })
		if n < 0 {
			n = len(rest)
		}
		table.Lines = append(table.Lines, planLine(topic, rest[:n]))
		var reasons output.Groups
		for _, p := range rest[:n] {
			if !p.Skips {
				reasons.Add(sentence(p.Reason), lookup.Partition{Topic: topic, Index: p.Partition}.String())
			}
		}
		why.WriteString(reasons.String())
		rest = rest[n:]
	}
	table.Lines = append(table.Lines, planLine("(all)", plan))
	text, _ := size.Fit(table)
	if why.Len() > 0 {
		text += size.Wrap("\nThese would not skip:\n" + why.String())
	}
	return text + size.Wrap(fmt.Sprintf("\nBytes are estimates. DROPPED is what node %d would delete locally; "+
		"remote storage has it. Nothing was changed.\n", node))
}

func planLine(name string, plan []Planned) []string {
	skips := 0
	for _, p := range plan {
		if p.Skips {
			skips++
		}
	}
	total := func(of func(Planned) *int64) string {
		var sum int64
		for _, p := range plan {
			if of(p) == nil {
				return "unknown"
			}
			sum += *of(p)
		}
		return output.Bytes(sum)
	}
	return []string{
		name, strconv.Itoa(len(plan)), strconv.Itoa(skips),
		total(func(p Planned) *int64 { return p.Copied }),
		total(func(p Planned) *int64 { return p.Skipped }),
		total(func(p Planned) *int64 { return p.Dropped }),
	}
}
