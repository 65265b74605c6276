// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package stand

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
)

// Step is a step of a repair, as `tiergate replicas` and `tiergate prepare` print it with --json.
type Step struct {
	Do, Text, Command      string
	Nodes                  []int32
	Topics, Configs, Flags []string
}

// StepsOf returns the steps in the standard output of `tiergate replicas --json`.
func (b *Base) StepsOf(output string) []Step {
	b.T.Helper()
	var first struct{ Next []Step }
	if err := json.NewDecoder(strings.NewReader(output)).Decode(&first); err != nil {
		b.T.Fatalf("%v in the output of tiergate replicas:\n%s", err, output)
	}
	return first.Next
}

// RunSteps runs the commands of the steps in order. It repeats the command of a wait until no reassignment is in progress.
func (b *Base) RunSteps(steps []Step) {
	b.T.Helper()
	ran := false
	for _, step := range steps {
		if step.Command == "" {
			continue
		}
		ran = true
		b.Await(step.Command, func(context.Context) error {
			run := b.Shell(step.Command)
			if run.ExitCode != 0 {
				b.T.Fatalf("%s: %v", step.Command, run)
			}
			if step.Do == "wait" && (!strings.Contains(run.Stdout, "is completed") || strings.Contains(run.Stdout, "still in progress")) {
				return errors.New(run.String())
			}
			return nil
		})
	}
	if !ran {
		b.T.Fatalf("no step has a command: %+v", steps)
	}
}
