// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitoring

import (
	"fmt"
	"image"
	"slices"
	"strings"
	"testing"
	"time"

	"tiergate/upstream/monitor/overdue"
)

func TestDashboardBeginsWithUploads(t *testing.T) {
	all := dashboard(t)
	var rows []string
	area := func(p panel) image.Rectangle {
		return image.Rect(p.GridPos.X, p.GridPos.Y, p.GridPos.X+p.GridPos.W, p.GridPos.Y+p.GridPos.H)
	}
	for i, p := range all {
		if p.Type == "row" {
			rows = append(rows, p.Title)
		}
		for _, earlier := range all[:i] {
			if earlier.ID == p.ID || area(earlier).Overlaps(area(p)) || earlier.GridPos.Y > p.GridPos.Y {
				t.Errorf("%q has the id or the place of %q, or is above it", p.Title, earlier.Title)
			}
		}
	}
	if want := []string{"Uploads", "The proxy", "Replicas"}; !slices.Equal(rows, want) || all[1].Title != "Overdue partitions" {
		t.Errorf("the rows are %q, want %q; the first panel is %q", rows, want, all[1].Title)
	}
}

// Reasons and outcomes that never occur do not fill the legends.
func TestDashboardLeavesOutZeros(t *testing.T) {
	at := newDatabase(t, "load 1m\n  "+strings.Join(scraped(t), " 0x60\n  ")+" 0x60\n")
	for title, exprs := range panels(t) {
		for _, expr := range exprs {
			for _, sample := range at(expr, time.Hour) {
				if slices.ContainsFunc([]string{"reason", "outcome", "state", "side"}, sample.Metric.Has) && sample.F == 0 {
					t.Errorf("%s shows %s", title, sample)
				}
			}
		}
	}
}

// The dashboard has the threshold of the status page, the log and `tiergate offsets`.
func TestDashboardThreshold(t *testing.T) {
	after := overdue.After.Seconds()
	for _, p := range dashboard(t) {
		if len(p.Targets) == 0 || !strings.Contains(p.Targets[0].Expr, "upload_overdue_seconds") {
			continue
		}
		if steps := p.FieldConfig.Defaults.Thresholds.Steps; len(steps) != 2 || steps[1].Value != after {
			t.Errorf("%s has the thresholds %v, want %v", p.Title, steps, after)
		}
	}
}

// Two pods that monitor the same cluster do not double the counts, and an unknown cause has a name.
func TestDashboardCountsOverduePartitions(t *testing.T) {
	load := "load 1m\n"
	for _, instance := range []string{"a", "b"} {
		series := slices.Concat(late("t", 0, 1, overdue.CopyHangs, "1"), late("u", 0, 2, overdue.CopyHangs, "1"), late("v", 0, 2, "", "1"), []string{
			`tiergate_monitor_partition_states{state="on_time"} 9`,
			`tiergate_monitor_partition_states{state="catching_up"} 2`,
			`tiergate_monitor_partition_states{state="delayed"} 4`,
		})
		for _, s := range series {
			load += "  " + strings.Replace(s, "{", `{instance="`+instance+`",`, 1) + "\n"
		}
	}
	at, exprs := newDatabase(t, load), panels(t)
	for title, want := range map[string]string{
		"Overdue partitions, by cause":                        `{cause="copy_hangs"} 2, {cause="unknown"} 1`,
		"Overdue partitions, by leader":                       `{leader="1"} 1, {leader="2"} 2`,
		"Number of partitions, by the state of their uploads": `{state="catching_up"} 2, {state="delayed"} 4`,
	} {
		var lines []string
		for _, sample := range at(exprs[title][0], 0) {
			lines = append(lines, fmt.Sprint(sample.Metric, " ", sample.F))
		}
		slices.Sort(lines)
		if got := strings.Join(lines, ", "); got != want {
			t.Errorf("%s shows %s, want %s", title, got, want)
		}
	}
}
