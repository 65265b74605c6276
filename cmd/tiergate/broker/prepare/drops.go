// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package prepare

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"tiergate/cmd/tiergate/broker/logdir"
	"tiergate/cmd/tiergate/broker/recovery"
	"tiergate/cmd/tiergate/shell"
	"tiergate/internal/output"
	"tiergate/internal/program"
)

// A restore lets a broker start although Kafka then drops an uncommitted tail. That tail can have the writes of hours with
// acks=1, so the run says what the start costs, and where the records still are.

// dropped is the end of a replica's log that Kafka drops once the broker has started.
type dropped struct {
	name
	// Node has the replica. It is this broker, or a running one that will follow it.
	Node int32 `json:"node"`
	// Start is the first offset, and End the one after the last.
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// Records is an upper bound unless Exact is true.
	Records int64 `json:"records"`
	Exact   bool  `json:"exact"`
	// Files have the records. Those of another broker are unknown.
	Files []string `json:"files"`

	tail logdir.Tail
}

// ownDrop returns what the local log drops. It leaves out a log that the operator has given up with --discard-local.
func (j *judgment) ownDrop() recovery.Drop {
	switch {
	case !j.facts.Restore || j.Hold:
	case j.leader < 0:
		return j.facts.OwnDrop()
	case j.leaderSays.leader != nil && !j.facts.DiscardLocal:
		return j.facts.Local.DropAsFollower(j.leaderSays.leader.EpochEnd)
	}
	return recovery.Drop{}
}

// followsUncompared reports whether --accept-loss lets a log follow a leader with which it could not be compared.
func (j *judgment) followsUncompared() bool {
	return j.facts.Restore && j.facts.AcceptLoss && j.leaderSays.leader == nil && hasRecords(j.partitionDir)
}

// isLeftToKafka reports whether --accept-loss has taken the place of the rules, so that the cost may be unknown.
func (j *judgment) isLeftToKafka() bool { return j.facts.AcceptLoss && j.Action == recovery.None }

// findDrops notes what a start drops. It must run before a directory is set aside. If the time for counting is over,
// the number of offsets stands for the records.
func (g *gatherer) findDrops(ctx context.Context, all judgments) {
	ctx, cancel := withSpareTime(ctx, routineTimeout)
	defer cancel()
	loader := g.dirs.Loader()
	for _, j := range all.where(func(j *judgment) bool { return j.facts.Restore && !j.Hold }) {
		if drop := j.ownDrop(); !drop.IsEmpty() {
			row := droppedOf(j, g.broker.ID, drop)
			tail, err := loader.Tail(ctx, j.partitionDir, drop.From, drop.End)
			row.tail = tail
			if err == nil {
				row.Records = tail.Records
				row.Exact = drop.Exact
			}
			if row.Records > 0 {
				j.drops = append(j.drops, row)
			}
		}
		for _, other := range j.facts.Others {
			if drop := j.facts.DropOf(other); !drop.IsEmpty() {
				j.drops = append(j.drops, droppedOf(j, other.Node, drop))
			}
		}
	}
}

func droppedOf(j *judgment, node int32, drop recovery.Drop) dropped {
	return dropped{name: nameOf(j.Partition), Node: node, Start: drop.From, End: drop.End, Records: drop.End - drop.From}
}

// allDropped returns result.Dropped.
func (r *run) allDropped() []dropped {
	if !r.options.Restore || !r.judged || r.result.HeldBack {
		return nil
	}
	rows := append(r.judgments.dropped(), r.earlierDrops...)
	// Without a quorum, the next leaders do not respond.
	if len(rows) == 0 && (r.presumesFencing || len(r.result.NotCompared) > 0) {
		return nil
	}
	return rows
}

// dropped returns the drops of all partitions, with the paths that their files have after the run.
func (all judgments) dropped() []dropped {
	rows := []dropped{}
	for _, j := range all {
		for _, row := range j.drops {
			for _, segment := range row.tail.Segments {
				row.Files = append(row.Files, filepath.Join(cmp.Or(j.movedTo(), row.tail.Dir), segment))
			}
			rows = append(rows, row)
		}
	}
	return rows
}

// movedTo returns the new path of the local log, or "" if the run has not moved it.
func (j *judgment) movedTo() string {
	if n := len(j.keptIn); n > 0 {
		return j.keptIn[n-1]
	}
	return j.partitionDir.Replaced
}

// droppedText says how many records the start drops.
func (res *result) droppedText() string {
	if len(res.Dropped) == 0 {
		return ""
	}
	lines := [][]string{{"PARTITION", "NODE", "FIRST", "LAST", "RECORDS"}}
	partitions := map[name]bool{}
	sum := dropped{Exact: true}
	for _, d := range res.Dropped {
		records := d.upTo() + fmt.Sprint(d.Records)
		lines = append(lines, []string{d.id().String(), fmt.Sprint(d.Node), fmt.Sprint(d.Start), fmt.Sprint(d.End - 1), records})
		partitions[d.name] = true
		sum.Records += d.Records
		sum.Exact = sum.Exact && d.Exact
	}
	return fmt.Sprintf("A START OF NODE %d DROPS %s of %s, because the leader lacks them. Kafka alone does the same.\n%s",
		res.Node, strings.ToUpper(sum.upTo()+countRecords(sum.Records)), program.Count(len(partitions), "partition"), tableText(lines)) +
		"Kafka may have acknowledged these records, for example to producers with acks=1.\n"
}

func (d dropped) upTo() string {
	if d.Exact {
		return ""
	}
	return "up to "
}

// countRecords is program.Count for a number that can be large.
func countRecords(n int64) string {
	if n == 1 {
		return "1 record"
	}
	return output.Grouped(n) + " records"
}

// saveSteps say what to copy before the start. After a run with --protect, the broker starts without the operator.
func (r *report) saveSteps() []shell.Step {
	const (
		begin = "If you need the dropped records, first copy "
		place = " to a place outside the log directories. "
		names = "Partitions can have files of the same name, so keep the directories, as cp --parents does. "
		end   = "kafka-dump-log.sh can read the copies"
	)
	if r.options.Protect || r.options.inPod() {
		return nil
	}
	var files []string
	directories := map[int32][]string{}
	for _, d := range r.result.Dropped {
		files = append(files, d.Files...)
		if len(d.Files) == 0 {
			directories[d.Node] = append(directories[d.Node], d.id().String())
		}
	}

	var steps []shell.Step
	if len(files) > 0 {
		text := begin + "these files" + place + names + end + ":"
		steps = append(steps, shell.Step{Do: shell.Save, Nodes: []int32{r.result.Node}, Files: files, Text: text})
	}
	for _, node := range slices.Sorted(maps.Keys(directories)) {
		text := fmt.Sprintf("%sthe directories of %s on node %d%s.", begin, output.Listed(directories[node]), node, place+end)
		steps = append(steps, shell.Step{Do: shell.Save, Nodes: []int32{node}, Text: text})
	}
	return steps
}

// filesText lists the files of a step.
func filesText(files []string) string {
	var out strings.Builder
	for _, file := range files[:min(len(files), maxRows)] {
		out.WriteString(command(file))
	}
	if len(files) > maxRows {
		fmt.Fprintf(&out, "... and %d more; --json has all\n", len(files)-maxRows)
	}
	return out.String()
}
