// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package monitoring

import (
	"image"
	"slices"
	"strings"
	"testing"
	"time"

	"tiergate/internal/overdue"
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
