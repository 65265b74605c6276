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
		return "Wait until Kubernetes runs this container again, which it does within five minutes."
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
	if hasAnnotations() {
		return text + "To restore, run:"
	}
	return text + "To restore, give this container the following variable until the broker has started:"
}

// hasAnnotations reports whether the flags' variables are filled from the pod's annotations. The chart does that, and sets
// these two variables too.
func hasAnnotations() bool {
	return os.Getenv("TIERGATE_POD") != "" && os.Getenv("TIERGATE_NAMESPACE") != ""
}

// flagInPod returns the line that gives a flag such as --restore or --accept-loss=orders:0 to this container.
func flagInPod(flag string) string {
	name, value, hasValue := strings.Cut(strings.TrimPrefix(flag, "--"), "=")
	if !hasValue {
		value = "true"
	}
	if !hasAnnotations() {
		return command("TIERGATE_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_")) + "=" + value)
	}
	return command("kubectl", "-n", os.Getenv("TIERGATE_NAMESPACE"), "annotate", "pod", os.Getenv("TIERGATE_POD"),
		"--overwrite", "tiergate/"+name+"="+value)
}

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
