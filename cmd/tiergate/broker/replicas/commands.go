// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"encoding/json"
	"fmt"
	"slices"

	"tiergate/cmd/tiergate/shell"
	"tiergate/upstream/survey"
)

const (
	// stdin carries every plan. If a plan were a file that could not be written, the tool would run an older one.
	stdin = "/dev/stdin"
	// partitionsPerCommand keeps a command below the length that a shell accepts as one argument.
	partitionsPerCommand = 125
)

// tools writes the commands of the repairs. Each is one line, and only a reassignment does harm if it is repeated later.
type tools struct{ shell.Kafka }

// move is a partition with the replicas that a reassignment gives it.
type move struct {
	*survey.Partition
	to []int32
}

func planOf(moves []move) shell.Plan {
	plan := shell.Plan{Version: 1}
	for _, m := range moves {
		plan.Partitions = append(plan.Partitions, shell.Assignment{Topic: m.Topic, Partition: m.Partition.Partition, Replicas: m.to, TopicID: m.TopicID})
	}
	return plan
}

// reassign returns the commands that start a reassignment.
func (t tools) reassign(moves []move) (commands []string) {
	for some := range slices.Chunk(moves, partitionsPerCommand) {
		plan := planOf(some)
		commands = append(commands, t.OnTopicsOf(plan, plan.PipeTo(t.Reassign(stdin, "--execute", "--additional"))))
	}
	return commands
}

// verify returns the commands that show whether a reassignment has ended.
func (t tools) verify(moves []move) (commands []string) {
	for some := range slices.Chunk(moves, partitionsPerCommand) {
		commands = append(commands, planOf(some).PipeTo(t.Reassign(stdin, "--verify", "--preserve-throttles")))
	}
	return commands
}

// elect returns the commands for a preferred election.
func (t tools) elect(partitions []*survey.Partition) (commands []string) {
	for some := range slices.Chunk(partitions, partitionsPerCommand) {
		commands = append(commands, t.OnTopicsOf(listOf(some), t.preferredElection(some)))
	}
	return commands
}

func (t tools) preferredElection(partitions []*survey.Partition) string {
	return listOf(partitions).PipeTo(t.Elect("preferred", stdin))
}

func listOf(partitions []*survey.Partition) (list shell.Plan) {
	for _, p := range partitions {
		list.Partitions = append(list.Partitions, shell.Assignment{Topic: p.Topic, Partition: p.Partition, TopicID: p.TopicID})
	}
	return list
}

// reorderAndElect returns the commands that change the order of the replicas, and let the first one lead. If the order stayed
// as it is, the election could choose the very replica that must not lead.
func (t tools) reorderAndElect(moves []move) (commands []string) {
	for some := range slices.Chunk(moves, partitionsPerCommand) {
		var partitions []*survey.Partition
		for _, m := range some {
			partitions = append(partitions, m.Partition)
		}
		commands = append(commands, t.reassign(some)[0]+" && "+t.preferredElection(partitions))
	}
	return commands
}

// abort returns the command that aborts the transaction which begins at an offset. Kafka's tool fails if none does.
func (t tools) abort(p *survey.Partition, firstOffset int64) string {
	return t.OnTopic(p.Topic, p.TopicID, t.Command("kafka-transactions.sh", "abort",
		"--topic", p.Topic, "--partition", fmt.Sprint(p.Partition), "--start-offset", fmt.Sprint(firstOffset)))
}

// deleteRecords returns the commands that raise each log start to the end of the partition's deleted segments. Each topic has
// its own commands, so that each id is compared.
func (t tools) deleteRecords(partitions []*survey.Partition) (commands []string) {
	type logStart struct {
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
		Offset    int64  `json:"offset"`
	}
	for _, ofTopic := range byTopic(partitions) {
		for some := range slices.Chunk(ofTopic, partitionsPerCommand) {
			var starts []logStart
			for _, p := range some {
				starts = append(starts, logStart{p.Topic, p.Partition, p.Deleted.End})
			}
			plan, _ := json.Marshal(map[string]any{"version": 1, "partitions": starts}) // Numbers and strings always have an encoding.
			command := shell.Line("echo", string(plan)) + " | " + t.Command("kafka-delete-records.sh", "--offset-json-file", stdin)
			commands = append(commands, t.OnTopic(some[0].Topic, some[0].TopicID, command))
		}
	}
	return commands
}

// byTopic returns the partitions of each topic, in the order of the topics' names.
func byTopic(partitions []*survey.Partition) (groups [][]*survey.Partition) {
	ofTopic := map[string][]*survey.Partition{}
	for _, p := range partitions {
		ofTopic[p.Topic] = append(ofTopic[p.Topic], p)
	}
	for _, topic := range topicsOf(partitions) {
		groups = append(groups, ofTopic[topic])
	}
	return groups
}
