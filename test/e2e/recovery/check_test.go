// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"encoding/json"
	"fmt"
	"strings"

	"tiergate/test/kit/stand"
)

// finish runs the commands that the output gave for the time when all brokers run.
func (op *operator) finish() {
	var checks, resets []string
	for _, line := range op.after {
		switch {
		case strings.HasPrefix(line, "tiergate replicas "):
			checks = append(checks, line)
		case strings.Contains(line, " --reset-offsets "):
			resets = append(resets, line)
		default:
			op.runCommand(line)
		}
	}
	op.runResets(resets)
	for _, line := range checks {
		op.check(line)
	}
	// The manual ends with this check also for a broker whose output the operator did not see.
	checkAll := stand.ShellLine("tiergate", "replicas", "-b", op.Node(survivor).Address(), "--read")
	op.check(checkAll)
	op.repairEarlyStart()
}

// check runs `tiergate replicas`, and notes its findings.
func (op *operator) check(line string) {
	run := op.Shell(line)
	op.T.Logf("%s: exit code %d\n%s", line, run.ExitCode, abridged(run.Stdout+run.Stderr))
	if run.ExitCode == 0 {
		return
	}
	op.noteFindings(op.Shell(line + " --json").Stdout)
}

// finding is a line of `tiergate replicas --json`.
type finding struct {
	partition
	Replica       int32
	State, Reason string
}

// noteFindings returns the replicas that are not intact.
func (op *operator) noteFindings(output string) (findings []finding) {
	for line := range strings.Lines(output) {
		var row finding
		op.Must(json.Unmarshal([]byte(line), &row))
		if row.Reason == "hanging_transaction" {
			op.abortPrinted[row.partition] = true
		}
		if row.State != "intact" {
			op.note(row.partition, fmt.Sprintf("replicas on node %d: state=%s reason=%s", row.Replica, row.State, row.Reason))
			findings = append(findings, row)
		}
	}
	return findings
}

// awaitReassignment gives up after a few tries. The outcome then shows which replica could not join.
func (op *operator) awaitReassignment(verify string) {
	for range 3 {
		if run := op.runCommand(verify); !strings.Contains(run.Stdout, "still in progress") {
			return
		}
	}
}
