// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package report

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestSummary(t *testing.T) {
	r := handmade()
	r.Target("tiergate").Workload("lookups").Rounds[1].Figures = map[Figure]float64{FigurePause: 1.5e6}
	tables := &Run{Scenario: Scenario{Name: "tables"}, Tables: []Table{
		{Title: "Wide", Head: []string{"case", "KiB"}, Rows: [][]string{{strings.Repeat("a long name ", 8), "1,000"}, {"short", "2"}}},
		{Title: "Details", Detail: true, Head: []string{"a"}, Rows: [][]string{{"b"}}},
	}}
	tables.Result = Evaluate(tables)
	golden(t, "summary.txt", Summary(r)+"\n"+Summary(tables))
}

func TestSummaryOfALargeRunIsShort(t *testing.T) {
	r := handmade()
	gate := r.Target("tiergate")
	gate.Name = strings.Repeat("t", 60)
	for i := range 100 {
		w := gate.Workloads[0]
		w.Name = fmt.Sprintf("%060d", i)
		gate.Workloads = append(gate.Workloads, w)
		r.Faults = append(r.Faults, "a broker said \x1b[2J"+strings.Repeat("é", 100))
	}
	r.Result = Evaluate(r)
	text := Summary(r)
	for line := range strings.SplitSeq(text, "\n") {
		if utf8.RuneCountInString(line) > 80 || strings.Contains(line, "\x1b") {
			t.Errorf("line %q", line)
		}
	}
	if strings.Count(text, "\n") > 80 || !strings.Contains(text, "first 8 of 102 reasons") || !strings.Contains(text, "first 10 of 104 rows") {
		t.Error(text)
	}
}

// Every form of the report warns before it shows a figure.
func TestWarning(t *testing.T) {
	simulated, once := handmade(), handmade()
	simulated.Simulated, once.Rounds = true, 1
	throttled := handmade()
	throttled.Target("direct").Workload("lookups").Rounds[0].Counts.Throttled = 1
	for want, r := range map[string]*Run{
		"The figures mean nothing": simulated, "The ratios mean nothing": once, "A broker throttled": throttled,
	} {
		for _, text := range []string{Summary(r), Text(r), Excerpt(r), pageOf(t, r)} {
			if top, _, _ := strings.Cut(text, "Passed: "); !strings.Contains(top, want) {
				t.Errorf("no %q before the result in\n%.500s", want, text)
			}
		}
	}
	if text := Summary(simulated); strings.Contains(text, "MB/s") {
		t.Errorf("figures of a simulated cluster:\n%s", text)
	}
	equal(t, "warning of three real rounds", handmade().warning(), "")
}

// A workload that the baseline does not have is in no table of ratios.
func TestNoRatiosWithoutFigures(t *testing.T) {
	r := handmade()
	direct := r.Target("direct")
	for rows := 2; rows >= 0; rows-- {
		direct.Workloads = direct.Workloads[:rows]
		equal(t, "rows", fmt.Sprint(len(r.ratiosTable(r.workloadNames()).Rows)), fmt.Sprint(rows))
	}
	if text := Text(r); strings.Contains(text, "| beside") {
		t.Errorf("a table of ratios in\n%s", text)
	}
}

func TestWrapBreaksALongNameAtAHyphen(t *testing.T) {
	if got := strings.Join(wrap("produce-consume-consumed", 23), " "); got != "produce-consume- consumed" {
		t.Errorf("got the lines %q", got)
	}
}
