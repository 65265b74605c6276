// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"tiergate/test/kit/stand"
)

// stallDeletions keeps an empty node 2 at the deletion of the first remote segment, in the cases where node 3 is complete.
func (c *lossLab) stallDeletions(cases []testCase) (resume func()) {
	var partitions []partition
	for _, tc := range cases {
		if tc.config.trimmed && tc.states[0].isEmpty() && tc.states[1] == complete {
			partitions = append(partitions, tc.partition)
		}
	}
	return c.stallDeletion(partitions, 0)
}

// stallDeletion keeps leaders at the deletion of the remote segment with a base offset, as slow storage would.
// LocalTieredStorage deletes no file of a segment while one of them is a directory.
func (c *lossLab) stallDeletion(partitions []partition, base int64) (resume func()) {
	indexes := map[string][]byte{}
	for _, p := range partitions {
		paths, err := filepath.Glob(filepath.Join(c.RemoteDir(), "*", p.String()+"-*", fmt.Sprintf("%020d-*.timeindex", base)))
		c.Must(err)
		if len(paths) == 0 {
			c.T.Fatalf("remote storage lacks segment %d of %s", base, p)
		}
		for _, path := range paths {
			indexes[path], err = os.ReadFile(path)
			c.Must(err)
			c.Must(os.Remove(path))
			c.Must(os.Mkdir(path, 0o700))
		}
	}
	return func() {
		for path, content := range indexes {
			c.Must(os.Remove(path))
			c.Must(os.WriteFile(path, content, 0o600))
		}
	}
}

// maxRepairRounds ends a repair that goes in circles.
const maxRepairRounds = 10

// repairEarlyStart takes the steps of `tiergate replicas --read --json`, until none is left that repairs something.
// The operator saves no records, and begins no second restore.
func (op *operator) repairEarlyStart() {
	o := &observer{lossLab: op.lossLab, stuck: map[partition]bool{}}
	line := stand.ShellLine("tiergate", "replicas", "-b", op.Node(survivor).Address(), "--read")
	var taken []stand.Step
	defer func() { op.putBack(taken, "unclean.leader.election.enable", ".unclean", "true") }()
	take := func(steps []stand.Step) {
		op.takeSteps(steps, o)
		op.putBack(steps, "local.retention.bytes", ".trimmed", "1")
		taken = append(taken, steps...)
	}
	restarted, repeated := false, false
	for round := range maxRepairRounds {
		if round > 0 { // The first steps can be elections, without which no ISR fills.
			o.awaitFullISRs(op.partitions)
		}
		run := op.Shell(line + " --json")
		steps, findings := op.StepsOf(run.Stdout), op.noteFindings(run.Stdout)
		op.T.Logf("%s --json: exit code %d\n%s", line, run.ExitCode, abridged(run.Stderr+stepLines(steps)))
		if round == 0 { // No broker is restarted before the others are in sync.
			steps = slices.DeleteFunc(steps, func(s stand.Step) bool { return s.Do == "restart" })
		}

		lastRestarts := stepsOfKind("restart_once", steps)
		restartsAreDue := len(lastRestarts) > 0 && !restarted
		hasRepair := slices.ContainsFunc(steps, isRepair)
		switch {
		case hasRepair:
			take(steps)
		case round == 0:
		case slices.ContainsFunc(findings, finding.mayPass) && (!repeated || !restartsAreDue):
			if restarted {
				op.repairLeftoverSegments(findings, o)
			}
		case restartsAreDue:
			take(steps)
			op.restartInTurn(lastRestarts[0].Nodes, o)
			restarted = true
		default:
			return
		}
		repeated = !hasRepair && round > 0
	}
	problems := regexp.MustCompile(`(?m)^PROBLEM: .*$`).FindAllString(op.Shell(line).Stdout, -1)
	op.T.Errorf("tiergate replicas still prints steps after %d rounds:\n%s", maxRepairRounds, abridged(strings.Join(problems, "\n")))
}

// mayPass reports whether the output asks for another run.
func (f finding) mayPass() bool {
	return f.Reason == "changing" || f.Reason == "not_read" || f.Reason == "remote_log_unread"
}

// isRepair reports whether a step ends a finding. Steps that change only settings are printed as long as their finding stays.
func isRepair(s stand.Step) bool {
	return s.Do == "run" || s.Do == "restart" || s.Do == "delete" && len(s.Configs) == 0
}

func stepsOfKind(do string, steps []stand.Step) []stand.Step {
	return slices.DeleteFunc(slices.Clone(steps), func(s stand.Step) bool { return s.Do != do })
}

func stepLines(steps []stand.Step) (text string) {
	for _, s := range steps {
		text += s.Do + ": " + cmp.Or(s.Command, s.Text) + "\n"
	}
	return text
}

// takeSteps runs the commands, and restarts the brokers that must be restarted at once.
func (op *operator) takeSteps(steps []stand.Step, o *observer) {
	for _, s := range steps {
		switch {
		case s.Do == "restart":
			op.restartInTurn(s.Nodes, o)
		case s.Command == "":
		case s.Do == "wait":
			op.awaitReassignment(s.Command)
		default:
			op.runCommand(s.Command)
		}
	}
}

func (op *operator) restartInTurn(nodes []int32, o *observer) {
	for _, node := range nodes {
		op.stopBroker(node)
		op.startBroker(node)
		o.awaitFullISRs(op.partitions)
	}
}

// putBack undoes the steps that have changed a config. That has no command, since only the operator knows the old value.
// The topics that had this value have kind in their names.
func (op *operator) putBack(steps []stand.Step, config, kind, value string) {
	for _, s := range stepsOfKind("keep", steps) {
		for _, topic := range s.Topics {
			if slices.Contains(s.Configs, config) && strings.Contains(topic, kind) {
				op.Must(op.AlterTopicConfigs(op.Ctx, topic, map[string]string{config: value}))
			}
		}
	}
}
