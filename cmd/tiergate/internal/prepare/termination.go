// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"fmt"
	"os"
	"strings"

	"tiergate/internal/program"
)

const (
	// maxTerminationMessage is what Kubernetes keeps of a container's termination message.
	maxTerminationMessage = 4096
	// maxTerminationLine keeps one long command from displacing the steps after it.
	maxTerminationLine = 1500
)

// inPod reports whether advice is for a pod, whose broker is formatted and started by its container.
func (r *run) inPod() bool { return r.options.TerminationLog != "" }

func (r *run) againText() string {
	if r.inPod() {
		return "Wait until Kubernetes runs this container again, or delete the pod."
	}
	return "Run this command again."
}

// restoreText says how to ask for a restore. stopped are the other brokers that may still have records.
func (r *run) restoreText(stopped []int32) string {
	if !r.inPod() {
		return "Run this command again with --restore."
	}
	text := ""
	if len(stopped) > 0 {
		text = fmt.Sprintf("Records that were not uploaded may still be on %s, so first let the other pods start. ", nodeNames(stopped))
	}
	// The chart sets this variable, and passes the annotation as a flag.
	if os.Getenv("TIERGATE_PREPARE_MODE") == "" {
		return text + "To restore: add --restore, or the variable TIERGATE_RESTORE=true, to this container until the broker has started."
	}
	pod, err := os.Hostname()
	if err != nil {
		pod = "POD"
	}
	return text + "To restore: kubectl annotate pod " + pod + " --overwrite tiergate/prepare=restore (docs/kubernetes.md#a-pod-is-held-back)"
}

// asVariable turns --accept-loss=a into TIERGATE_ACCEPT_LOSS=a.
func asVariable(flag string) string {
	name, value, _ := strings.Cut(strings.TrimPrefix(flag, "--"), "=")
	return "TIERGATE_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_")) + "=" + value
}

// writeTerminationLog writes the outcome for `kubectl describe pod`. Its first words tell the four outcomes apart.
func (r *run) writeTerminationLog(code int, err error, excuse string) {
	if r.options.TerminationLog == "" {
		return
	}
	var message string
	switch held := r.result != nil && r.result.HeldBack; {
	case excuse != "" && held:
		message = "NOT CHECKED: the broker starts because of " + excuse + ", ALTHOUGH THAT CAN LOSE PARTITIONS.\n"
	case excuse != "":
		message = "NOT CHECKED: tiergate could not check or prepare everything, and the broker starts because of " + excuse + ".\n"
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
	// Kubernetes mounts the file itself, so it cannot be replaced by a rename.
	if err := os.WriteFile(r.options.TerminationLog, []byte(shorten(message+r.summary)), 0o644); err != nil { //nolint:gosec // It has no secret.
		fmt.Fprintf(r.display.stderr, "note: --termination-log: %v\n", err)
	}
}

// shorten fits a text into a termination message. It never cuts a command, since a part of one could do harm.
func shorten(text string) string {
	const rest = "... The container's log has the rest.\n"
	var out strings.Builder
	for line := range strings.Lines(text) {
		switch {
		case len(line) <= maxTerminationLine:
		case strings.HasPrefix(line, commandIndent):
			line = commandIndent + "(This line is too long. The container's log has it.)\n"
		default:
			line = strings.ToValidUTF8(line[:maxTerminationLine], "") + "...\n"
		}
		if out.Len()+len(line) > maxTerminationMessage-len(rest) {
			return out.String() + rest
		}
		out.WriteString(line)
	}
	return out.String()
}
