// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package rebuildlab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"tiergate/internal/lab/replication"
	"tiergate/loadtest/kafka"
)

// Process is tiergate in the namespace of a node.
type Process struct {
	*kafka.Process
	cmd    *exec.Cmd
	output string
}

// Result is the last line of `tiergate rebuild --json`.
type Result struct {
	End, Cause string
	Replicas   int
	InSync     int   `json:"in_sync"`
	SavedBytes int64 `json:"estimated_saved_bytes"`
	Skipped    []Partition
	NotSkipped []Partition `json:"not_skipped"`
	InDoubt    []Partition `json:"in_doubt"`
}

// Partition is an element of a list of Result.
type Partition struct {
	Topic         string
	Partition     int32
	Start         int64
	Reason, State string
}

// Rebuild starts `tiergate rebuild` for a node, with its file, the lab's Flags and more.
func (l *Lab) Rebuild(node int32, flags ...string) (*Process, error) {
	return l.Tiergate(node, slices.Concat([]string{"rebuild", l.Node(node).PropertiesPath()}, l.Flags, flags)...)
}

// Tiergate starts tiergate in the namespace of a node. The caller must wait for it, or kill it.
func (l *Lab) Tiergate(node int32, args ...string) (*Process, error) {
	return l.Start(node, append([]string{l.options.Binary}, args...)...)
}

// Start is Tiergate for any command line.
func (l *Lab) Start(node int32, words ...string) (*Process, error) {
	output, err := os.CreateTemp(l.dir, "output-")
	if err != nil {
		return nil, err
	}
	defer output.Close() // the child has its own descriptor
	p := &Process{cmd: l.hosts[node].Command(words...), output: output.Name()}
	p.cmd.Stdout, p.cmd.Stderr = output, output
	p.Process, err = kafka.StartProcess(p.cmd)
	return p, err
}

// Output returns what the process has printed so far.
func (p *Process) Output() string {
	text, err := os.ReadFile(p.output)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// Signal sends a signal, unless the process has ended.
func (p *Process) Signal(signal os.Signal) { _ = p.cmd.Process.Signal(signal) }

// Await waits until the process has printed a text.
func (p *Process) Await(ctx context.Context, text string) error {
	ended := false
	err := replication.Poll(ctx, fmt.Sprintf("tiergate to print %q", text), func(context.Context) error {
		if ended = !p.Running(); !ended && !strings.Contains(p.Output(), text) {
			return errors.New(p.Output())
		}
		return nil
	})
	if ended && !strings.Contains(p.Output(), text) {
		return fmt.Errorf("tiergate has ended, and not printed %q:\n%s", text, p.Output())
	}
	return err
}

// Wait returns the exit code; -1 after a signal that ends it.
func (p *Process) Wait(ctx context.Context) (int, error) {
	err := replication.Poll(ctx, "tiergate to end", func(context.Context) error {
		if p.Running() {
			return errors.New(p.Output())
		}
		return nil
	})
	if err != nil {
		p.Kill()
		return -1, err
	}
	return p.cmd.ProcessState.ExitCode(), nil
}

// Result returns the result of a process with --json that has ended.
func (p *Process) Result() (r Result, err error) {
	for line := range strings.Lines(p.Output()) {
		if strings.HasPrefix(line, `{"event":"result"`) {
			err = json.Unmarshal([]byte(line), &r)
			return r, err
		}
	}
	return r, fmt.Errorf("tiergate has printed no result:\n%s", p.Output())
}
