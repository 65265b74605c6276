// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// repairEarlyStart does the steps that docs/restore.md has for a broker that started too early.
func (op *operator) repairEarlyStart() {
	o := &observer{lab: op.lab, stuck: map[partition]bool{}}
	o.awaitFullISRs(op.partitions)
	for _, node := range replicaNodes {
		op.stopBroker(node)
		op.startBroker(node)
		o.awaitFullISRs(op.partitions)
	}

	var entries []string
	for _, row := range op.first[op.early].Rows {
		if row.Local == "empty" && row.RemoteEnd == nil {
			entries = append(entries, fmt.Sprintf(`{"topic":%q,"partition":%d,"offset":-1}`, row.Topic, row.Index))
			op.note(row.partition, "deleted the records that Kafka takes for uploaded")
		}
	}
	if len(entries) == 0 {
		return
	}

	plan := filepath.Join(op.commandsDir(), "delete.json")
	op.must(os.WriteFile(plan, []byte(`{"partitions":[`+strings.Join(entries, ",")+`]}`), 0o600))
	run := op.runCommand(shellLine("kafka-delete-records.sh", "--bootstrap-server", op.Node(survivor).Address(), "--offset-json-file", plan))
	op.t.Log(abridged(run.Stdout))
}
