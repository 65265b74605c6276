// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"tiergate/internal/testkit/stand"
)

// stallDeletions keeps an empty node 2 at the deletion of the first remote segment, in the cases where node 3 is complete.
func (c *lab) stallDeletions(cases []testCase) (resume func()) {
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
func (c *lab) stallDeletion(partitions []partition, base int64) (resume func()) {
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
const maxRepairRounds = 8

var printedRestart = regexp.MustCompile(`(?m)^\d+\. Restart the broker of node (\d+),`)

// printedLastRestarts are due once, after all other repairs.
var printedLastRestarts = regexp.MustCompile(`restart the brokers with these node ids: ([\d, ]+)\.`)

// repairEarlyStart does what `tiergate replicas --read` prints, until the output has no step. The operator saves no records,
// and begins no second restore.
func (op *operator) repairEarlyStart() {
	o := &observer{lab: op.lab, stuck: map[partition]bool{}}
	line := stand.ShellLine("tiergate", "replicas", "-b", op.Node(survivor).Address(), "--read")
	restarted, repeated := false, false
	defer op.putBack(".unclean", "unclean.leader.election.enable", "true")
	for range maxRepairRounds {
		op.putBack(".trimmed", "local.retention.bytes", "1")
		o.awaitFullISRs(op.partitions)
		run := op.Shell(line)
		op.T.Logf("%s: exit code %d\n%s", line, run.ExitCode, abridged(run.Stdout))
		commands, restarts := stand.PrintedCommands(run.Stdout), printedRestart.FindAllStringSubmatch(run.Stdout, -1)
		hasSteps := len(commands) > 0 || len(restarts) > 0
		restartsAreDue := repeated && !restarted && strings.Contains(run.Stdout, "If that changes nothing, do the restarts")
		repeated = !hasSteps
		if !hasSteps && (restartsAreDue || !strings.Contains(run.Stdout, "Run this command again, with")) {
			last := printedLastRestarts.FindStringSubmatch(run.Stdout)
			if last == nil || restarted {
				return
			}
			for node := range strings.SplitSeq(last[1], ", ") {
				op.restart(node)
				o.awaitFullISRs(op.partitions)
			}
			restarted = true
			continue
		}

		findings := op.noteFindings(op.Shell(line + " --json").Stdout)
		if restarted && !hasSteps {
			op.repairLeftoverSegments(findings)
		}
		for _, command := range commands {
			if strings.Contains(command, " --verify") {
				op.awaitReassignment(command)
			} else {
				op.runCommand(command)
			}
		}
		for _, restart := range restarts {
			op.restart(restart[1])
			o.awaitFullISRs(op.partitions)
		}
	}
	problems := regexp.MustCompile(`(?m)^PROBLEM: .* on node .*$`).FindAllString(op.Shell(line).Stdout, -1)
	op.T.Errorf("tiergate replicas still prints steps after %d rounds:\n%s", maxRepairRounds, abridged(strings.Join(problems, "\n")))
}

func (op *operator) restart(id string) {
	node, err := strconv.ParseInt(id, 10, 32)
	op.Must(err)
	op.stopBroker(int32(node))
	op.startBroker(int32(node))
}

// putBack is a printed step that has no command, since only the operator knows the old value. kind is a part of the topics' names.
func (op *operator) putBack(kind, config, value string) {
	done := map[string]bool{}
	for _, p := range op.partitions {
		if strings.Contains(p.Topic, kind) && !done[p.Topic] {
			done[p.Topic] = true
			op.Must(op.AlterTopicConfigs(op.Ctx, p.Topic, map[string]string{config: value}))
		}
	}
}
