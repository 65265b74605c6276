// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package load

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"tiergate/loadtest/report"
)

// marks returns the two lines that enclose a scenario's results in a document.
func marks(scenario string) (begin, end string) {
	return fmt.Sprintf("<!-- loadtest %s: begin -->", scenario), fmt.Sprintf("<!-- loadtest %s: end -->", scenario)
}

// Insert returns document with text between the marks of the scenario.
func Insert(document []byte, scenario, text string) ([]byte, error) {
	begin, end := marks(scenario)
	head, rest, ok := bytes.Cut(document, []byte(begin))
	_, tail, ended := bytes.Cut(rest, []byte(end))
	if !ok || !ended {
		return nil, fmt.Errorf("the document has no lines %q and %q", begin, end)
	}
	return slices.Concat(head, []byte(begin+"\n"+strings.TrimSpace(text)+"\n"), []byte(end), tail), nil
}

// InsertInto writes the report's excerpt into a Markdown file, between the marks of its scenario.
// Its headings are moved down two levels.
func InsertInto(file string, r *report.Run) error {
	document, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	lines := strings.Split(report.Excerpt(r), "\n")
	for i, l := range lines {
		if strings.HasPrefix(l, "#") {
			lines[i] = "##" + l
		}
	}
	document, err = Insert(document, r.Scenario.Name, strings.Join(lines, "\n"))
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return os.WriteFile(file, document, 0o644)
}

// Time is the approximate duration of a run, without start and verification.
func (s *Scenario) Time() string {
	total := time.Duration(0)
	for _, p := range s.oneByOne() {
		if p.givenWork() {
			p.Duration = Duration(settleTime)
		}
		if p.Workloads[0].Kind.perfTest() {
			p.Duration = Duration(perfTestTime)
		}
		total += time.Duration((p.Rounds+p.Counting)*s.turns(&p)) * time.Duration(p.WarmUp+p.Duration)
	}
	return total.Round(time.Second).String()
}

// turns returns how many targets have a turn in each round of the phase.
func (s *Scenario) turns(p *Phase) (n int) {
	for _, t := range p.Targets {
		if s.target(t) != nil && len(p.workloadsOn(t)) > 0 {
			n++
		}
	}
	return n
}
