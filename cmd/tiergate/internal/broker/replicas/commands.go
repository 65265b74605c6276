// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"encoding/json"
	"fmt"

	"tiergate/cmd/tiergate/internal/shell"
	"tiergate/internal/program"
	"tiergate/internal/survey"
)

// tools has the commands of the repairs. They are never wrapped, so that they can be copied.
type tools struct{ shell.Kafka }

func assign(p *survey.Partition, replicas []int32) shell.Assignment {
	return shell.Assignment{Topic: p.Topic, Partition: p.Partition, Replicas: replicas}
}

// reassign returns the commands that start a reassignment, and that show whether it has ended.
func (t tools) reassign(file string, partitions []shell.Assignment) string {
	return shell.Plan{Version: 1, Partitions: partitions}.Write(file) +
		t.Reassign(file, "--execute", "--additional") + "\n" +
		t.Reassign(file, "--verify", "--preserve-throttles") + "\n"
}

// elect returns the commands for a preferred election.
func (t tools) elect(file string, partitions []*survey.Partition) string {
	var list shell.Plan
	for _, p := range partitions {
		list.Partitions = append(list.Partitions, assign(p, nil))
	}
	return list.Write(file) + t.Elect("preferred", file) + "\n"
}

// abort returns the command that aborts the transaction which begins at an offset.
func (t tools) abort(p *survey.Partition, firstOffset int64) string {
	return t.Command("kafka-transactions.sh", "abort",
		"--topic", p.Topic, "--partition", fmt.Sprint(p.Partition), "--start-offset", fmt.Sprint(firstOffset)) + "\n"
}

// keepLocal returns the command that stops a topic from deleting the local segments that it believes to be uploaded.
func (t tools) keepLocal(topic string) string {
	return t.SetConfig(topic, "local.retention.ms=-2,local.retention.bytes=-2") + "\n"
}

// deleteRecords returns the commands that raise each log start to the end of the partition's deleted segments.
func (t tools) deleteRecords(file string, partitions []*survey.Partition) string {
	type logStart struct {
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
		Offset    int64  `json:"offset"`
	}
	var starts []logStart
	for _, p := range partitions {
		starts = append(starts, logStart{p.Topic, p.Partition, p.Deleted.End})
	}
	plan, _ := json.Marshal(map[string]any{"version": 1, "partitions": starts}) // Numbers and strings always have an encoding.
	return fmt.Sprintf("cat > %s <<'EOF'\n%s\nEOF\n", shell.Line(file), program.Printable(string(plan))) +
		t.Command("kafka-delete-records.sh", "--offset-json-file", file) + "\n"
}
