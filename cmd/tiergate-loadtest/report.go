// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"tiergate/internal/program"
	"tiergate/loadtest/load"
	"tiergate/loadtest/report"
	"tiergate/loadtest/rig/machine"
)

// tables returns the report of a command whose results are tables.
func tables(env *Env, name string, began time.Time, faults []string, all []report.Table) *report.Run {
	r := &report.Run{
		Tool: env.build(), Started: began, Seconds: time.Since(began).Seconds(), Environment: machine.Environment(),
		Scenario: report.Scenario{Name: name}, Tables: all, Faults: faults,
	}
	r.Result = report.Evaluate(r)
	return r
}

// reportFolder creates the directory of a report, prints where it is, and returns its absolute path.
func reportFolder(name string, env *Env) (string, error) {
	folder, err := filepath.Abs(name)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(folder, 0o750); err != nil {
		return "", err
	}
	fmt.Fprintf(env.Err, "writing to %s (--out)\n", folder)
	return folder, nil
}

// write prints a summary, writes the report's files to a directory, and inserts an excerpt into the
// document doc, if there is one. It returns the error of the run, or the exit code for the result.
func write(r *report.Run, folder, doc string, env *Env, runErr error) error {
	for name, write := range map[string]func(io.Writer) error{
		"report.json": func(w io.Writer) error { return report.WriteJSON(w, r) },
		"report.html": func(w io.Writer) error { return report.HTML(w, r) },
		"report.md":   func(w io.Writer) error { _, err := io.WriteString(w, report.Text(r)); return err },
	} {
		if err := report.WriteFile(filepath.Join(folder, name), write); err != nil {
			return err
		}
	}
	if doc != "" {
		if err := load.InsertInto(doc, r); err != nil {
			return err
		}
	}
	if _, err := fmt.Fprintf(env.Out, "%s\nPage: %s\nBeside it: report.md with the tables, and report.json.\n", report.Summary(r), filepath.Join(folder, "report.html")); err != nil {
		return err
	}
	if runErr == nil && r.Result.Outcome != report.Passed {
		return &program.Exit{Code: program.ExitIncomplete}
	}
	return runErr
}
