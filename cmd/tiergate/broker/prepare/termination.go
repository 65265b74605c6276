// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"os"
	"strings"

	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/prepare/render"
	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/program"
)

const (
	// maxTerminationMessage is what the kubelet keeps in a pod of six containers, which share 12 KiB.
	maxTerminationMessage = 2048
	// maxTerminationLine keeps one long command from displacing the steps after it, if not all of them fit.
	maxTerminationLine = 600
)

// writeTerminationLog writes the outcome for `kubectl describe pod`. Its first words tell the four outcomes apart.
func (r *run) writeTerminationLog(code int, err error, flag string) {
	if r.options.TerminationLog == "" {
		return
	}
	var message string
	switch held := r.result != nil && r.result.HeldBack; {
	case flag != "" && held:
		message = "NOT CHECKED: the broker starts because of " + flag + ", ALTHOUGH THAT CAN LOSE PARTITIONS.\n"
	case flag != "":
		message = "NOT CHECKED: tiergate could not check or prepare everything, and the broker starts because of " + flag + ".\n"
	case held:
		message = "HELD BACK: "
	case code != program.ExitOK:
		message = "FAILED: "
	default:
		message = "OK: "
	}
	if err != nil {
		for line := range strings.Lines(err.Error()) {
			message += program.Printable(strings.TrimSuffix(line, "\n")) + "\n"
		}
	}
	message = shorten(message+r.summary, r.wayOut)

	// Kubernetes mounts the file itself, so it cannot be replaced by a rename.
	if err := os.WriteFile(r.options.TerminationLog, []byte(message), 0o644); err != nil { //nolint:gosec // It has no secret.
		fmt.Fprintf(r.display.stderr, "note: --termination-log: %v\n", err)
	}
}

// wayOutText returns what a termination message must keep. The steps matter more than the explanations above them.
func wayOutText(o *outcome.Outcome, steps []shell.Step) string {
	release := render.Release(o)
	if text := render.Steps(o, steps) + release; o.HeldBack && len(text) <= maxTerminationMessage-maxTerminationLine {
		return text
	}
	return release
}

// shorten fits a text into a termination message. It never cuts a command, since a part of one could do harm.
// essential is a part of the text that is always kept.
func shorten(text, essential string) string {
	if len(text) <= maxTerminationMessage {
		return text
	}
	const rest = "... The container's log has the rest.\n"
	before, after, _ := strings.Cut(text, essential)
	room := maxTerminationMessage - len(rest) - len(essential)
	head, isWhole := firstLines(before, room)
	if !isWhole {
		return head + rest + essential
	}
	tail, isWhole := firstLines(after, room-len(head))
	if !isWhole {
		tail += rest
	}
	return head + essential + tail
}

func firstLines(text string, room int) (lines string, isWhole bool) {
	var out strings.Builder
	for line := range strings.Lines(text) {
		switch {
		case len(line) <= maxTerminationLine:
		case strings.HasPrefix(line, shell.Indent):
			line = shell.Indent + "(This line is too long. The container's log has it.)\n"
		default:
			line = strings.ToValidUTF8(line[:maxTerminationLine], "") + "...\n"
		}
		if out.Len()+len(line) > room {
			return out.String(), false
		}
		out.WriteString(line)
	}
	return out.String(), true
}
