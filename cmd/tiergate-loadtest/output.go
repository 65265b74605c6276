// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"tiergate/loadtest/report"
)

// These directories are replaced, so their names must be unlikely to exist.
const (
	logsName    = "loadtest-logs"
	newLogsName = "loadtest-logs.new"
)

// output is the directory of --out. The last report and its logs stay there until a new run has a result.
type output struct {
	env *Env
	// folder is as the user gave it. logs is the absolute path of an empty directory for configurations and logs.
	folder, logs string
}

// openOutput creates the directory of the report, and the one for the logs.
func openOutput(name string, env *Env) (*output, error) {
	folder, err := reportFolder(name, env)
	if err != nil {
		return nil, err
	}
	o := &output{env: env, folder: name, logs: filepath.Join(folder, logsName)}
	if holdsResult(folder) {
		o.logs = filepath.Join(folder, newLogsName)
	}
	if err := os.RemoveAll(o.logs); err != nil {
		return nil, err
	}
	return o, os.Mkdir(o.logs, 0o750)
}

// holdsResult reports whether a directory has a report that is worth keeping. One that cannot be read may be, and so may
// one whose report.json was moved away for "compare".
func holdsResult(folder string) bool {
	r, err := report.ReadFile(filepath.Join(folder, "report.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return slices.ContainsFunc([]string{"report.html", "report.md"}, func(name string) bool {
			_, err := os.Stat(filepath.Join(folder, name))
			return err == nil
		})
	}
	return err != nil || hasResult(r)
}

// hasResult reports whether a run has measured anything.
func hasResult(r *report.Run) bool {
	return slices.ContainsFunc(r.Targets, func(t report.Target) bool { return len(t.Workloads) > 0 }) ||
		slices.ContainsFunc(r.Tables, func(t report.Table) bool { return len(t.Rows) > 0 })
}

// write is the function write for this directory. A report without a result does not replace one that has a result.
func (o *output) write(r *report.Run, doc string, runErr error) error {
	if filepath.Base(o.logs) == logsName {
		return write(r, o.folder, doc, o.env, runErr)
	}
	if !hasResult(r) {
		fmt.Fprintf(o.env.Err, "this run has measured nothing, so %s keeps the report and the logs of an earlier run\n", o.folder)
		return write(r, o.logs, "", o.env, runErr)
	}

	// The report is written even if the logs cannot be moved, because it may have taken hours.
	logs := filepath.Join(filepath.Dir(o.logs), logsName)
	err := os.RemoveAll(logs)
	if err == nil {
		err = os.Rename(o.logs, logs)
	}
	if err == nil {
		fmt.Fprintf(o.env.Err, "the logs of this run are now in %s\n", logs)
	}
	return write(r, o.folder, doc, o.env, errors.Join(runErr, err))
}
