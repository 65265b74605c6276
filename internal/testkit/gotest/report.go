// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// event is a line of go test -json; see "go doc cmd/test2json" and "go help buildjson".
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
	ImportPath, FailedBuild       string
	Key, Value                    string // of testing.T.Attr
}

// testID names a test, or with an empty test what a package or its build writes outside of tests.
type testID struct{ pkg, test string }

func (id testID) String() string { return strings.TrimSpace(id.pkg + " " + id.test) }

// failure is a test or a package that failed, and what it wrote.
type failure struct {
	id     testID
	output string
}

// report turns the events of one run into progress and a summary.
type report struct {
	out, log io.Writer

	running         map[testID]*strings.Builder // output so far
	failures        []failure
	passed, skipped int
}

// slowSeconds is the time from which the end of a test is shown as progress.
const slowSeconds = 10

func newReport(out, log io.Writer) *report {
	return &report{out: out, log: log, running: make(map[testID]*strings.Builder)}
}

func (r *report) printf(format string, args ...any) { _, _ = fmt.Fprintf(r.out, format, args...) }

// read handles events until their end. A line that is not an event is passed on.
func (r *report) read(events io.Reader) error {
	lines := bufio.NewReader(events)
	for {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) != nil {
			r.printf("%s", line)
		}
		if _, err := io.WriteString(r.log, e.Output); err != nil {
			return err
		}
		r.handle(e)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func (r *report) handle(e event) {
	id := testID{cmp.Or(e.Package, e.ImportPath), e.Test}
	switch {
	case e.Action == "output" || e.Action == "build-output":
		if r.running[id] == nil {
			r.running[id] = new(strings.Builder)
		}
		r.running[id].WriteString(e.Output)
	case e.Action == "attr" && e.Key == "result":
		r.printf("        %s\n", e.Value)
	case e.Action != "pass" && e.Action != "fail" && e.Action != "skip":
	case e.Test == "":
		r.packageEnded(id, e)
	default:
		r.testEnded(id, e)
	}
}

// take returns and forgets the output of a test.
func (r *report) take(id testID) string {
	output := r.running[id]
	delete(r.running, id)
	if output == nil {
		return ""
	}
	return output.String()
}

func (r *report) testEnded(id testID, e event) {
	output := r.take(id)
	switch e.Action {
	case "pass":
		r.passed++
		if e.Elapsed >= slowSeconds && strings.Count(id.test, "/") < 2 {
			r.printf("    passed in %.0f s: %s\n", e.Elapsed, id)
		}
	case "skip":
		r.skipped++
		r.printf("    SKIPPED: %s: %s\n", id, strings.TrimSpace(strings.Join(cause(output), " ")))
	case "fail":
		r.fail(id, output)
	}
}

func (r *report) packageEnded(id testID, e event) {
	output := r.take(id)
	switch e.Action {
	case "pass":
		r.printf("ok  \t%s\t%.1fs\n", id, e.Elapsed)
	case "fail":
		// A timeout, a crash or os.Exit ends no test: the cause is in the output of one that still ran.
		for _, test := range slices.SortedFunc(maps.Keys(r.running), func(a, b testID) int { return cmp.Compare(a.test, b.test) }) {
			if test.pkg != id.pkg {
				continue
			}
			text := r.take(test)
			if crash.MatchString(text) {
				r.fail(test, text)
			} else {
				output += text
			}
		}
		if crash.MatchString(output) || !slices.ContainsFunc(r.failures, func(f failure) bool { return f.id.pkg == id.pkg }) {
			r.fail(id, r.take(testID{pkg: e.FailedBuild})+output)
		}
		r.printf("FAIL\t%s\t%.1fs\n", id, e.Elapsed)
	}
}

func (r *report) fail(id testID, output string) {
	r.printf("%s    FAILED: %s\n", output, id)
	r.failures = append(r.failures, failure{id, output})
}

// summaryLines is the room for all causes. With the summary of .ci/steps they fit into 30 lines.
const summaryLines = 20

// summarize prints the counts, and the causes of as many failures as fit. A test that failed only
// because a subtest did is counted and not shown.
func (r *report) summarize(logPath string) {
	r.printf("%d passed, %d failed, %d skipped\n", r.passed, len(r.failures), r.skipped)
	if len(r.failures) == 0 {
		return
	}
	var lines []string
	more := 0
	for i, f := range r.failures {
		why := cause(f.output)
		subtest := func(g failure) bool { return g.id.pkg == f.id.pkg && strings.HasPrefix(g.id.test, f.id.test+"/") }
		switch {
		case len(why) == 0 && slices.ContainsFunc(r.failures[:i], subtest):
		case more > 0 || len(lines)+1+len(why) > summaryLines:
			more++
		default:
			lines = append(append(lines, "--- FAIL: "+f.id.String()), why...)
		}
	}
	r.printf("%s\n", strings.Join(lines, "\n"))
	if more > 0 {
		r.printf("%d more failed. ", more)
	}
	r.printf("All output is in %s.\n", logPath)
}
