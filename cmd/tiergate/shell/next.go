// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package shell

import (
	"fmt"
	"slices"
	"strings"

	"tiergate/internal/output"
	"tiergate/internal/program"
)

// This file has the steps that a command prints below "Next:", and has as "next" in its JSON.

// Indent begins a line that is to be copied. Such a line is never wrapped.
const Indent = "    "

// noteIndent is shorter than Indent, since a note is not to be copied.
const noteIndent = "  "

// Step is one thing that the operator does next. The text output and --json have the same steps.
type Step struct {
	Do   Verb   `json:"do"`
	Text string `json:"text"`
	// Nodes are the brokers that the step is about.
	Nodes []int32 `json:"nodes,omitempty"`
	// Topics are the topics that the step is about, and Configs the settings that it changes there.
	Topics  []string `json:"topics,omitempty"`
	Configs []string `json:"configs,omitempty"`
	// Command is one line for a shell. If it changes a topic, it comes from shell.Kafka.OnTopic.
	Command string `json:"command,omitempty"`
	// Note is about the command alone, whereas several steps in a row can share their text.
	Note string `json:"note,omitempty"`
	// Files are the paths that a Save is to copy.
	Files []string `json:"files,omitempty"`
	// Flags are to be added to tiergate prepare: all of them, or for Choose one of them.
	Flags []string `json:"flags,omitempty"`
}

// Verb is the kind of a step. docs/commands.md has the meanings for operators.
type Verb string

// The values are those of the JSON output.
const (
	Run     Verb = "run"
	Stop    Verb = "stop"
	Resume  Verb = "resume"
	Restart Verb = "restart"
	Prepare Verb = "prepare"
	Fix     Verb = "fix"
	Choose  Verb = "choose"
	Again   Verb = "again"
	Format  Verb = "format"
	Start   Verb = "start"
	After   Verb = "after"
	// Fallback is After, but only if none of the brokers in Nodes will ever return.
	Fallback Verb = "fallback"
	// Wait has a command that is repeated until it reports completion, or else a text that says what to wait for.
	Wait Verb = "wait"
	// Controller has a command that does not return until the step that stops it.
	Controller Verb = "controller"
	// Keep has a command that changes a setting, so that Kafka deletes no records during a repair.
	Keep Verb = "keep"
	// Save asks for a copy of the records that a later step can delete.
	Save Verb = "save"
	// Delete has a command that gives records up for good.
	Delete Verb = "delete"
	// RestartOnce is printed again after it is done, because Kafka does not show its effect.
	RestartOnce Verb = "restart_once"
	// Undo puts back the settings of a Keep. It has no command, since only the operator knows the old values.
	Undo Verb = "undo"
)

// WithCommands returns a copy of a step for each command.
func (s Step) WithCommands(commands []string) (steps []Step) {
	for _, command := range commands {
		s.Command = command
		steps = append(steps, s)
	}
	return steps
}

// Printer writes steps for people. The zero value wraps nothing.
type Printer struct {
	Size output.Size
	// Below returns further lines for a step. It may be nil.
	Below func(Step) string
}

// Text numbers the steps. Steps in a row that have the same text are one step with several commands.
func (p Printer) Text(steps []Step) string {
	if len(steps) == 0 {
		return ""
	}
	var out strings.Builder
	out.WriteString("Next:\n")
	number := 0
	for i, s := range steps {
		if i == 0 || s.Text != steps[i-1].Text {
			number++
			out.WriteString(p.Size.Wrap(fmt.Sprintf("%d. %s", number, program.Printable(s.Text))))
		}
		if s.Note != "" {
			out.WriteString(p.Size.Wrap(noteIndent + program.Printable(s.Note)))
		}
		if s.Command != "" {
			out.WriteString(Indent + s.Command + "\n")
		}
		if p.Below != nil {
			out.WriteString(p.Below(s))
		}
	}
	return out.String()
}

// SortedNodes returns each node id once, in order.
func SortedNodes(nodes []int32) []int32 { return slices.Compact(slices.Sorted(slices.Values(nodes))) }

// NodeList returns "2, 3", in the order given.
func NodeList(nodes []int32) string {
	return output.Join(nodes, ", ", func(node int32) string { return fmt.Sprint(node) })
}
