// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tiergate/cmd/tiergate/internal/broker/recovery"
	"tiergate/internal/lookup"
	"tiergate/internal/number"
	"tiergate/internal/program"
)

// WithoutEmptyFlags returns the arguments without flags such as --node-id=, if --protect or --best-effort is among them.
// A pod's variable can be empty, and that must not keep the broker from starting.
func WithoutEmptyFlags(args []string) []string {
	if !slices.Contains(args, "--protect") && !slices.Contains(args, "--best-effort") {
		return args
	}
	return slices.DeleteFunc(slices.Clone(args), func(arg string) bool {
		_, value, hasValue := strings.Cut(arg, "=")
		return strings.HasPrefix(arg, "--") && hasValue && value == ""
	})
}

// overridingFlag returns the flag that turns this exit code into 0, or "".
func (r *run) overridingFlag(code int, err error) string {
	switch {
	case code == program.ExitOK, code == program.ExitUsage && !errors.Is(err, errOmitted):
		return ""
	case r.options.BestEffort:
		return "--best-effort"
	case r.options.Protect && (r.result == nil || !r.result.HeldBack):
		return "--protect"
	}
	return ""
}

// exit writes the termination message, and returns what the command returns.
func (r *run) exit(code int, err error) error {
	flag := r.overridingFlag(code, err)
	r.writeTerminationLog(code, err, flag)
	if flag != "" {
		return &program.Exit{Code: program.ExitOK, Err: errors.Join(err, fmt.Errorf("the exit code is 0 because of %s", flag))}
	}
	if code == program.ExitOK && err == nil {
		return nil
	}
	return &program.Exit{Code: code, Err: err}
}

// isPatient reports whether --protect may still wait for other brokers.
func (r *run) isPatient() bool { return r.options.Protect && time.Since(r.began) < r.options.Wait }

// openPatiently is open. If the broker may have lost its logs, --protect waits until another broker responds: when a whole
// cluster starts, the intact brokers go first. It cannot wait forever, because a new cluster looks the same.
func (r *run) openPatiently(ctx context.Context) error {
	for {
		err := r.open(ctx)
		unanswered := err != nil && r.dirs != nil && r.metadata == nil && len(r.options.BootstrapServers) > 0
		if !unanswered || !r.isPatient() || !r.mayBeWiped() {
			return err
		}
		r.display.progress("connecting", 0, 1, fmt.Sprintf("Node %d may have lost its logs. Waiting up to %s for another broker to respond.",
			r.broker.ID, number.Duration(r.options.Wait)))
		if program.Sleep(ctx, 2*lookEvery) != nil {
			return err
		}
		r.close()
	}
}

func (r *run) mayBeWiped() bool {
	if !r.dirs.Formatted() || r.dirs.HeldBack() {
		return true
	}
	for range r.dirs.PartitionDirs() {
		return false
	}
	return true
}

// protectUnjudged is for a run that failed before it could judge all logs. The broker is held back if an earlier run has
// held it back, or if it has no log of a partition that it may lead.
func (r *run) protectUnjudged() {
	isOpen := r.result != nil
	if !isOpen {
		r.result = newResult(-1)
	}
	if r.broker != nil {
		r.result.Node = r.broker.ID
	}
	if r.dirs == nil || r.dirs.Running {
		return
	}
	r.result.HeldBack = r.dirs.HeldBack()
	if isOpen {
		r.holdMissingLogs()
	}
}

func (r *run) holdMissingLogs() {
	known := map[lookup.Partition]bool{}
	for _, j := range r.judgments {
		known[j.Partition] = true
	}
	for _, p := range r.replicas(func(p *partition) bool { return !known[p.Partition] && (p.leader < 0 || p.leader == r.broker.ID) }) {
		partitionDir := r.dirs.PartitionDir(p.Partition)
		if partitionDir != nil && (partitionDir.Moving || partitionDir.HasTopic(p.topicID)) {
			continue
		}
		j := &judgment{partition: p, refusal: unfinished}
		// What is not known counts against a start.
		j.facts = recovery.Facts{Flags: r.options.flagsFor(p.Partition), Local: recovery.Local{Presence: recovery.NotFound}, Unclean: true}
		j.Decision = recovery.Decide(j.facts)
		r.judgments = append(r.judgments, j)
	}
}

// markHeldBack keeps a hold in force for later runs that cannot reach the cluster. A supervisor retries a broker for hours,
// and one failed attempt must not let it start.
func (r *run) markHeldBack() {
	if r.dirs == nil || r.dirs.Running || r.options.DryRun {
		return
	}
	held := r.result != nil && r.result.HeldBack
	var err error
	switch {
	case r.options.BestEffort, r.judged && !held:
		err = r.dirs.ClearHeldBack()
	case r.options.Protect && held:
		err = r.dirs.MarkHeldBack()
	}
	if err != nil {
		r.display.note(fmt.Sprintf("The log directory does not record whether the broker is held back: %v", err))
	}
}
