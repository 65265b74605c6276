// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/broker/prepare/outcome"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/internal/program"
	"tiergate/upstream/lookup"
)

// WithoutEmptyFlags returns the arguments without flags such as --node-id=, if --protect or --best-effort is among them.
// A pod's variable can be empty, and that must not keep the broker from starting. Without --checked=, no node
// counts as checked either.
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

// holdMissingLogs is for a run that failed before it could judge all logs. It holds the broker back if that has no log
// of a partition that it may lead.
func (r *run) holdMissingLogs() {
	known := map[lookup.Partition]bool{}
	for _, j := range r.judgments {
		known[j.Partition] = true
	}
	for _, p := range r.replicas(func(p *partition) bool { return !known[p.Partition] && (p.leader < 0 || p.leader == r.broker.ID) }) {
		partitionDir := r.dirs.PartitionDir(p.Partition)
		hasLog := partitionDir != nil && (partitionDir.Moving || partitionDir.HasTopic(p.topicID))
		if hasLog && !r.disk.missing[p.Partition] {
			continue
		}
		j := r.gatherer.newJudgment(p)
		j.refusal = outcome.Unfinished
		// What is not known counts against a start.
		j.facts.Local.Presence = recovery.NotFound
		j.facts.Unclean = true
		j.Decision = recovery.Decide(j.facts)
		r.judgments = append(r.judgments, j)
	}
}
