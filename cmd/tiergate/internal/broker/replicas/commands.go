// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	"tiergate/internal/program"
	"tiergate/internal/survey"
)

// tools writes shell commands for Kafka's own tools. They are never wrapped, so that they can be copied.
type tools struct {
	// bootstrap is a list of addresses, and commandConfig a properties file or "".
	bootstrap, commandConfig string
}

// command returns one line. configFlag is the tool's name for the flag that takes the properties file.
func (t tools) command(tool, configFlag string, args ...string) string {
	words := []string{tool, "--bootstrap-server", t.bootstrap}
	if t.commandConfig != "" {
		words = append(words, configFlag, t.commandConfig)
	}
	words = append(words, args...)
	for i, word := range words {
		words[i] = shellWord(word)
	}
	return program.Printable(strings.Join(words, " ")) + "\n"
}

var plainWord = regexp.MustCompile(`^[\w.,:=/@-]+$`)

func shellWord(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// plan is a file for kafka-reassign-partitions.sh or, without a version and replicas, for kafka-leader-election.sh.
type plan struct {
	Version    int          `json:"version,omitempty"`
	Partitions []assignment `json:"partitions"`
}

type assignment struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas,omitempty"`
}

func assign(p *survey.Partition, replicas []int32) assignment {
	return assignment{Topic: p.Topic, Partition: p.Partition, Replicas: replicas}
}

// write returns the command that writes the plan into a file.
func (p plan) write(file string) string {
	text, _ := json.Marshal(p) // it has only numbers and strings
	return fmt.Sprintf("cat > %s <<'EOF'\n%s\nEOF\n", file, program.Printable(string(text)))
}

// reassign returns the commands that start a reassignment, and that show whether it has ended.
func (t tools) reassign(file string, partitions []assignment) string {
	const tool = "kafka-reassign-partitions.sh"
	return plan{Version: 1, Partitions: partitions}.write(file) +
		t.command(tool, "--command-config", "--reassignment-json-file", file, "--execute", "--additional") +
		t.command(tool, "--command-config", "--reassignment-json-file", file, "--verify", "--preserve-throttles")
}

// elect returns the commands for a preferred election.
func (t tools) elect(file string, partitions []*survey.Partition) string {
	var list plan
	for _, p := range partitions {
		list.Partitions = append(list.Partitions, assign(p, nil))
	}
	return list.write(file) +
		t.command("kafka-leader-election.sh", "--admin.config", "--election-type", "preferred", "--path-to-json-file", file)
}

// abort returns the command that aborts the transaction which begins at an offset.
func (t tools) abort(p *survey.Partition, firstOffset int64) string {
	return t.command("kafka-transactions.sh", "--command-config",
		"abort", "--topic", p.Topic, "--partition", fmt.Sprint(p.Partition), "--start-offset", fmt.Sprint(firstOffset))
}

// keepLocal returns the command that stops a topic from deleting the local segments that it believes to be uploaded.
func (t tools) keepLocal(topic string) string {
	return t.command("kafka-configs.sh", "--command-config",
		"--alter", "--topic", topic, "--add-config", "local.retention.ms=-2,local.retention.bytes=-2")
}
