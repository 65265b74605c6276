// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"tiergate/loadtest/rig/kafka"
)

// Command is a program that runs beside the brokers, such as tiergate prepare. gate.Gate is the launcher for serve.
type Command struct {
	*kafka.Process
	cmd    *exec.Cmd
	output string
}

// StartCommand starts cmd, with its output in a file in dir. The caller must wait for it, or kill it.
func StartCommand(cmd *exec.Cmd, dir string) (*Command, error) {
	output, err := os.CreateTemp(dir, "output-")
	if err != nil {
		return nil, err
	}
	defer output.Close() // the child has its own descriptor
	cmd.Stdout, cmd.Stderr = output, output
	process, err := kafka.StartProcess(cmd)
	if err != nil {
		return nil, err
	}
	return &Command{process, cmd, output.Name()}, nil
}

// Output returns what the process has printed so far.
func (p *Command) Output() string {
	text, err := os.ReadFile(p.output)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// Signal sends a signal, unless the process has ended.
func (p *Command) Signal(signal os.Signal) { _ = p.cmd.Process.Signal(signal) }

// Await waits until the process has printed a text.
func (p *Command) Await(ctx context.Context, text string) error {
	ended := false
	err := Poll(ctx, fmt.Sprintf("the output %q", text), func(context.Context) error {
		if ended = !p.Running(); !ended && !strings.Contains(p.Output(), text) {
			return errors.New(p.Output())
		}
		return nil
	})
	if ended && !strings.Contains(p.Output(), text) {
		return fmt.Errorf("the command has ended, and not printed %q:\n%s", text, p.Output())
	}
	return err
}

// Wait returns the exit code; -1 after a signal that ends it.
func (p *Command) Wait(ctx context.Context) (int, error) {
	err := Poll(ctx, "the command to end", func(context.Context) error {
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

// DecodeResult decodes the result in the output of a broker tool that ran with --json.
func DecodeResult(output string, into any) error {
	for line := range strings.Lines(output) {
		if strings.HasPrefix(line, `{"event":"result"`) {
			return json.Unmarshal([]byte(line), into)
		}
	}
	return fmt.Errorf("tiergate has printed no result:\n%s", output)
}

// ReadResult is DecodeResult for a command that has ended.
func (p *Command) ReadResult(into any) error { return DecodeResult(p.Output(), into) }
