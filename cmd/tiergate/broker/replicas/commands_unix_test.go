// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package replicas

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"tiergate/cmd/tiergate/shell"
	"tiergate/upstream/survey"
)

// run gives a command to a shell in which functions stand in for Kafka's tools, and returns the tools that changed something.
// topics is the body of kafka-topics.sh, and failing is a tool that fails.
func run(t *testing.T, command, topics, failing string) string {
	t.Helper()
	script := "topics() { " + topics + "; }\n"
	for _, tool := range []string{"reassign-partitions", "leader-election", "delete-records", "transactions", "configs"} {
		body := "echo " + tool
		if tool == failing {
			body = "return 1"
		}
		function := strings.ReplaceAll(tool, "-", "_")
		script += function + "() { " + body + "; }\n"
		command = strings.ReplaceAll(command, "kafka-"+tool+".sh", function)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script+strings.ReplaceAll(command, shell.TopicsTool, "topics"))
	cmd.Dir = t.TempDir()
	out, err := cmd.Output()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		t.Fatal(err)
	}
	if files, _ := filepath.Glob(filepath.Join(cmd.Dir, "*")); len(files) > 0 {
		t.Errorf("%s\nleaves %v, which a later command could take for its own plan", command, files)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

// describing returns a body of kafka-topics.sh that gives an id to each topic of its pattern.
func describing(id string) string {
	return `echo "$*" | tr '|' '\n' | sed 's/.*/Topic: t	TopicId: ` + id + `	PartitionCount: 1/'`
}

func TestCommandsInTheWrongPlace(t *testing.T) {
	r := reportOfAll()
	for _, one := range r.rows {
		one.of.TopicID = [16]byte{0xff, 1}
	}
	right, other := describing("_wEAAAAAAAAAAAAAAAAAAA"), describing("AAAAAAAAAAAAAAAAAAAAAQ")
	guarded := 0
	for _, s := range r.steps() {
		if s.Command == "" {
			continue
		}
		if run(t, s.Command, right, "") == "" {
			t.Errorf("%s\ndoes nothing in the right cluster", s.Command)
		}
		if s.Do == shell.Wait {
			continue // It changes nothing.
		}
		guarded++
		for _, topics := range []string{other, "return 1"} {
			if ran := run(t, s.Command, topics, ""); ran != "" {
				t.Errorf("%s\nruns %s after: %s", s.Command, ran, topics)
			}
		}
		if ran := run(t, s.Command, right, "reassign-partitions"); strings.Contains(s.Command, "--execute") && ran != "" {
			t.Errorf("%s\nelects a leader after the reassignment has failed", s.Command)
		}
	}
	if guarded != 12 {
		t.Errorf("%d commands change something, want 12", guarded)
	}
}

// Topic names come from brokers, and the commands are pasted into a shell.
func TestCommandsQuoteTheirArguments(t *testing.T) {
	canary := filepath.Join(t.TempDir(), "ran")
	r := reportOfAll()
	r.tools = tools{shell.Kafka{Bootstrap: "[::1]:9092", CommandConfig: "my client.properties"}}
	for _, p := range r.partitionsWith(func(row) bool { return true }) {
		p.Topic += "'$(: >" + canary + ")"
		p.TopicID = [16]byte{}
	}
	for _, s := range r.steps() {
		if s.Command != "" && run(t, s.Command, `[ "$4" = "my client.properties" ] && `+describing("AAAAAAAAAAAAAAAAAAAAAA"), "") == "" {
			t.Errorf("%s\ndoes nothing", s.Command)
		}
	}
	if _, err := os.Stat(canary); err == nil {
		t.Error("a topic's name has run as a command")
	}
}

// Linux limits one argument, such as that of sh -c, to 128 KiB.
func TestCommandsForManyPartitions(t *testing.T) {
	var partitions []*survey.Partition
	for i := range int32(1000) {
		for _, kind := range []string{"aborted", "deleted"} {
			p := findings()[kind]
			p.Topic, p.Partition = strings.Repeat(kind[:1], 249), 1_000_000+i
			partitions = append(partitions, p)
		}
	}
	steps := reportWith(partitions...).steps()
	longest := slices.MaxFunc(steps, func(a, b shell.Step) int { return len(a.Command) - len(b.Command) })
	if got := outline(steps); len(longest.Command) >= 128<<10 || strings.Count(got, `"offset"`) != 1000 || strings.Count(got, `"replicas"`) != 1000 {
		t.Errorf("the longest command has %d bytes, and the steps are\n%.2000s", len(longest.Command), got)
	}
}
