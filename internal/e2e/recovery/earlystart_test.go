// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// stallDeletions keeps an empty node 2 at the deletion of the first remote segment, as slow storage would, in the cases
// where node 3 is complete. LocalTieredStorage deletes no file of a segment while one of them is a directory.
func (c *lab) stallDeletions(cases []testCase) (resume func()) {
	indexes := map[string][]byte{}
	for _, tc := range cases {
		if !tc.config.trimmed || !tc.states[0].isEmpty() || tc.states[1] != complete {
			continue
		}
		paths, err := filepath.Glob(filepath.Join(c.RemoteDir(), "*", tc.partition.String()+"-*", "00000000000000000000-*.timeindex"))
		c.must(err)
		if len(paths) == 0 {
			c.t.Fatalf("remote storage lacks the first segment of %s", tc.partition)
		}
		for _, path := range paths {
			indexes[path], err = os.ReadFile(path)
			c.must(err)
			c.must(os.Remove(path))
			c.must(os.Mkdir(path, 0o700))
		}
	}
	return func() {
		for path, content := range indexes {
			c.must(os.Remove(path))
			c.must(os.WriteFile(path, content, 0o600))
		}
	}
}

// repairEarlyStart does the steps that docs/restore.md has for a broker that started too early.
func (op *operator) repairEarlyStart() {
	o := &observer{lab: op.lab, stuck: map[partition]bool{}}
	o.awaitFullISRs(op.partitions)
	for _, node := range replicaNodes {
		op.stopBroker(node)
		op.startBroker(node)
		o.awaitFullISRs(op.partitions)
	}

	lost := map[partition]int64{}
	for _, row := range op.first[op.early].Rows {
		if row.Local == "empty" && row.RemoteEnd == nil {
			lost[row.partition] = -1
		}
	}
	op.deleteRecords(lost)
	op.deleteRecords(op.unreadableStarts())
}

// unreadableStarts returns FIRST of each partition whose log starts below that offset, and cannot be read there.
func (op *operator) unreadableStarts() map[partition]int64 {
	shortened := slices.DeleteFunc(slices.Clone(op.partitions), func(p partition) bool { return op.remoteStarts[p] == 0 })
	starts := map[partition]int64{}
	for p, r := range op.readAll(op.view(), shortened) {
		if r.logStart < op.remoteStarts[p] && errors.Is(r.err, kerr.OffsetOutOfRange) {
			op.t.Logf("%s: FIRST is %d, and a read fails at %v", p, op.remoteStarts[p], r.err)
			starts[p] = op.remoteStarts[p]
		}
	}
	return starts
}

// deleteRecords deletes the records below each offset. The offset -1 stands for the high watermark.
func (op *operator) deleteRecords(offsets map[partition]int64) {
	var entries []string
	for p, offset := range offsets {
		entries = append(entries, fmt.Sprintf(`{"topic":%q,"partition":%d,"offset":%d}`, p.Topic, p.Index, offset))
		op.note(p, fmt.Sprint("deleted records with the offset ", offset))
	}
	if len(entries) == 0 {
		return
	}

	plan := filepath.Join(op.commandsDir(), "delete.json")
	op.must(os.WriteFile(plan, []byte(`{"partitions":[`+strings.Join(entries, ",")+`]}`), 0o600))
	run := op.runCommand(shellLine("kafka-delete-records.sh", "--bootstrap-server", op.Node(survivor).Address(), "--offset-json-file", plan))
	op.t.Log(abridged(run.Stdout))
}
